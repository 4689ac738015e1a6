// ConnectionFailure+Reported.swift: decodes a failure from a member's report.
// Belongs here: the fault's name, and the fixed messages of releases that send none. Never here: advice.
// Source: `PeerError.description` of 04157a33. Each phrase has a space, so that no host name can match it.

internal import Calls

extension ConnectionFailure {
    /// Nil without a text; a fault that only a newer release knows becomes `other`.
    init?(reported text: String, faultName: String) {
        guard !text.isEmpty else { return nil }
        let fault =
            faultName.isEmpty
            ? Self.fault(ofOlderRelease: text) : ConnectionFault(rawValue: faultName)
        self.init(fault ?? .other, description: text)
    }

    private static let olderPhrases: [(phrase: String, fault: ConnectionFault)] = [
        (" (busy): ", .starting), (" (wrongMember): ", .wrongMember),
        (" (notAllowed): ", .rejectedCertificate),
        (" refused (", .rejected), (" is not used (", .rejected),
        (": Connection refused", .refused), (": No such file or directory", .refused),
        (" has no address: ", .unknownName), (": DNS does not respond ", .lookupTimedOut),
        ("cannot connect to ", .timedOut), (" was not finished ", .stalled),
        ("certificate verify failed", .untrustedCertificate), (" alert ", .rejectedCertificate),
        (" needs TLS: ", .scheme), ("wrong version number", .scheme), (" a peer URL?", .scheme),
        (" closed it during the handshake", .scheme),
    ]

    private static func fault(ofOlderRelease text: String) -> ConnectionFault? {
        olderPhrases.first { text.contains($0.phrase) }?.fault
    }
}
