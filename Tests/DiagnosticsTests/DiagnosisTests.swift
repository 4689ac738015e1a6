// DiagnosisTests.swift: verdicts on reports that real processes take long to produce.
// Belongs here: made-up reports. Never here: findings that Tests/Conformance/test_status*.py provoke.

import Calls
import Etcd
import Testing

@testable import Diagnostics
@testable import Member

@Suite struct DiagnosisTests {
    /// Three members that follow the first.
    private func reports(_ change: (inout MemberReport) -> Void) -> [MemberReport] {
        let members = (1...3).map { (id: UInt64) in
            WireMember.with {
                $0.id = id
                $0.name = "n\(id)"
                $0.clientURLs = ["http://n:1"]
            }
        }
        return members.map { member in
            var report = MemberReport(id: member.id, clusterID: 7)
            report.members = members
            report.term = 2
            report.leader = 1
            report.restart = .empty
            change(&report)
            return report
        }
    }

    @Test func aHungMemberDoesNotCountTowardTheQuorum() {
        let diagnosis = Diagnosis(
            Survey(reports: reports { $0.set(.hung, if: $0.id == 3) }), ignoring: [.noBackups])
        #expect(diagnosis.findings.map(\.kind) == [.hung])
        #expect(diagnosis.verdict == "degraded, tolerates no failure")
    }

    @Test func membersThatDisagreeAboutTheSourcesCertificatesAreNamed() {
        let all = reports { report in
            var standby = StandbyReport.empty
            standby.record.phase = .following
            standby.record.sourceNeedsCertificate = true
            standby.record.sourceClients = .byFlags
            standby.relay = .with { $0.sourceTrust = report.id == 2 ? .all : .filtered }
            report.standby = standby
        }
        #expect(
            Survey(reports: all).sourceClients?.evidence == [
                "n2 accepts every certificate from the source's CA."
            ])
        #expect(Survey(reports: [all[0], all[2]]).sourceClients == nil)
    }

    /// The first finding if n3 and the learner n4 are down, and n1 has the newest configuration.
    private func lostQuorum(voters: [String], outgoing: [String] = []) -> Finding? {
        let all = reports {
            $0.members.append(
                .with {
                    $0.id = 4
                    $0.name = "n4"
                    $0.isLearner = true
                })
            $0.leader = 0
            $0.voters = ["1", "2", "3"]
            if $0.id == 1 {
                $0.voters = voters
                $0.outgoingVoters = outgoing
                $0.lastIndex = 1
            }
        }
        return Survey(reports: Array(all.prefix(2))).availabilityFindings.first
    }

    @Test func anUncommittedPromotionCountsTowardTheQuorum() {
        let finding = lostQuorum(voters: ["1", "2", "3", "4"])
        #expect(finding?.evidence.first == "2 of 4 voters can be found, and a quorum is 3.")
        #expect(finding?.fix.hasPrefix("Bring back n3 or n4") == true)
    }

    @Test func aJointChangeCountsByItsWeakerHalf() {
        let weak = ["1", "3", "4"]
        let strong = ["1", "2", "3"]
        for (voters, outgoing) in [(weak, strong), (strong, weak)] {
            let finding = lostQuorum(voters: voters, outgoing: outgoing)
            #expect(finding?.evidence.first == "1 of 3 voters can be found, and a quorum is 2.")
        }
    }

    @Test func aLeaderWhoseDiskHasStalledWithoutCommitsIsAnOutage() {
        let survey = Survey(reports: reports { $0.state = $0.id == 3 ? .noCommits : .diskStalled })
        #expect(Diagnosis(survey).verdict == "unavailable, no quorum")
    }

    @Test(arguments: [false, true])
    func promotionsAreAdvisedOnlyWhileAllVotersWork(isVoterHung: Bool) {
        var all = reports { report in
            report.members += [4, 5].map { (id: UInt64) in
                .with {
                    $0.id = id
                    $0.isLearner = true
                }
            }
        }
        all += [4, 5].map { (id: UInt64) in
            var learner = all[0]
            learner.id = id
            return learner
        }
        all[2].set(.hung, if: isVoterHung)
        let kinds = Diagnosis(Survey(reports: all)).findings.map(\.kind)
        #expect(kinds.contains(.learner) != isVoterHung)
    }

    @Test func namesAreNotInsertedIntoCommands() {
        let text = Survey(reports: reports { _ in }).addingMemberNames(
            "Stop 2, and run \"remove 2\".")
        #expect(text == "Stop 2 (n2), and run \"remove 2\".")
    }

    @Test func aVoterThatAwaitsASnapshotCannotCommit() {
        let all = reports { $0.set(.receivingSnapshot, if: $0.id == 3) }
        let copying = Diagnosis(Survey(reports: all), ignoring: [.noBackups])
        #expect(copying.findings.map(\.kind) == [.lagging])
        #expect(copying.verdict == "degraded, tolerates no failure")
        let stuck = Diagnosis(Survey(reports: [all[0], all[2]]))
        #expect(stuck.findings.first?.kind == .quorumLost)
        #expect(stuck.findings.first?.fix.contains("Wait for the snapshot") == true)
    }

    @Test func aDiskThatIsTooSmallForTheSnapshotIsNamed() {
        let all = reports { $0.set(.lacksSnapshotSpace, if: $0.id == 3) }
        let finding = Diagnosis(Survey(reports: all)).findings.first { $0.kind == .lagging }
        #expect(finding?.evidence.last == "Its disk has no space for the snapshot that it needs.")
        #expect(finding?.fix.hasPrefix("Free space on n3") == true)
    }

    @Test(arguments: [([], "LimitNOFILE="), (["connection-refused"], "the memory limit")])
    func refusedConnectionsNameTheirCause(shortages: [String], remedy: String) {
        let full = reports {
            $0.set(.atConnectionLimit)
            $0.memoryShortages = shortages
        }
        let finding = Diagnosis(Survey(reports: full)).findings.first {
            $0.kind == .connectionLimit
        }
        #expect(finding?.fix.contains(remedy) == true)
    }

    @Test(arguments: [
        (
            ExceededLimit(.changes, of: 3, memoryMebibytes: 64),
            "at the limit on changes per request, which follows from n3's memory limit of 64 MiB."
        ),
        (ExceededLimit(.processorTime, of: 1), "at the limit on CPU time per request, on n1."),
    ])
    func aRefusalNamesTheLimitAndItsMember(limit: ExceededLimit, reason: String) throws {
        let sent = reports { if $0.id == 2 { $0.add(.tooLarge, at: limit) } }
        let survey = Survey(reports: try sent.map { try MemberReport(decoding: $0.encoded()) })
        let finding = try #require(Diagnosis(survey).findings.first { $0.kind == .memoryShortage })
        let event = "n2 refused a request that changes or returns too much in the last minute, "
        #expect(finding.evidence == [event + reason])
        #expect(finding.fix.contains("raise the memory limit") == (limit.memoryMebibytes > 0))
    }

    /// The finding about member 3, which is down, when its peers report `link`.
    private func outage(_ change: (inout LinkReport) -> Void) throws -> Finding {
        var link = LinkReport(member: 3)
        change(&link)
        let running = try reports { $0.links = [link] }.prefix(2).map {
            try MemberReport(decoding: $0.encoded())
        }
        let findings = Diagnosis(Survey(reports: running)).findings
        return try #require(findings.first { $0.kind == .memberDown })
    }

    @Test func theTextOfAFailureDoesNotDecideItsKind() throws {
        let text = "cannot connect to https://certificate.keycloak.test:2380"
        let finding = try outage { $0.failure = ConnectionFailure(.refused, description: text) }
        #expect(finding.summary == "n3 is down or unreachable: connection refused.")
    }

    @Test func failuresFromAnOlderReleaseAreDecoded() {
        let url = "https://certificate.keycloak.test:2380"
        let cases: [(String, ConnectionFault)] = [
            ("cannot connect to \(url): Connection refused", .refused),
            (
                "cannot connect to \(url): connection timed out: is the host up and the port open?",
                .timedOut
            ),
            (
                "connection to \(url) failed: TLS handshake: certificate verify failed",
                .untrustedCertificate
            ),
            ("\(url) refused (wrongCluster): cluster ID mismatch", .rejected),
        ]
        for (text, fault) in cases {
            #expect(ConnectionFailure(reported: text, faultName: "")?.fault == fault)
        }
    }

    @Test func adviceNamesWhatRanTheMember() throws {
        func fix(_ supervisor: Supervisor?) throws -> String {
            try outage {
                $0.failure = ConnectionFailure(.refused, description: "refused")
                $0.supervisor = supervisor
            }.fix
        }
        let unit = try fix(Supervisor.with { $0.unit = "etcd.service" })
        #expect(unit.contains("systemctl restart --no-block etcd\""))
        #expect(unit.contains("journalctl -u etcd -e"))
        let pod = try fix(
            Supervisor.with {
                $0.pod = "store-2"
                $0.namespace = "db"
            })
        #expect(pod.contains("kubectl -n db logs store-2") && !pod.contains("systemctl"))
        let unknown = try fix(nil)
        #expect(!unknown.contains("systemctl"))
    }

    @Test func aRefusedBatchIsAnOutage() {
        let diagnosis = Diagnosis(
            Survey(reports: reports { $0.set(.refusesBatch, if: $0.id != 1) }),
            ignoring: [.noBackups])
        #expect(diagnosis.findings.map(\.kind) == [.memoryLimit])
        #expect((diagnosis.verdict, diagnosis.exitStatus) == ("unavailable, no quorum", 2))
    }

    @Test func aLeaderWithoutCommittedEntriesIsCritical() {
        var diverged = reports {
            $0.lastIndex = $0.id == 3 ? 29 : 10
            $0.committed = $0.lastIndex
            $0.applied = $0.lastIndex
        }
        let leader = diverged[0]
        for index in 1...2 { diverged[index].compare(withLater: [leader]) }
        #expect(!diverged[1].has(.aheadOfLeader))
        let diagnosis = Diagnosis(Survey(reports: diverged), ignoring: [.noBackups])
        #expect((diagnosis.findings.map(\.kind), diagnosis.exitStatus) == ([.corruption], 2))
    }

    @Test func entriesInFlightAreNoLag() {
        let busy = reports {
            $0.committed = 90_000
            $0.earlierCommitted = 50_000
            $0.applied = $0.id == 1 ? 90_000 : 50_000
        }
        #expect(Diagnosis(Survey(reports: busy), ignoring: [.noBackups]).findings.isEmpty)
    }
}
