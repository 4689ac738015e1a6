// StandbySettings+Source.swift: how a standby addresses its source.
// Belongs here: TLS settings, and the one request over HTTP. Never here: gRPC (SourceChannel.swift).

package import Etcd
internal import Settings
package import Transport

extension StandbySettings {
    /// Reads the quota from the metrics of a member of the source; nil if its client port serves none.
    package func quotaBytes(at url: EndpointURL) -> Int64? {
        do throws(ClientError) {
            let text = try HTTPClient.request(target(url), "GET", "/metrics").body
            let prefix = "etcd_server_quota_backend_bytes ".utf8
            return text.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: prefix) }
                .flatMap { Double(String(decoding: $0.dropFirst(prefix.count), as: UTF8.self)) }
                .flatMap { Int64(exactly: $0.rounded()) }
        } catch {
            return nil
        }
    }

    var usesTLS: Bool { endpoints.contains(where: \.scheme.isSecure) }

    package func target(_ url: EndpointURL) -> ClientTarget {
        ClientTarget(
            host: url.host, port: url.scheme.isUnix ? nil : url.port,
            tls: url.scheme.isSecure ? tls : nil)
    }

    package var tls: ClientTLS {
        var tls = ClientTLS()
        tls.trustedCAFile = caFile
        tls.certificateFile = certFile
        tls.keyFile = keyFile
        tls.skipsVerification = skipsVerification
        return tls
    }
}
