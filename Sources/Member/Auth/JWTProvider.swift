// JWTProvider.swift: issues and verifies JSON Web Tokens.
// Belongs here: claims, and what makes a token valid. Never here: signatures (JWTMethod.swift), reading key files.
// Source: RFC 7515, RFC 7519; Rules.md A4: the claims are username, revision and exp.

internal import Etcd
internal import Formatting

/// The claims of a valid token.
package struct JWTClaims: Equatable, Sendable {
    /// The user's name, UTF-8.
    package let user: [UInt8]
    /// The auth revision at which the token was issued.
    package let revision: UInt64
    /// The expiry time in seconds since 1970; nil if the token never expires.
    package let expiresAt: Int64?
}

package struct JWTKeys: Sendable {
    let verifying: JWTKey
    /// Nil if this member only verifies tokens.
    let signing: JWTKey?
    /// Incremented when the keys change, so that tokens verified with older keys are verified again.
    package var generation: UInt64 = 0

    package init(verifying: JWTKey, signing: JWTKey?, generation: UInt64 = 0) {
        self.verifying = verifying
        self.signing = signing
        self.generation = generation
    }
}

package final class JWTProvider: Sendable {
    private let method: JWTMethod
    private let keys: @Sendable () -> JWTKeys
    private let lifetimeSeconds: Int64

    /// - Parameter keys: Returns the current keys; called from any thread.
    package init(
        method: JWTMethod, lifetimeSeconds: Int64, keys: @escaping @Sendable () -> JWTKeys
    ) {
        self.method = method
        self.keys = keys
        self.lifetimeSeconds = lifetimeSeconds
    }

    package var canSign: Bool { keys().signing != nil }

    package var generation: UInt64 { keys().generation }

    /// Returns the encoded token; nil if there is no signing key or signing fails.
    package func sign(user: [UInt8], revision: UInt64, now: Int64) -> [UInt8]? {
        guard let signing = keys().signing else { return nil }
        let claims = JSON([
            ("exp", JSON(now + lifetimeSeconds)), ("revision", JSON(revision)),
            ("username", JSON(String(decoding: user, as: UTF8.self))),
        ])
        var text = Self.base64(Array("{\"alg\":\"\(method.name)\",\"typ\":\"JWT\"}".utf8))
        text.append(UInt8(ascii: "."))
        text += Self.base64(Array(claims.text.utf8))
        guard let signature = signing.sign(text) else { return nil }
        return text + [UInt8(ascii: ".")] + Self.base64(signature)
    }

    /// Returns the token's claims; nil if the token is invalid, expired or not yet valid.
    package func verify(_ token: String, now: Int64) -> JWTClaims? {
        let parts = Array(token.utf8).split(
            separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 3, let header = Base64.decode(Array(parts[0])),
            let payload = Base64.decode(Array(parts[1])),
            let signature = Base64.decode(Array(parts[2])),
            // Accept only the configured algorithm, to prevent algorithm confusion attacks.
            Members(header)?.texts["alg"] == method.name
        else { return nil }
        let signed = Array(parts[0]) + [UInt8(ascii: ".")] + Array(parts[1])
        guard keys().verifying.verifies(signature, of: signed), let claims = Members(payload) else {
            return nil
        }
        return Self.claims(claims, now: now)
    }

    private static func claims(_ members: Members, now: Int64) -> JWTClaims? {
        guard let user = members.texts["username"], !user.isEmpty,
            let revision = members.numbers["revision"].flatMap({
                UInt64(exactly: $0.rounded(.down))
            })
        else { return nil }
        // An `exp` or `nbf` claim that is present but not a number invalidates the token.
        let expiresAt = members.numbers["exp"].flatMap { Int64(exactly: $0.rounded(.down)) }
        guard expiresAt != nil || !members.names.contains("exp") else { return nil }
        if let expiresAt, now >= expiresAt { return nil }
        let notBefore = members.numbers["nbf"]
        guard notBefore != nil || !members.names.contains("nbf") else { return nil }
        if let notBefore, Double(now) < notBefore { return nil }
        return JWTClaims(user: user.utf8Bytes, revision: revision, expiresAt: expiresAt)
    }

    private static func base64(_ bytes: [UInt8]) -> [UInt8] {
        var text: [UInt8] = []
        bytes.withUnsafeBytes { Base64.encode($0, into: &text) }
        return text.filter { $0 != UInt8(ascii: "=") }.map { byte in
            switch byte {
            case UInt8(ascii: "+"): UInt8(ascii: "-")
            case UInt8(ascii: "/"): UInt8(ascii: "_")
            default: byte
            }
        }
    }

    /// The string and number members of a JSON object; other values are skipped.
    private struct Members {
        var names: Set<String> = []
        var texts: [String: String] = [:]
        var numbers: [String: Double] = [:]

        init?(_ bytes: [UInt8]) {
            do throws(JSONError) {
                try read(bytes)
            } catch {
                return nil
            }
        }

        private mutating func read(_ bytes: [UInt8]) throws(JSONError) {
            var reader = JSONReader(bytes)
            try reader.open("{")
            var isFirst = true
            while try reader.hasNext("}", isFirst: isFirst) {
                isFirst = false
                let name = try reader.text()
                try reader.expect(":")
                names.insert(name)
                texts[name] = nil
                numbers[name] = nil
                switch try reader.peek() {
                case UInt8(ascii: "\""): texts[name] = try reader.text()
                case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"):
                    let digits = String(decoding: try reader.number(), as: UTF8.self)
                    numbers[name] = Double(digits)
                default: try reader.skipValue()
                }
            }
            guard reader.isAtEnd else { throw .trailing(offset: reader.offset) }
        }
    }
}
