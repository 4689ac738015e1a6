// RecoveryKey.swift: the key of encrypted backups, which is an X25519 identity of age.
// Belongs here: its text, and the keys derived from it. Never here: files that it encrypts (AgeHeader.swift).
// Source: c2sp.org/age, "The X25519 recipient type"; BIP 173 for Bech32.

package import Offline

package struct RecoveryKey: Equatable, Sendable, CustomStringConvertible {
    let secret: [UInt8]
    let publicKey: [UInt8]
    /// The HMAC key, which proves that a holder of the recovery key has written a file.
    let authenticationKey: [UInt8]
    /// The public half, "age1…", which names the key in records, files and messages.
    package let recipient: String

    private static let prefix = "age-secret-key-"
    private static let fileBytesMax = 1 << 16

    /// What a line that is no recovery key is instead, by its beginning in lowercase and without spaces.
    private static let beginnings = [
        ("age1", "a public key"),
        ("age-secret-key-pq-", "a post-quantum key of age, which Martlet does not support"),
        ("age-plugin-", "a key for a plugin of age, which Martlet does not support"),
        (prefix, "mistyped or incomplete"),
        ("age-encryption.org/", "encrypted itself, so decrypt the file with age first"),
        ("-----beginageencryptedfile", "encrypted itself, so decrypt the file with age first"),
        ("-----begin", "an SSH or PEM key, which Martlet does not support"),
        ("ssh-", "a public SSH key"),
    ]

    package init() throws(CommandError) {
        guard let key = Self(secret: Primitives.random(32)) else {
            throw .refused("OpenSSL offers no X25519 on this host, so it cannot encrypt backups")
        }
        self = key
    }

    private init?(secret: [UInt8]) {
        guard secret.count == 32, let publicKey = Primitives.x25519(secret) else { return nil }
        self.secret = secret
        self.publicKey = publicKey
        authenticationKey = Primitives.hkdf(secret, "martlet/v1 authentication")
        recipient = Bech32.text(publicKey, prefix: "age")
    }

    /// The secret, as "AGE-SECRET-KEY-1…".
    package var text: String { Bech32.text(secret, prefix: Self.prefix).uppercased() }

    package var description: String { recipient }

    /// Parses a file of age identities, which has at least one; no error quotes it.
    package static func all(in text: String, from source: String) throws(CommandError)
        -> [RecoveryKey]
    {
        var keys: [RecoveryKey] = []
        for (index, line) in text.split(
            omittingEmptySubsequences: false, whereSeparator: \.isNewline
        )
        .enumerated() {
            let word = line.filter { !$0.isWhitespace && !"\u{feff}\"'".contains($0) }.lowercased()
            guard !word.isEmpty, !word.hasPrefix("#") else { continue }
            guard let key = Bech32.bytes(word, prefix: prefix).flatMap(Self.init(secret:)) else {
                let cause = beginnings.first { word.hasPrefix($0.0) }?.1 ?? "no recovery key"
                throw .refused(
                    "line \(index + 1) of \(source) is \(cause): expected AGE-SECRET-KEY-1 and 58 more characters"
                )
            }
            if !keys.contains(key) { keys.append(key) }
        }
        guard !keys.isEmpty else { throw .refused("\(source) has no recovery key") }
        return keys
    }

    package static func all(inFile path: String) throws(CommandError) -> [RecoveryKey] {
        guard !path.uppercased().contains(prefix.uppercased()) else {
            throw .refused("a recovery key was given where the name of its file belongs")
        }
        let bytes = try InputFile.contents(of: path, bytesMax: fileBytesMax)
        return try all(in: String(decoding: bytes, as: UTF8.self), from: path)
    }
}

extension [RecoveryKey] {
    /// The keys as a file of age identities.
    package var text: String { map { "# public key: \($0.recipient)\n\($0.text)\n" }.joined() }

    package func adding(_ others: [RecoveryKey]) -> [RecoveryKey] {
        others.reduce(self) { $0.contains($1) ? $0 : $0 + [$1] }
    }
}

/// Lowercase Bech32, without its limit on the length.
private enum Bech32 {
    private static let alphabet = Array("qpzry9x8gf2tvdw0s3jn54khce6mua7l".utf8)
    private static let generator: [UInt32] = [
        0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3,
    ]

    static func text(_ bytes: [UInt8], prefix: String) -> String {
        let data = regroup(bytes, from: 8, to: 5)
        let checksum = remainder(prefix, data + [0, 0, 0, 0, 0, 0]) ^ 1
        let tail = (0..<6).map { UInt8(checksum >> (25 - 5 * UInt32($0)) & 31) }
        return prefix + "1"
            + String(decoding: (data + tail).map { alphabet[Int($0)] }, as: UTF8.self)
    }

    /// Nil unless the bytes are spelled exactly so, which also checks the checksum and the padding.
    static func bytes(_ word: String, prefix: String) -> [UInt8]? {
        let data = word.utf8.dropFirst(prefix.utf8.count + 1).dropLast(6)
            .map { UInt8(alphabet.firstIndex(of: $0) ?? 0) }
        let bytes = Array(regroup(data, from: 5, to: 8).prefix(data.count * 5 / 8))
        return text(bytes, prefix: prefix) == word ? bytes : nil
    }

    /// Regroups bits, most significant first, and pads the last group with zeros.
    private static func regroup(_ values: [UInt8], from: Int, to: Int) -> [UInt8] {
        let bits = values.flatMap { value in (0..<from).reversed().map { value >> $0 & 1 } }
        return stride(from: 0, to: bits.count, by: to).map { start in
            (start..<start + to).reduce(UInt8(0)) { $0 << 1 | ($1 < bits.count ? bits[$1] : 0) }
        }
    }

    private static func remainder(_ prefix: String, _ data: [UInt8]) -> UInt32 {
        let high = prefix.utf8.map { $0 >> 5 }
        let low = prefix.utf8.map { $0 & 31 }
        var sum: UInt32 = 1
        for value in high + [0] + low + data {
            let overflow = sum >> 25
            sum = (sum & 0x1ff_ffff) << 5 ^ UInt32(value)
            for (bit, term) in generator.enumerated() where overflow >> bit & 1 == 1 { sum ^= term }
        }
        return sum
    }
}
