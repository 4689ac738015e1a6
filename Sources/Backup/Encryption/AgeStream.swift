// AgeStream.swift: the payload of an age file, in chunks.
// Belongs here: encrypting and decrypting it in memory, and decrypting a file. Never here: keys (AgeHeader.swift).
// Source: c2sp.org/age, "Payload".

internal import Bolt
package import Offline

/// One direction of one file; confined to one thread.
struct AgeStream {
    private static let chunkBytes = 64 << 10
    private static let sealedChunkBytes = chunkBytes + ChaChaPoly.tagBytes

    private let cipher: ChaChaPoly
    private var counter: UInt64 = 0

    init(_ header: AgeHeader) { cipher = ChaChaPoly(key: header.payloadKey) }

    private mutating func nextNonce(isLast: Bool) -> [UInt8] {
        defer { counter += 1 }
        return [0, 0, 0] + withUnsafeBytes(of: counter.bigEndian, Array.init) + [isLast ? 1 : 0]
    }

    /// Encrypts the next bytes; unless they end the file, returns those that have to wait for more.
    mutating func seal(_ plain: ArraySlice<UInt8>, isEnd: Bool, into output: inout [UInt8])
        -> ArraySlice<UInt8>
    {
        var rest = plain
        output.reserveCapacity(output.count + plain.count + plain.count / 4096 + 16)
        while rest.count > Self.chunkBytes {
            cipher.seal(
                rest.prefix(Self.chunkBytes), nonce: nextNonce(isLast: false), into: &output)
            rest = rest.dropFirst(Self.chunkBytes)
        }
        guard isEnd else { return rest }
        cipher.seal(rest, nonce: nextNonce(isLast: true), into: &output)
        return []
    }

    /// Decrypts the next bytes, which are whole chunks unless they end the file.
    private mutating func open(_ sealed: ArraySlice<UInt8>, isEnd: Bool) throws(AgeError) -> [UInt8]
    {
        var rest = sealed
        var plain = [UInt8]()
        plain.reserveCapacity(sealed.count)
        repeat {
            let chunk = rest.prefix(Self.sealedChunkBytes)
            rest = rest.dropFirst(chunk.count)
            guard chunk.count > ChaChaPoly.tagBytes || counter == 0,
                cipher.open(chunk, nonce: nextNonce(isLast: isEnd && rest.isEmpty), into: &plain)
            else { throw .altered }
        } while !rest.isEmpty
        return plain
    }

    static func encrypt(_ plain: [UInt8], as name: String, with key: RecoveryKey) -> [UInt8] {
        let header = AgeHeader(for: key, name: name)
        var stream = AgeStream(header)
        var file = header.bytes
        _ = stream.seal(plain[...], isEnd: true, into: &file)
        return file
    }

    static func decrypt(_ file: [UInt8], as name: String?, with keys: [RecoveryKey])
        throws(AgeError) -> [UInt8]
    {
        let header = try AgeHeader(reading: file, keys: keys, name: name)
        var stream = AgeStream(header)
        return try stream.open(file[header.bytes.count...], isEnd: true)
    }

    /// Passes a file's plaintext to `body` in parts; it is complete only if this returns.
    static func decrypt(
        _ file: InputFile, as name: String?, with keys: [RecoveryKey],
        _ body: ([UInt8]) throws(CommandError) -> Void
    ) throws(CommandError) {
        let start = try file.bytes(at: 0, Int(min(file.byteCount, UInt64(AgeHeader.bytesMax))))
        let header = try withFileErrors(file.path) { () throws(AgeError) in
            try AgeHeader(reading: start, keys: keys, name: name)
        }
        var stream = AgeStream(header)
        var offset = UInt64(header.bytes.count)
        repeat {
            let count = min(UInt64(16 * sealedChunkBytes), file.byteCount - offset)
            let sealed = try file.bytes(at: offset, Int(count))
            offset += count
            try body(
                try withFileErrors(file.path) { () throws(AgeError) in
                    try stream.open(sealed[...], isEnd: offset == file.byteCount)
                })
        } while offset < file.byteCount
    }
}

extension SnapshotFile {
    /// Decrypts a backup into a temporary file, and opens that.
    ///
    /// - Parameter name: the name under which Martlet must have written it; nil accepts any writer and name.
    package init(
        decrypting file: InputFile, as name: String?, with keys: [RecoveryKey],
        beside sibling: String
    )
        throws(CommandError)
    {
        let target = try ScratchFile(for: file.path, beside: sibling, keepsName: true)
        var size: UInt64 = 0
        try AgeStream.decrypt(file, as: name, with: keys) { (plain) throws(CommandError) in
            try target.write(plain, at: size)
            size += UInt64(plain.count)
        }
        try self.init(try target.intoInputFile())
    }
}
