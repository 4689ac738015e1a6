// StopVerdictTests.swift: whether the first of five members may be stopped, given made-up reports.
// Belongs here: states that real processes rarely hold still in. Never here: the checks (test_can_stop.py).

import Calls
import Etcd
import Testing

@testable import Diagnostics

@Suite struct StopVerdictTests {
    private func outcome(
        down: [UInt64] = [], learners: [UInt64] = [],
        _ change: (inout MemberReport) -> Void = { _ in }
    ) -> StopVerdict.Outcome {
        let members = (1...5).map { (id: UInt64) in
            WireMember.with {
                $0.id = id
                $0.name = "n\(id)"
                $0.isLearner = learners.contains(id)
            }
        }
        let reports = members.filter { !down.contains($0.id) }.map { member in
            var report = MemberReport(id: member.id, clusterID: 7)
            let peers = members.map(\.id).filter { $0 != member.id }
            report.members = members
            report.term = 2
            report.leader = 1
            report.applied = 100
            report.links = peers.map { LinkReport(member: $0, isConnected: !down.contains($0)) }
            report.restart = .with { check in
                check.number = 1
                check.connections = peers.map { peer in .with { $0.member = peer } }
            }
            change(&report)
            return report
        }
        let survey = Survey(reports: reports)
        return StopVerdict(stopping: survey.members[0], in: survey, committed: 100).outcome
    }

    @Test func onlyWorkingVotersCountTowardTheQuorum() {
        #expect(outcome(down: [5]) == .yes)
        #expect(outcome(down: [4, 5]) == .no)
        #expect(outcome(down: [3], learners: [4, 5]) == .no)
        #expect(outcome(down: [3], learners: [1, 5]) == .yes)
        #expect(outcome(down: [5]) { if $0.id == 4 { $0.applied = 99 } } == .no)
        #expect(outcome(down: [5]) { $0.set(.diskFull, if: $0.id == 4) } == .no)
    }

    @Test func noMemberMayStopDuringASwap() {
        func swap(_ report: inout MemberReport) {
            report.voters = ["1", "2", "3"]
            report.outgoingVoters = ["2", "3", "4"]
            report.lastIndex = 100
        }
        #expect(outcome(swap) == .no)
    }

    @Test func theRemainingVotersMustReachEachOther() {
        func cutThirdFromFourth(_ report: inout MemberReport) {
            if report.id == 4 { report.links[2].isConnected = false }
        }
        #expect(outcome(cutThirdFromFourth) == .yes)
        #expect(outcome(down: [5], cutThirdFromFourth) == .no)
    }

    @Test func missingEvidenceIsNeverAYes() {
        #expect(outcome { if $0.id == 2 { $0.restart = nil } } == .unknown)
        #expect(outcome(down: [4, 5]) { $0.restart = nil } == .no)
        #expect(outcome { if $0.id == 2 { $0.restart = .empty } } == .no)
        #expect(outcome { if $0.id == 2 { $0.restart?.connections = [] } } == .no)
    }

    @Test func aPeerNeedsOnlyItsRunningProcessToReconnect() {
        #expect(
            outcome {
                if $0.id == 2 {
                    $0.restart?.connections[0].failure = ConnectionFailure(.other, description: "x")
                }
            } == .yes)
        #expect(
            outcome {
                if $0.id == 2 {
                    $0.restart?.connections[0].redialFailure = ConnectionFailure(
                        .other, description: "x")
                }
            } == .no)
        #expect(
            outcome {
                if $0.id == 1 {
                    $0.restart?.connections[0].failure = ConnectionFailure(.other, description: "x")
                }
            } == .no)
    }
}
