// Configuration+Files.swift: checks whether the certificates and keys needed at startup can be loaded.
// Belongs here: a trial load. Never here: parsing them (Transport/TLS, JWTSetting+Keys.swift), reloading changed
// files (TLSContextSource.swift, JWTKeySource.swift).

package import Settings
internal import Transport

extension Configuration {
    /// The error from loading the certificates or the `--auth-token` keys now; nil if they all load.
    package func credentialFilesError() -> String? {
        do throws(TransportError) {
            try checkClientTLS()
            _ = try loadedPeerTLS { _ in }
            if standby.usesTLS { try standby.tls.check() }
        } catch {
            return explain(error)
        }
        guard case .jwt(let setting) = authToken else { return nil }
        do throws(ConfigurationError) {
            _ = try setting.keys()
            return nil
        } catch {
            return "\(error)"
        }
    }
}
