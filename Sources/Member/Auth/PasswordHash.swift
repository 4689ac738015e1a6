// PasswordHash.swift: bcrypt, implemented with the system's libcrypt.
// Belongs here: hashing and comparing. Never here: scheduling and threads (ComputePool.swift), storage.
// Source: crypt(5); Go's golang.org/x/crypto/bcrypt, whose hashes an etcd database holds. Hashing is deliberately slow,
// about 60 ms at cost 10, so never run it on an event loop or the replica's thread.

internal import CCrypt
internal import Glibc

/// Hashes in bcrypt's text format: version, cost, 22 characters of salt and 31 of hash.
package enum PasswordHash {
    package static let saltBytes = 16
    /// The values of `--bcrypt-cost` that etcd allows.
    static let costs = 4...31
    package static let costDefault = 10

    private static let length = 60
    private static let versionLength = 4

    /// Hashes a password; returns nil if libcrypt fails.
    ///
    /// - Parameters:
    ///   - password: At most 72 bytes, without NUL.
    ///   - cost: The base-2 logarithm of the number of rounds; must be in `costs`.
    ///   - salt: `saltBytes` random bytes.
    package static func make(_ password: [UInt8], cost: Int, salt: [UInt8]) -> [UInt8]? {
        precondition(costs.contains(cost) && salt.count == saltBytes, "cost \(cost)")
        guard let hash = crypt(password, setting: Array("$2b$\(digits(cost))$".utf8) + encode(salt))
        else { return nil }
        // Use the prefix "2a", as Go's library and etcd's files do; Go's "2a" is equivalent to libcrypt's "2b".
        return Array("$2a$".utf8) + hash[versionLength...]
    }

    /// A hash that matches no known password; checking an unknown user against it takes as long as a real check.
    package static func dummy(cost: Int) -> [UInt8] {
        Array("$2a$\(digits(cost))$8KzaNdKIMyOkASCH4QvSKuEMIY7Jc3vcHDuSJvXLii1rvBNgz60a6".utf8)
    }

    private static func digits(_ cost: Int) -> String { cost < 10 ? "0\(cost)" : "\(cost)" }

    package static func matches(_ password: [UInt8], _ hash: [UInt8]) -> Bool {
        // Reject NUL bytes: libcrypt ignores everything after one, so a different password could match.
        guard isHash(hash), !password.contains(0) else { return false }
        // libcrypt's "2a" differs from Go's for some non-ASCII passwords, while its "2b" matches Go.
        let setting = Array("$2b$".utf8) + hash[versionLength...]
        guard let found = crypt(password, setting: setting) else { return false }
        var difference: UInt8 = 0
        for (left, right) in zip(found[versionLength...], hash[versionLength...]) {
            difference |= left ^ right
        }
        return difference == 0 && found.count == hash.count
    }

    package static func isHash(_ text: [UInt8]) -> Bool {
        guard text.count == length, text[0] == UInt8(ascii: "$"), text[1] == UInt8(ascii: "2"),
            [UInt8(ascii: "a"), UInt8(ascii: "b"), UInt8(ascii: "y")].contains(text[2]),
            text[3] == UInt8(ascii: "$"), text[6] == UInt8(ascii: "$"),
            let cost = Int(String(decoding: text[4..<6], as: UTF8.self)), costs.contains(cost)
        else { return false }
        return text[7...].allSatisfy { alphabet.contains($0) }
    }

    private static func crypt(_ password: [UInt8], setting: [UInt8]) -> [UInt8]? {
        // `crypt_data` is too large for the stack of some threads, so it must only ever exist on the heap.
        let size = MemoryLayout<crypt_data>.size
        let data = UnsafeMutableRawPointer.allocate(
            byteCount: size, alignment: MemoryLayout<crypt_data>.alignment)
        data.initializeMemory(as: UInt8.self, repeating: 0, count: size)
        defer {
            // Wipe data derived from the password.
            explicit_bzero(data, size)
            data.deallocate()
        }
        let phrase = password.map { CChar(truncatingIfNeeded: $0) } + [0]
        let options = setting.map { CChar(truncatingIfNeeded: $0) } + [0]
        guard let text = crypt_rn(phrase, options, data, Int32(size)) else { return nil }
        let hash = Array(UnsafeRawBufferPointer(start: text, count: min(strlen(text), Self.length)))
        return isHash(hash) ? hash : nil
    }

    private static let alphabet = Array(
        "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789".utf8)

    /// Encodes with bcrypt's own base64 alphabet; 16 bytes become 22 characters.
    private static func encode(_ bytes: [UInt8]) -> [UInt8] {
        var text: [UInt8] = []
        var offset = 0
        while offset < bytes.count {
            let left = bytes.count - offset
            let first = UInt32(bytes[offset]) << 16
            let second = left > 1 ? UInt32(bytes[offset + 1]) << 8 : 0
            let group = first | second | (left > 2 ? UInt32(bytes[offset + 2]) : 0)
            for letter in 0..<min(left + 1, 4) {
                text.append(alphabet[Int(group >> UInt32(18 - 6 * letter) & 63)])
            }
            offset += 3
        }
        return text
    }
}
