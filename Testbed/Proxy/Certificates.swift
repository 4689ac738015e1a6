// Certificates.swift: the CA and the certificates of a run with `--tls`.
// Belongs here: creating their files, and naming them to the program. Never here: handshakes (Transport).

import Glibc
import Lab
import Transport

struct Certificates {
    private let directory: String

    init(in workspace: Workspace) throws {
        directory = workspace.path
        let caKey = try PrivateKey()
        func request(_ name: String, _ purpose: CertificateRequest.Purpose) -> CertificateRequest {
            CertificateRequest(commonName: name, purpose: purpose, days: 30, backdatedSeconds: 3600)
        }
        let ca = try request("testbed-ca", .ca).issue(for: caKey)
        try System.write(ca.pem, toFile: "\(directory)/ca.pem")
        let purposes: KeyValuePairs<String, CertificateRequest.Purpose> = [
            "server": .member(hosts: ["127.0.0.1", "localhost"]), "client": .client,
        ]
        for (name, purpose) in purposes {
            let key = try PrivateKey()
            let certificate = try request(name, purpose).issue(for: key, by: (ca, caKey))
            try System.write(certificate.pem, toFile: "\(directory)/\(name).pem")
            try System.write(key.pem, toFile: "\(directory)/\(name).key")
            chmod("\(directory)/\(name).key", 0o600)
        }
    }

    var variables: [String: String] {
        ["ETCDCTL_CACERT": "ca.pem", "ETCDCTL_CERT": "client.pem", "ETCDCTL_KEY": "client.key"]
            .mapValues { "\(directory)/\($0)" }
    }

    func terminator(reportingTo journal: Journal) throws -> TLSTerminator {
        let configuration = TLSConfiguration(
            certificateFile: "\(directory)/server.pem", keyFile: "\(directory)/server.key",
            trustedCAFile: "\(directory)/ca.pem", requireClientCertificate: true)
        return try TLSTerminator(configuration) { reason in
            Task { @MainActor in journal.addRemark("A TLS handshake failed: \(printable(reason)).")
            }
        }
    }
}
