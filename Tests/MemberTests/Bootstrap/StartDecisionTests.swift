// StartDecisionTests.swift: the decision of a start for every input, against its rule and the table in
// Startup.md.
// Belongs here: the pure function. Never here: how files become its inputs (Conformance/test_start_refusals.py).

import Foundation
import Testing

@testable import Member

@Suite struct StartDecisionTests {
    private static let all: [StartFacts] = StoreFinding.allCases.flatMap { store in
        EtcdFinding.allCases.flatMap { etcd in
            PeerFinding.allCases.flatMap { peers in
                MemberSource.allCases.flatMap { source in
                    [false, true].map {
                        StartFacts(
                            store: store, etcd: etcd, joins: $0, source: source, peers: peers)
                    }
                }
            }
        }
    }

    @Test("start: nothing empty or older is served while anything shows newer data")
    func rule() {
        for facts in Self.all {
            let isEtcdEmpty = [.none, .unused].contains(facts.etcd)
            switch StartDecision(facts) {
            case .bootstrap:
                #expect(facts.store == .none && isEtcdEmpty && !facts.joins, "\(facts)")
                #expect([.noData, .unstarted, .unconfirmed].contains(facts.peers), "\(facts)")
            case .restart:
                #expect(facts.store == .member, "\(facts)")
                #expect(isEtcdEmpty || [.migrated, .strayWAL].contains(facts.etcd), "\(facts)")
            case .migrate:
                #expect([.none, .refused, .migrating].contains(facts.store), "\(facts)")
                let resumesDqlite = facts.store == .migrating && facts.source == .k8sDqlite
                #expect([.complete, .migrated].contains(facts.etcd) || resumesDqlite, "\(facts)")
            case .join: #expect(facts.joins && facts.peers == .unstarted, "\(facts)")
            case .rejoin: #expect(facts.joins && facts.peers == .started, "\(facts)")
            case .askPeers, .refuse: break
            }
        }
    }

    @Test("start: the documented table gives the same decision for every input, and needs each row")
    func table() throws {
        let page = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../../../Documentation/internals/Startup.md")
        let text = try String(contentsOf: page, encoding: .utf8)
        let rows = text.split(separator: "\n").drop { !$0.hasPrefix("| store | etcd |") }
            .dropFirst(2).prefix { $0.hasPrefix("|") }
            .map { line in
                line.split(separator: "|").map { cell in
                    cell.split { !$0.isLetter && !$0.isNumber }.map(String.init)
                }
            }
        var used: Set<Int> = []
        for facts in Self.all {
            let values = [
                "\(facts.store)", "\(facts.etcd)", facts.joins ? "existing" : "new",
                "\(facts.source)", "\(facts.peers)",
            ]
            let index = try #require(
                rows.firstIndex { zip($0, values).allSatisfy { $0.isEmpty || $0.contains($1) } })
            used.insert(index)
            let decided = String("\(StartDecision(facts))".prefix { $0 != "(" })
            #expect(rows[index].last == [decided], "\(facts)")
        }
        #expect(used.count == rows.count)
    }
}
