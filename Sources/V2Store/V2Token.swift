// V2Token.swift: discovery tokens: their location in the tree and the access that they grant.
// Belongs here: the access rule, used by the leader and the receiving member. Never here: HTTP, limits and timeouts
// (Server/HTTP/DiscoveryEndpoints.swift).
// Initial members have only a discovery URL and cannot log in, so with auth enabled the token is their credential.

internal import Etcd

/// The unguessable name of a directory in which initial members register.
package struct V2Token: Hashable, Sendable {
    private let name: [UInt8]

    private static let digitCount = 32
    private static let idDigitsMax = 16

    /// The parent directory of all tokens.
    package static let registry = V2Path(
        .keys, names: [Array("_etcd".utf8), Array("registry".utf8)])

    /// Parses a token; nil unless the text is 32 lowercase hex digits.
    package init?(_ text: some Sequence<UInt8>) {
        name = Array(text)
        guard name.count == Self.digitCount, Self.isLowercaseHex(name) else { return nil }
    }

    /// Creates a token from `byteCount` cryptographically random bytes.
    package init(bytes: some Sequence<UInt8>) {
        let digits = Array("0123456789abcdef".utf8)
        name = bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
        precondition(name.count == Self.digitCount, "a token of \(name.count) digits")
    }

    package static let byteCount = digitCount / 2

    package var text: String { String(decoding: name, as: UTF8.self) }

    /// The token's directory.
    package var path: V2Path {
        V2Path(.keys, names: Self.registry.names + [name])
    }

    private static func isLowercaseHex(_ text: [UInt8]) -> Bool {
        text.allSatisfy {
            (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
                || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains($0)
        }
    }

    package static func isMemberID(_ id: [UInt8]) -> Bool {
        (1...idDigitsMax).contains(id.count) && isLowercaseHex(id)
    }

    /// Returns whether the token alone permits an access, which is true only for reads within the token's directory.
    package func grants(_ need: V2AccessRequirement) -> Bool {
        guard case .keys(let path, let isWriting, _) = need, !isWriting else { return false }
        return V2Path(.keys, text: path).names.starts(with: self.path.names)
    }
}

extension V2Command {
    /// Whether the command registers a member under a discovery token, which requires no login.
    package var isRegistration: Bool {
        let names = V2Path(root, text: path.array).names
        guard hasDiscoveryToken, root == .keys, action == .put, operation == .create, !isDirectory,
            timeToLive == nil, names.count == V2Token.registry.names.count + 2,
            let token = V2Token(names[names.count - 2]), let id = names.last
        else { return false }
        return names.starts(with: token.path.names) && V2Token.isMemberID(id)
    }
}
