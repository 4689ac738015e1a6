// Configuration+Files.swift: whether the certificates and keys that a start reads can be used now.
// Belongs here: trying them. Never here: what is in them (Transport/TLS, AuthSettings+Loaded.swift), following files
// that change (TLSContextSource.swift, JWTKeySource.swift).

package import Settings
internal import Transport

extension Configuration {
    /// Why a start would fail now for a certificate, or for a key of `--auth-token`; nil if it would not.
    package func credentialFilesError() -> String? {
        do throws(TransportError) {
            try checkClientTLS()
            _ = try loadedPeerTLS { _ in }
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
