// AuthSettings+Loaded.swift: builds the auth settings from the configuration, and loads the JWT keys.
// Belongs here: reading key files. Never here: the flags (Settings), signatures (JWTMethod.swift), detecting changed
// files (JWTKeySource.swift).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Services
internal import Settings
internal import Storage

extension AuthSettings {
    /// Loads the keys that `--auth-token` names; the keys are reloaded whenever their files change.
    init(configuration: Configuration, logger: Logger) throws(ConfigurationError) {
        self.init()
        tokenTTLSeconds = UInt64(configuration.authTokenTTLSeconds)
        bcryptCost = configuration.bcryptCost
        trustsCertificates = configuration.clientCertAuth
        if configuration.servesStatusPage { anonymousMethods.append(.report) }
        if configuration.allowsAnonymousStatus { anonymousMethods += [.status, .memberList] }
        switch configuration.authToken {
        case .simple: tokens = .simple
        case .none: tokens = .none
        case .jwt(let setting):
            let source = try JWTKeySource(setting: setting, logger: logger)
            tokens = .jwt(
                JWTProvider(method: setting.method, lifetimeSeconds: setting.lifetimeSeconds) {
                    source.current(at: MonotonicClock.nanoseconds)
                })
        }
    }
}

extension JWTSetting {
    /// Reads the keys, and checks that the public key matches the private key.
    func keys() throws(ConfigurationError) -> JWTKeys {
        guard method.family != .hmac else {
            let secret = try ConfigurationFile.readBytes(privateKeyFile)
            guard !secret.isEmpty else { throw problem(privateKeyFile, "it is empty") }
            let key = JWTKey(secret: secret, method: method)
            return JWTKeys(verifying: key, signing: key)
        }
        let signing =
            privateKeyFile.isEmpty ? nil : try key(privateKeyFile, isPrivate: true, "private")
        let verifying: JWTKey
        if publicKeyFile.isEmpty, let signing {
            verifying = signing
        } else {
            verifying = try key(publicKeyFile, isPrivate: false, "public")
        }
        // With a mismatched pair, this member would issue tokens that it cannot verify.
        if let signing {
            let message = Array("a pair of keys".utf8)
            guard let signature = signing.sign(message),
                verifying.verifies(signature, of: message)
            else { throw problem(publicKeyFile, "it is not the public key of \(privateKeyFile)") }
        }
        return JWTKeys(verifying: verifying, signing: signing)
    }

    private func key(
        _ path: String, isPrivate: Bool, _ kind: String
    ) throws(ConfigurationError) -> JWTKey {
        let pem = try ConfigurationFile.readBytes(path)
        guard let key = JWTKey(pem: pem, isPrivate: isPrivate, method: method) else {
            throw problem(path, "it contains no PEM-encoded \(kind) key for \(method.name)")
        }
        return key
    }

    private func problem(_ path: String, _ text: String) -> ConfigurationError {
        .conflict(text: "--auth-token: \(path): \(text)")
    }
}
