// V2Token.swift: a token of the discovery service: where it lies, and what it opens to whoever knows it.
// Belongs here: the rule, by which a leader and the member that was asked decide. Never here: HTTP, numbers and times
// (Server/HTTP/DiscoveryEndpoints.swift).
// Founders can't log in: all that they have is a URL. So where users are checked, the token is what they prove.

internal import Etcd

/// The name of a directory that nobody can guess; initial members register in it.
package struct V2Token: Hashable, Sendable {
    private let name: [UInt8]

    private static let digitCount = 32
    /// Of the id of a member.
    private static let idDigitsMax = 16

    /// Where all tokens lie.
    package static let registry = V2Path(
        .keys, names: [Array("_etcd".utf8), Array("registry".utf8)])

    /// Nil for a text that is no token.
    package init?(_ text: some Sequence<UInt8>) {
        name = Array(text)
        guard name.count == Self.digitCount, Self.areDigits(name) else { return nil }
    }

    /// A new one, of bytes that nobody can guess.
    package init(bytes: some Sequence<UInt8>) {
        let digits = Array("0123456789abcdef".utf8)
        name = bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
        precondition(name.count == Self.digitCount, "a token of \(name.count) digits")
    }

    /// How many make a token.
    package static let byteCount = digitCount / 2

    package var text: String { String(decoding: name, as: UTF8.self) }

    /// The directory with that name.
    package var path: V2Path {
        V2Path(.keys, names: Self.registry.names + [name])
    }

    private static func areDigits(_ text: [UInt8]) -> Bool {
        text.allSatisfy {
            (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
                || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains($0)
        }
    }

    /// Whether a text is the id of a member.
    package static func isMember(_ id: [UInt8]) -> Bool {
        (1...idDigitsMax).contains(id.count) && areDigits(id)
    }

    /// Whether it is all that a reader needs.
    package func grants(_ need: V2AccessRequirement) -> Bool {
        guard case .keys(let path, let isWriting, _) = need, !isWriting else { return false }
        return V2Path(.keys, path).names.starts(with: self.path.names)
    }
}

extension V2Command {
    /// Whether it adds a member for somebody who knows the token: that needs no user.
    var isRegistration: Bool {
        let names = V2Path(root, path.array).names
        guard hasDiscoveryToken, root == .keys, action == .put, operation == .create, !isDirectory,
            timeToLive == nil, names.count == V2Token.registry.names.count + 2,
            let token = V2Token(names[names.count - 2]), let id = names.last
        else { return false }
        return names.starts(with: token.path.names) && V2Token.isMember(id)
    }
}
