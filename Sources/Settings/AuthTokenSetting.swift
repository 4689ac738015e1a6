// AuthTokenSetting.swift: --auth-token: "simple", "", or "jwt" with its options.
// Belongs here: parsing the flag. Never here: key files (AuthSettings+Loaded.swift), tokens (Member/Auth).
// Source: etcd's documentation of the flag, "jwt,pub-key=...,priv-key=...,sign-method=...,ttl=..."; five minutes is
// etcd's default of ttl.

internal import Etcd
package import Member

/// The parsed value of `--auth-token`.
package enum AuthTokenSetting: Equatable, Sendable {
    case simple
    case jwt(JWTSetting)
    /// Password logins are disabled.
    case none

    init(_ text: String) throws(ValueError) {
        let words = text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        switch words.first ?? "" {
        case "" where words.count <= 1: self = .none
        // Simple tokens ignore any options, as in etcd.
        case "simple": self = .simple
        case "jwt": self = .jwt(try JWTSetting(options: words.dropFirst()))
        default:
            throw ValueError(
                expected: "\"simple\", or \"jwt,sign-method=...,pub-key=...,priv-key=...,ttl=...\"")
        }
    }
}

/// How JWTs are signed.
package struct JWTSetting: Equatable, Sendable {
    package var method: JWTMethod
    /// The PEM file for verifying tokens; if empty, the public key is derived from the private key.
    package var publicKeyFile = ""
    /// The key file for signing tokens; if empty, this member only verifies tokens issued elsewhere.
    package var privateKeyFile = ""
    package var lifetimeSeconds: Int64 = 300

    fileprivate init(options: ArraySlice<String>) throws(ValueError) {
        var values: [String: String] = [:]
        for option in options {
            guard let equals = option.firstIndex(of: "="), equals != option.startIndex else {
                throw ValueError(expected: "NAME=VALUE instead of \"\(option)\"")
            }
            let name = String(option[..<equals])
            guard ["sign-method", "pub-key", "priv-key", "ttl"].contains(name) else {
                throw ValueError(
                    expected: "sign-method, pub-key, priv-key or ttl instead of \"\(name)\"")
            }
            guard values[name] == nil else { throw ValueError(expected: "\(name) only once") }
            values[name] = String(option[option.index(after: equals)...])
        }
        guard let name = values["sign-method"], let method = JWTMethod(name) else {
            let names = JWTMethod.names.joined(separator: ", ")
            throw ValueError(expected: "sign-method= with one of \(names)")
        }
        self.method = method
        publicKeyFile = values["pub-key"] ?? ""
        privateKeyFile = values["priv-key"] ?? ""
        guard !publicKeyFile.isEmpty || !privateKeyFile.isEmpty else {
            throw ValueError(expected: "pub-key= or priv-key= with the path of a key")
        }
        guard method.family != .hmac || !privateKeyFile.isEmpty else {
            throw ValueError(expected: "priv-key= with the path of the secret for \(name)")
        }
        guard let text = values["ttl"] else { return }
        guard let lifetime = GoDuration.parse(text), lifetime >= .seconds(1) else {
            throw ValueError(expected: "ttl= with a duration of at least 1s, such as 10m")
        }
        lifetimeSeconds = lifetime.millisecondsClamped / 1000
    }
}
