// JWTSetting+Keys.swift: loads the keys of --auth-token.
// Belongs here: reading key files. Never here: signatures (JWTMethod.swift), changed files (JWTKeySource.swift).

package import Member
package import Settings

extension JWTSetting {
    /// Reads the keys, and checks that the public key matches the private key.
    package func keys() throws(ConfigurationError) -> JWTKeys {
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
