// JoinToken.swift: the text of a join token.
// Belongs here: its format. Never here: whether it is valid (CARecord+Rules.swift), random numbers.
// As with kubeadm and k3s, a digest of the CA lets the joiner verify the cluster before it sends the secret.

/// "mlt1-SECRET-PIN", with 32 and 64 hexadecimal digits.
package struct JoinToken: Equatable, Sendable {
    package let secret: String
    /// The pin of the CA that signs the members' certificates.
    package let pin: String

    package static let secretBytes = 16
    package static let mark = "mlt1"

    package init(secret: String, pin: String) {
        self.secret = secret
        self.pin = pin
    }

    /// Ignores whitespace anywhere, which a terminal adds to a wrapped line, and a byte-order mark.
    package init?(_ text: String) {
        let parts = text.filter { !$0.isWhitespace && $0 != "\u{feff}" }.lowercased()
            .split(separator: "-", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 3, parts[0] == Self.mark,
            Self.isHexadecimal(parts[1], bytes: Self.secretBytes), Self.isDigest(parts[2])
        else { return nil }
        secret = parts[1]
        pin = parts[2]
    }

    package var text: String { "\(Self.mark)-\(secret)-\(pin)" }

    /// What the cluster stores in place of a secret.
    package static func digest(of secret: String) -> String {
        SHA256.text(SHA256.of(Array(secret.utf8)))
    }

    package static func isDigest(_ text: String) -> Bool { isHexadecimal(text, bytes: 32) }

    private static func isHexadecimal(_ text: String, bytes: Int) -> Bool {
        text.utf8.count == 2 * bytes && text.allSatisfy("0123456789abcdef".contains)
    }
}
