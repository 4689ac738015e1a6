// SignedEndorsements.swift: the endorsements in a member's certificate, and their signatures.
// Belongs here: their text, signing and verifying. Never here: which ones count (KeyPolicy.swift).
//
// The text is the certificate's comment, an extension that clients ignore. Its words are endorsements, oldest first:
//
//   martlet1:SIGNER'S_PUBLIC_KEY:SUBJECT'S_PIN:GENERATION:SIGNATURE      with the key and the signature in DER, as hex

import COpenSSL
package import Calls

package struct SignedEndorsements {
    private var words: [String]

    private static let mark = "martlet1"
    /// A member would have to miss so many joins, each through the host that joined before, to refuse the last host.
    private static let countMax = 8

    package init(text: String) {
        words = text.split(whereSeparator: \.isWhitespace).suffix(Self.countMax).map(String.init)
    }

    package var text: String { words.joined(separator: " ") }

    /// Those whose signatures are valid.
    package var verified: [Endorsement] {
        words.compactMap { word in
            let parts = word.split(separator: ":")
            guard parts.count == 5, parts[0] == Self.mark, let generation = UInt64(parts[3]),
                let key = PublicKey(der: Self.bytes(parts[1])),
                key.verifies(
                    Self.bytes(parts[4]), of: Array(parts[...3].joined(separator: ":").utf8))
            else { return nil }
            return Endorsement(signer: key.pin, subject: String(parts[2]), generation: generation)
        }
    }

    /// Appends the statement of a host that the record of `generation` lists the key `subject`.
    package mutating func add(_ subject: String, generation: UInt64, by signer: PrivateKey) {
        let statement =
            "\(Self.mark):\(OpenSSLText.hex(signer.publicKey.der)):\(subject):\(generation)"
        let signature = OpenSSLText.hex(signer.signature(of: Array(statement.utf8)))
        words = (words + ["\(statement):\(signature)"]).suffix(Self.countMax)
    }

    /// Empty unless the text is hexadecimal.
    private static func bytes(_ hex: Substring) -> [UInt8] {
        defer { ERR_clear_error() }
        var bytes = [UInt8](repeating: 0, count: hex.utf8.count / 2)
        var count = 0
        return OPENSSL_hexstr2buf_ex(&bytes, bytes.count, &count, String(hex), 0) == 1 ? bytes : []
    }
}
