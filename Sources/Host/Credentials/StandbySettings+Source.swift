// StandbySettings+Source.swift: how a standby addresses its source.
// Belongs here: TLS settings, and single blocking requests. Never here: following it (SourceChannel.swift).

internal import Calls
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

    /// Whether a member of the source refuses a client without a certificate; nil if it cannot be reached.
    package func requiresCertificate(at url: EndpointURL) -> Bool? {
        func failure(with settings: StandbySettings) -> ConnectionFault? {
            var target = settings.target(url)
            target.timeoutMilliseconds = 5000
            do throws(ClientError) {
                let client = try GRPCClient(to: target)
                try client.begin(Method.healthCheck.path, [], token: "", timeoutMilliseconds: 5000)
                _ = try client.next()
                return nil
            } catch .refused {
                return nil
            } catch {
                return error.fault
            }
        }
        var anonymous = self
        anonymous.certFile = ""
        anonymous.keyFile = ""
        // With TLS 1.3, a server may reset the connection before its alert is read. So it is proof too if connections
        // keep failing without a certificate, and keep working with one.
        for _ in 0..<3 {
            guard let fault = failure(with: anonymous) else { return false }
            if fault == .rejectedCertificate { return true }
            guard !certFile.isEmpty, failure(with: self) == nil else { return nil }
        }
        return true
    }

    /// The key digests of the CAs that the source may accept for clients: those in its files, and their relatives.
    ///
    /// - Parameter file: has further CAs, which may be above or below those.
    func clientAuthorities(alsoIn file: String) -> [String] {
        var found = readableCertificates(in: caFile) + readableCertificates(in: certFile)
        var candidates = readableCertificates(in: file)
        while let index = candidates.firstIndex(where: { ca in
            found.contains { $0.isSigned(by: ca) || ca.isSigned(by: $0) }
        }) {
            found.append(candidates.remove(at: index))
        }
        return Set(found.map(\.keyDigest)).sorted()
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
