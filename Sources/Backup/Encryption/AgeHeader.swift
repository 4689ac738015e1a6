// AgeHeader.swift: the header of an age file, with a stanza of Martlet's own that authenticates the writer.
// Belongs here: wrapping the file key. Never here: the payload (AgeStream.swift).
// Source: c2sp.org/age; Formats.md, "Encrypted backups".
// Anybody who knows the public key can write an X25519 stanza. Martlet's stanza wraps the file key again, under an HMAC
// of the file's name, which contains its timeline. The payload is authenticated with that file key, and so by the HMAC.

internal import Etcd
internal import Offline

/// Why a file cannot be decrypted; the description follows the file's name.
package enum AgeError: Error, Equatable, CustomStringConvertible {
    case notEncrypted
    case altered
    /// The recipient is empty if another program has encrypted the file.
    case unknownKey(recipient: String)
    case misnamed(writtenAs: String)
    case unauthenticated
    /// The file has only a kind of recipient, or an encoding, that Martlet lacks.
    case unsupported(String)

    package var description: String {
        switch self {
        case .notEncrypted: "it is not encrypted, or its beginning is lost"
        case .altered: "it fails authentication, so it was truncated or altered"
        case .unknownKey(""): "it is encrypted with another recovery key"
        case .unknownKey(let recipient):
            "it is encrypted with another recovery key, whose public key is \(recipient)"
        case .misnamed(let name): "it was written as \(name), so it was renamed or exchanged"
        case .unauthenticated:
            "Martlet has not encrypted it, so anybody who knows the public key may have written it"
        case .unsupported(let kind):
            "it uses \(kind) of age, which Martlet does not support: decrypt it with age first"
        }
    }
}

struct AgeHeader {
    static let magic = Array("age-encryption.org/v1\n".utf8)
    /// Enough for dozens of recipients.
    static let bytesMax = 16 << 10
    private static let ownType = "martlet/v1"
    private static let x25519Info = "age-encryption.org/v1/X25519"

    let payloadKey: [UInt8]
    /// With the nonce that begins the payload.
    let bytes: [UInt8]

    /// - Parameter name: printable ASCII without spaces.
    init(for key: RecoveryKey, name: String) {
        let fileKey = Primitives.random(16)
        let nonce = Primitives.random(16)
        let salt = Primitives.random(16)
        let ephemeral = Primitives.random(32)
        guard let share = Primitives.x25519(ephemeral),
            let shared = Primitives.x25519(ephemeral, key.publicKey)
        else { preconditionFailure("X25519 failed") }
        func stanza(_ arguments: String, under wrappingKey: [UInt8]) -> String {
            var body: [UInt8] = []
            ChaChaPoly(key: wrappingKey).seal(fileKey[...], into: &body)
            return "-> \(arguments)\n\(Self.base64(body))\n"
        }
        let own = "\(Self.ownType) \(key.recipient) \(Self.base64(salt)) \(name)"
        let shareKey = Primitives.hkdf(shared, salt: share + key.publicKey, Self.x25519Info)
        let text =
            stanza("X25519 \(Self.base64(share))", under: shareKey)
            + stanza(own, under: Primitives.hmac(key: key.authenticationKey, Array(own.utf8)))
            + "---"
        let covered = Self.magic + text.utf8
        bytes = covered + " \(Self.base64(Self.mac(of: covered, fileKey)))\n".utf8 + nonce
        payloadKey = Primitives.hkdf(fileKey, salt: nonce, "payload")
    }

    /// Reads the header at the start of `file`.
    ///
    /// - Parameter name: nil accepts any name, and a file that another program has encrypted.
    init(reading file: [UInt8], keys: [RecoveryKey], name: String?) throws(AgeError) {
        if file.starts(with: InputFile.ageArmor) { throw .unsupported("the ASCII armor") }
        guard file.starts(with: Self.magic) else { throw .notEncrypted }
        var rest = file.prefix(Self.bytesMax).dropFirst(Self.magic.count)
        func line() throws(AgeError) -> String {
            let text = rest.prefix { (0x20...0x7e).contains($0) }
            guard rest.dropFirst(text.count).first == UInt8(ascii: "\n") else { throw .altered }
            rest = rest.dropFirst(text.count + 1)
            return String(decoding: text, as: UTF8.self)
        }
        var stanzas: [Stanza] = []
        while rest.starts(with: "-> ".utf8) {
            var stanza = Stanza(arguments: String(try line().dropFirst(3)))
            var part: String
            repeat {
                part = try line()
                stanza.body += part
            } while part.utf8.count == 64
            stanzas.append(stanza)
        }
        let covered = Array(file[..<min(file.count, rest.startIndex + 3)])
        let end = try line()
        guard end.hasPrefix("--- "), rest.count >= 16 else { throw .altered }
        let fileKey = try Self.fileKey(in: stanzas, keys: keys, name: name)
        guard Primitives.areEqual(Self.decoded(end.dropFirst(4)), Self.mac(of: covered, fileKey))
        else { throw .altered }
        bytes = Array(file[..<(rest.startIndex + 16)])
        payloadKey = Primitives.hkdf(fileKey, salt: Array(bytes.suffix(16)), "payload")
    }

    private struct Stanza {
        let arguments: String
        var body = ""

        var words: [String] {
            arguments.utf8.split(separator: 0x20).map { String(decoding: $0, as: UTF8.self) }
        }

        func fileKey(under wrappingKey: [UInt8]) -> [UInt8]? {
            var key: [UInt8] = []
            let sealed = AgeHeader.decoded(body[...])
            return sealed.count == 32 && ChaChaPoly(key: wrappingKey).open(sealed[...], into: &key)
                ? key : nil
        }
    }

    private static func fileKey(in stanzas: [Stanza], keys: [RecoveryKey], name: String?)
        throws(AgeError) -> [UInt8]
    {
        if let own = stanzas.first(where: { $0.arguments.utf8.starts(with: "\(ownType) ".utf8) }) {
            let words = own.words
            guard words.count == 4 else { throw .altered }
            guard let key = keys.first(where: { $0.recipient == words[1] }) else {
                throw .unknownKey(recipient: String(words[1].prefix(62)))
            }
            let wrappingKey = Primitives.hmac(key: key.authenticationKey, Array(own.arguments.utf8))
            guard let fileKey = own.fileKey(under: wrappingKey) else { throw .altered }
            guard words[3] == name ?? words[3] else { throw .misnamed(writtenAs: words[3]) }
            return fileKey
        }
        let types = stanzas.compactMap(\.words.first)
        if let type = types.first, !types.contains("X25519") {
            throw .unsupported(
                type == "scrypt" ? "a passphrase" : "the recipient type \(type.prefix(40))")
        }
        guard name == nil else { throw .unauthenticated }
        for stanza in stanzas where stanza.words.first == "X25519" {
            let share = decoded(stanza.words.last?[...] ?? "")
            guard stanza.words.count == 2, share.count == 32 else { throw .altered }
            for key in keys {
                guard let shared = Primitives.x25519(key.secret, share) else { throw .altered }
                let wrappingKey = Primitives.hkdf(shared, salt: share + key.publicKey, x25519Info)
                if let fileKey = stanza.fileKey(under: wrappingKey) { return fileKey }
            }
        }
        throw .unknownKey(recipient: "")
    }

    private static func mac(of header: [UInt8], _ fileKey: [UInt8]) -> [UInt8] {
        Primitives.hmac(key: Primitives.hkdf(fileKey, "header"), header)
    }

    private static func base64(_ bytes: [UInt8]) -> String {
        String(decoding: Base64.text(bytes).utf8.filter { $0 != UInt8(ascii: "=") }, as: UTF8.self)
    }

    /// Empty unless the text is canonical base64 without padding.
    private static func decoded(_ text: Substring) -> [UInt8] {
        Base64.decode(Array(text.utf8)).flatMap { base64($0) == text ? $0 : nil } ?? []
    }
}
