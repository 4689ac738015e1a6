// Survey+Certificates.swift: findings about certificates that name the wrong host, expire or cannot be loaded.
// Belongs here: these rules and their messages. Never here: reading certificates (Configuration+Certificates.swift).

internal import Calls
internal import Formatting

extension Survey {
    var certificateFindings: [Finding] {
        reporting.compactMap(address) + reporting.compactMap(file)
            + [expiry, ownExpiry, expiringClients, clientCA].compactMap { $0 }
    }

    var isManaged: Bool { reporting.contains { $0.report.ca != nil } }

    /// The clients that are connected with a certificate whose CA is no longer trusted, each as "NAME at ADDRESS".
    package var orphanedClients: [String] {
        let all = reporting.flatMap(\.report.orphanedClients).map {
            "\($0.name.isEmpty ? "a client without a name" : $0.name) at \($0.host)"
        }
        return Set(all).sorted()
    }

    private var clientCA: Finding? {
        guard !orphanedClients.isEmpty else { return nil }
        let remedy =
            isManaged
            ? "Give each a renewed copy of its folder, or withdraw it and issue a new one."
            : "Give each the files of the new CA."
        return Finding(
            .clientCA, impact: .risk,
            summary:
                "Clients are connected with certificates of a former CA, and cannot reconnect with them.",
            evidence: orphanedClients.map { "The connection of \($0) is still open." },
            fix: remedy + " Then restart the client.")
    }

    var renewal: String {
        guard !reporting.isEmpty else { return Self.anyRenewal }
        guard isManaged else { return Self.manualRenewal }
        return
            "Members renew their own certificates, unless another finding says why they cannot. For an "
            + "application, run \"martlet ca renew DIR\" with its folder; one that is locked out or has expired "
            + "needs \"martlet ca issue NAME --out DIR\" on a member."
    }

    private var expiringClients: Finding? {
        let all = reporting.flatMap { name, report in
            report.expiringClients.map { (member: name, now: report.time / 1000, client: $0) }
        }
        var names = Set<String>()
        let due = (all.filter(\.client.isRefused) + all).filter {
            names.insert($0.client.name).inserted
        }
        guard !due.isEmpty else { return nil }
        let evidence = due.map { member, now, client in
            let name = client.name.isEmpty ? "A client without a name" : "The client \(client.name)"
            let date = Units.time(seconds: client.notAfter)
            return client.isRefused
                ? "\(name) is refused by \(member): its certificate expired on \(date)."
                : "\(name) connects to \(member) with a certificate that "
                    + "\(client.notAfter > now ? "expires" : "expired") on \(date)."
        }
        let remedy =
            isManaged
            ? "Run \"martlet ca renew DIR\" with the client's folder, from a daily timer. An expired one needs "
                + "\"martlet ca withdraw NAME\" and \"martlet ca issue NAME --out DIR\"."
            : "Run \"martlet cert renew NAME --dir DIR\" on the output of \"martlet init\", or use your own CA, and "
                + "give the client its files."
        return Finding(
            .clientCertificate, impact: .risk,
            summary: due[0].client.isRefused
                ? "Clients are refused, because their certificates have expired."
                : "The certificates of clients expire soon.", evidence: evidence,
            fix: remedy + " Then restart the client, if it does not reconnect with the new one.")
    }

    /// For a cluster whose kind of CA is unknown.
    private static let anyRenewal =
        "With a managed CA, run \"martlet ca renew DIR\" with the client's folder; an expired certificate needs "
        + "\"martlet ca withdraw NAME\" and \"martlet ca issue NAME --out DIR\" on a member. With the output of "
        + "\"martlet init\", run \"martlet cert renew --dir DIR\"."

    private static let sourceRenewal =
        "Get new files from the source's CA, and give them to the standby: see \"Change the source or its login\" in "
        + "Standby.md."

    private static let manualRenewal =
        "Run \"martlet cert renew --dir DIR\" on the output of \"martlet init\", or issue certificates with your own "
        + "CA. Copy them over the old files: no restart is needed."

    private func address(of name: String, _ report: MemberReport) -> Finding? {
        let evidence = report.certificates.compactMap(\.hostMismatchText)
        guard !evidence.isEmpty else { return nil }
        return Finding(
            .certificateAddress, impact: .degradation,
            summary: "A certificate of \(name) is not valid for its address.",
            evidence: evidence,
            fix: "Check that \(name) has its own files, and advertises its own address. "
                + renewal)
    }

    private func file(of name: String, _ report: MemberReport) -> Finding? {
        guard !report.fileError.isEmpty else { return nil }
        return Finding(
            .certificateFile, impact: .degradation,
            summary:
                "\(name) cannot load its certificate files. It uses the previous ones, but would fail to restart.",
            evidence: [report.fileError],
            fix:
                "Repair the file or its permissions on \(name), and verify that with \"martlet check\"."
        )
    }

    /// Judged by a member's clock if possible, because members decide whether to accept the certificate.
    private var ownExpiry: Finding? {
        let now = newest.map { $0.time / 1000 } ?? ownTime
        let evidence = ownCertificates.compactMap { $0.expiryText(now: now) }
        guard !evidence.isEmpty, !strayFailures.contains(where: { $0.fault == .clock })
        else { return nil }
        return Finding(
            .certificateExpiry, impact: .risk,
            summary: "The certificate of this command "
                + (ownCertificates.allSatisfy { $0.isValid(at: now) }
                    ? "expires soon." : "is not valid now."),
            evidence: evidence, fix: renewal)
    }

    private var expiry: Finding? {
        let due = reporting.flatMap { name, report in
            // Report each file once, even if it has several uses.
            report.certificates.enumerated().filter { index, certificate in
                !report.certificates[..<index].contains { $0.file == certificate.file }
            }.compactMap { _, certificate in
                certificate.expiryText(now: report.time / 1000).map {
                    (
                        text: "\(name): \($0)",
                        isValid: certificate.isValid(at: report.time / 1000),
                        isOfSource: certificate.use.hasPrefix("source-")
                    )
                }
            }
        }
        guard !due.isEmpty else { return nil }
        let isValid = due.allSatisfy(\.isValid)
        return Finding(
            .certificateExpiry, impact: isValid ? .risk : .critical,
            summary: isValid
                ? "Certificates expire soon."
                : "Certificates have expired or are not valid yet, so new connections fail.",
            evidence: due.map(\.text),
            fix: due.allSatisfy(\.isOfSource) ? Self.sourceRenewal : renewal)
    }
}

extension CertificateReport {
    /// How long before expiry to warn; the same as in the alert MartletCertificateExpiring.
    package static let noticeSeconds = 14 * 86_400.0

    /// - Parameter now: in seconds since 1970.
    package func isValid(at now: Int64) -> Bool { notBefore <= now && now < notAfter }

    /// Describes a certificate that is not yet valid, has expired or expires soon; otherwise nil.
    package func expiryText(now: Int64) -> String? {
        let left = Double(notAfter) - Double(now)
        let subject = "the \(use) certificate \(file)"
        if now < notBefore {
            return
                "\(subject) is not valid before \(Units.time(seconds: notBefore)); check the clock"
        }
        guard left < Self.noticeSeconds else { return nil }
        let date = Units.time(seconds: notAfter)
        return left > 0
            ? "\(subject) expires in \(Units.duration(seconds: left)), on \(date)"
            : "\(subject) expired on \(date)"
    }

    /// Explains which advertised URLs the certificate does not cover; nil if it covers all of them.
    package var hostMismatchText: String? {
        guard !mismatchedURLs.isEmpty else { return nil }
        let names = hosts.isEmpty ? "no host" : hosts.joined(separator: ", ")
        return
            "the \(use) certificate \(file) is for \(names), not for \(mismatchedURLs.joined(separator: ", "))"
    }
}
