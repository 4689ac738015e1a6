// StandbySimulation+Access.swift: a source with TLS that has outages, and then begins to require client certificates.
// Belongs here: what a client without a certificate gets from the standby. Never here: real handshakes
// (test_standby_access.py).

import Calls

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

extension StandbySimulation {
    struct SourceTLS {
        /// Whether the standby presents a certificate.
        let hasCertificate: Bool
        var requiresCertificate = false
        /// How many of the standby's trials without a certificate fail for another reason.
        var lostTrialsPercent = 30

        var refusesStandby: Bool { requiresCertificate && !hasCertificate }
    }

    func runAccess(hasCertificate: Bool) throws {
        sourceTLS = SourceTLS(hasCertificate: hasCertificate)
        try awaitPhase(.following)
        isLinkUp = false
        try run(milliseconds: 3000)
        try require(
            try !standby.record().sourceNeedsCertificate, "an outage has closed the standby")
        try run(until: "read during an outage") { try anonymousRevision() != nil }

        // The source restarts with its new flags, so the standby has to connect again.
        let lastPublic = source.newest.status.published.revision
        sourceTLS?.requiresCertificate = true
        sourceTLS?.lostTrialsPercent = 100
        isLinkUp = true
        let end = now.advanced(milliseconds: 6000)
        try run(until: "closing") {
            if now >= end { sourceTLS?.lostTrialsPercent = 30 }
            try require(
                try anonymousRevision() ?? 0 <= lastPublic,
                "a client without a certificate has read what the source refuses it")
            return try standby.record().sourceNeedsCertificate
        }

        isLinkUp = false
        for member in 0..<3 { try standby.kill(member) }
        try run(milliseconds: 3000)
        try require(try anonymousRevision() == nil, "an outage or a restart has opened the standby")
    }

    /// The revision that a random member shows to a client without a certificate; nil if it shows none.
    private func anonymousRevision() throws -> Int64? {
        let request = RangeRequest.with {
            $0.key = "k1"
            $0.serializable = true
        }
        return try standby.call(.range, request, on: random(3)).messages.first.map {
            try ReceivedHeaderResponse(decoding: $0).header.revision
        }
    }
}
