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
    /// Those of the peer port; nil unless this member manages a CA.
    let peers = Mutex<ClientCertificates?>(nil)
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

    /// The keys on the client ports, and the unknown ones on the peer port.
    var visitors: [ClientCertificates.Visitor] {
        let now = WallClock.secondsSince1970
        let hosts = peers.withLock { $0 }?.visitors(at: now) ?? []
        return hosts.filter(\.isUnknown) + clients.visitors(at: now)
    }

    var seenClients: SeenClients {
        let all = visitors
        return .with {
            $0.isPartial = all.count > SeenClients.countMax
            $0.clients = all.prefix(SeenClients.countMax).map { visitor in
                .with {
                    $0.name = visitor.entry.name
                    $0.host = visitor.entry.host
                    $0.pin = visitor.pin
                    $0.issuer = visitor.entry.issuer
                    $0.issuerName = visitor.entry.issuerName
                    $0.isConnected = visitor.isConnected
                    $0.isUnknown = visitor.isUnknown
                }
            }
        }
    }

    var caReport: CAReport? {
        var report = ca.withLock { $0 }
        if report?.listing == .unconfirmed {
            report?.unknownKeyCount = Int64(Set(visitors.filter(\.isUnknown).map(\.pin)).count)
        }
        return report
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
