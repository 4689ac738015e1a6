// CertificateMetrics.swift: when the certificates in use expire.
// Belongs here: the expiry metric. Never here: reading the files (Configuration+Certificates.swift).

internal import Diagnostics

import Synchronization

/// One series for each certificate; a member without TLS has none.
final class CertificateMetrics: Sendable {
    private let certificates = Mutex<[CertificateReport]>([])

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
    }
}
