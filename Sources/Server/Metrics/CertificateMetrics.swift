// CertificateMetrics.swift: when the certificates in use expire.
// Belongs here: the expiry metrics, and what reports say about certificates.
// Never here: reading the files (Configuration+Certificates.swift).

internal import Diagnostics
internal import Etcd
internal import Machine
internal import Synchronization
internal import Transport

/// One series for each certificate; a member without TLS has none.
final class CertificateMetrics: Sendable {
    private let certificates = Mutex<[CertificateReport]>([])

    let clients = ClientCertificates()
    /// Nil unless this member manages a CA.
    let ca = Mutex<CAReport?>(nil)

    /// Bounds the number of series, and the size of a report.
    private static let clientsMax = 32

    var expiringClients: [ExpiringClient] {
        clients.due(at: WallClock.secondsSince1970).prefix(Self.clientsMax).map { entry in
            .with {
                $0.name = entry.name
                $0.notAfter = entry.notAfter
                $0.isRefused = entry.isRefused
            }
        }
    }

    var orphanedClients: [OrphanedClient] {
        clients.orphaned.prefix(Self.clientsMax).map { entry in
            .with {
                $0.name = entry.name
                $0.host = entry.host
            }
        }
    }

    func set(_ reports: [CertificateReport]) { certificates.withLock { $0 = reports } }

    func register(_ registry: inout MetricRegistry) {
        var family = MetricFamily(
            name: "martlet_certificate_expiry_timestamp_seconds",
            help: "Unix time at which a certificate of this member expires.", kind: .gauge,
            series: [])
        family.dynamic = { [self] in
            certificates.withLock { $0 }.map { report in
                (MetricLabels([("certificate", report.use)]), .computed { Double(report.notAfter) })
            }
        }
        registry.add(family)
        var expiring = MetricFamily(
            name: "martlet_client_certificate_expiry_timestamp_seconds",
            help:
                "Unix time at which a client's certificate expires, if that is near or has passed.",
            kind: .gauge, series: [])
        expiring.dynamic = { [self] in
            expiringClients.map { client in
                let labels = [("name", client.name), ("refused", "\(client.isRefused)")]
                return (MetricLabels(labels), .computed { Double(client.notAfter) })
            }
        }
        registry.add(expiring)
    }
}
