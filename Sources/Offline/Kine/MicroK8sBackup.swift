// MicroK8sBackup.swift: an archive of "microk8s dbctl backup": keys and values without revisions.
// Belongs here: the tar format, pairing key and value files. Never here: decompression (Offline/InputFile+Gzip.swift).
// Source: POSIX.1-2017 pax, ustar: each file has a 512-byte header and its data, padded to 512. The gzipped archive has
// a directory with the files N.key and N.data, numbered from 0 and stored in any order.

internal import Bolt
internal import Etcd

/// The keys of a dbctl archive, in file number order; confined to its thread.
package final class MicroK8sBackup: KineContent {
    /// The location of a file's data in the archive.
    private struct Extent {
        var offset: UInt64 = 0
        var count: UInt32 = 0
    }

    private struct Pair {
        var key: Extent?
        var value: Extent?
    }

    private let file: InputFile
    /// Indexed by file number.
    private var pairs: [Pair] = []
    package private(set) var keyCount = 0
    package private(set) var liveBytes: UInt64 = 0
    package private(set) var corruption = KineCorruption()
    package let revision: Int64 = 0
    package let compacted: Int64 = 0

    private static let blockBytes = 512
    /// About two million keys, which caps `pairs` at 64 MiB.
    private static let pairsMax = 2 << 20
    private static let entryBytesMax: UInt64 = 32 << 20

    /// Whether the first block of a decompressed file is a tar header.
    static func recognizes(_ block: [UInt8]) -> Bool {
        block.count == blockBytes && block[257..<262].elementsEqual("ustar".utf8)
    }

    /// Reads the tar headers of a decompressed archive.
    init(_ file: InputFile) throws(CommandError) {
        self.file = file
        let buffer = BoltBuffer()
        var offset: UInt64 = 0
        var hasEnd = false
        while !hasEnd, offset + UInt64(Self.blockBytes) <= file.byteCount {
            let header = try file.chunk(at: offset, Self.blockBytes, in: buffer)
            // A block of zeros marks the end of the archive.
            hasEnd = header.allSatisfy { $0 == 0 }
            guard !hasEnd else { break }
            guard Self.number(in: header[148..<156]) == Self.checksum(header),
                let byteCount = Self.number(in: header[124..<136]),
                byteCount <= file.byteCount - offset - UInt64(Self.blockBytes)
            else { throw corruptionError("no complete file at offset \(offset)") }
            offset += UInt64(Self.blockBytes)
            // The type flag of a regular file is "0", or NUL from old tools.
            if header[156] == UInt8(ascii: "0") || header[156] == 0 {
                try add(Array(header[..<100].prefix { $0 != 0 }), offset, byteCount)
            }
            let padded = (byteCount + UInt64(Self.blockBytes) - 1) & ~UInt64(Self.blockBytes - 1)
            offset += padded
        }
        for pair in pairs {
            guard let key = pair.key, let value = pair.value, key.count > 0 else { continue }
            keyCount += 1
            liveBytes += UInt64(key.count) + UInt64(value.count)
        }
        guard keyCount > 0 else {
            throw corruptionError(
                "it has no keys: \"microk8s dbctl backup\" leaves such a file when it fails")
        }
        if !hasEnd { corruption.losses.append("\(file.path) is truncated: it has no end marker") }
        if keyCount < pairs.count {
            corruption.losses.append(
                "\(file.path) lacks \(pairs.count - keyCount) of \(pairs.count) keys or their values"
            )
        }
    }

    private func corruptionError(_ reason: String) -> CommandError {
        .corrupt(file: file.path, reason: reason)
    }

    /// Records a file's location if it is named N.key or N.data.
    private func add(_ name: [UInt8], _ offset: UInt64, _ byteCount: UInt64) throws(CommandError) {
        let last = String(
            decoding: name.split(separator: UInt8(ascii: "/")).last ?? [], as: UTF8.self)
        let (stem, suffix) = last.splitOnce(at: ".")
        guard let number = Int(stem), number >= 0, suffix == "key" || suffix == "data" else {
            return
        }
        guard number < Self.pairsMax, byteCount <= Self.entryBytesMax else {
            throw corruptionError(
                "the file \(number).\(suffix ?? "") has \(byteCount) bytes: more than can be read")
        }
        if number >= pairs.count {
            pairs.append(contentsOf: repeatElement(Pair(), count: number + 1 - pairs.count))
        }
        let extent = Extent(offset: offset, count: UInt32(byteCount))
        if suffix == "key" { pairs[number].key = extent } else { pairs[number].value = extent }
    }

    /// Parses an octal field padded with spaces or NULs.
    private static func number(in bytes: Slice<UnsafeRawBufferPointer>) -> UInt64? {
        let digits = bytes.drop { $0 == UInt8(ascii: " ") }.prefix {
            $0 != 0 && $0 != UInt8(ascii: " ")
        }
        return UInt64(String(decoding: digits, as: UTF8.self), radix: 8)
    }

    /// Returns the sum of a header's bytes, counting the checksum field as spaces.
    private static func checksum(_ header: UnsafeRawBufferPointer) -> UInt64 {
        header.enumerated().reduce(0) {
            $0 + ((148..<156).contains($1.offset) ? 32 : UInt64($1.element))
        }
    }

    package func forEachKey(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError) {
        let keys = BoltBuffer()
        let values = BoltBuffer()
        var revision: Int64 = 0
        for pair in pairs {
            guard let key = pair.key, let value = pair.value, key.count > 0 else { continue }
            revision += 1
            try body(
                KineRow(
                    key: try file.chunk(at: key.offset, Int(key.count), in: keys),
                    value: try file.chunk(at: value.offset, Int(value.count), in: values),
                    revision: revision, createRevision: revision, version: 1, timeToLive: 0))
        }
    }

    package func forEachChange(_ body: (KineRow) throws(CommandError) -> Void) throws(CommandError)
    {
        try forEachKey(body)
    }

    package func keyCountsByTTL() throws(CommandError) -> [(seconds: Int64, keyCount: Int64)] { [] }
}
