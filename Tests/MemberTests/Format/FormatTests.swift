// FormatTests.swift: when the cluster's format may change, and how older releases handle it.
// Belongs here: the decision, the request on one member, marks on entries and messages. Never here: converting values
// (StorageTests), several releases in one cluster (the scenario `rolling`, test_format_upgrade.py).

import Raft
import SimulationDisk
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Storage

@Suite struct FormatTests {
    private static let text = Bytes(String(repeating: "a value that compresses well; ", count: 200))

    private func started(_ adjust: (inout ReplicaSettings) -> Void = { _ in }) throws -> ReplicaRig
    {
        try ReplicaRig.started {
            $0.executor.acceptedFormat = .newest
            adjust(&$0)
        }
    }

    private func ask(_ rig: ReplicaRig, for version: UInt64) throws -> FormatResponse {
        let outcome = rig.ask(.control(.format(.with { $0.version = version })))
        guard case .response(let bytes)? = outcome else {
            throw StorageError.busy(what: "\(outcome as Any)")
        }
        return try FormatResponse(decoding: bytes)
    }

    private func count(_ rows: String, in rig: ReplicaRig) throws -> Int64? {
        try LoopStore(pages: rig.store.pages) { _ in }.read { (reader, _) throws(StorageError) in
            try reader.connection.integer("SELECT count(*) FROM \(rows)")
        }
    }

    private func idle(_ rig: ReplicaRig) {
        for _ in 0..<20 { rig.settle(after: 250) }
    }

    @Test("every member must be heard and accept the format, learners too")
    func support() {
        let members = (1...4).map {
            MemberRow(
                id: $0, name: "n\($0)", peerURLs: [], clientURLs: [],
                role: $0 == 4 ? .learner : .voter)
        }
        func support(own: StoreFormat, _ others: [StoreFormat?]) -> FormatSupport {
            let peers = zip(members.dropFirst(), others).map {
                ClusterView.Peer(id: $0.member, contact: .steady, match: 0, format: $1)
            }
            return FormatSupport(
                for: .newest, members: members, view: ClusterView(peers: peers), own: (1, own))
        }
        #expect(support(own: .newest, [.newest, .newest, .newest]).isUnanimous)
        #expect(support(own: .plain, [.newest, .newest, .newest]).refusing.map(\.id) == [1])
        let mixed = support(own: .newest, [.newest, nil, .plain])
        #expect(mixed.refusing.map(\.id) == [4] && mixed.unreachable.map(\.id) == [3])
        #expect(support(own: .newest, [.newest, .newest]).unreachable.map(\.id) == [4])
    }

    @Test(
        "a new cluster takes the newest format, and an existing one keeps its own until it is raised"
    )
    func newAndExisting() throws {
        #expect(try started().status.published.format == .newest)
        let old = try ReplicaRig.started()
        _ = old.ask(.put(PutRequest(key: "k", value: Self.text)))
        #expect(try ask(old, for: 2).refusing == ["m"] && old.status.published.format == .plain)
        let upgraded = try ReplicaRig(disk: old.disk.afterCrash(.nothing)) {
            $0.executor.acceptedFormat = .newest
        }
        upgraded.start()
        idle(upgraded)
        #expect(try ask(upgraded, for: 0).current == 1)
        #expect(try ask(upgraded, for: 3).current == 1)
        #expect(try ask(upgraded, for: 2).current == 2)
        idle(upgraded)
        #expect(try count("value_base", in: upgraded) == 1)
    }

    @Test("a format downgrade pauses before the quota is reached, and can be canceled")
    func loweringPauses() throws {
        let rig = try started {
            $0.executor.quotaBytes = 400_000
            $0.compactionBatchLimit = 1
        }
        for number in 0..<100 {
            _ = rig.ask(.put(PutRequest(key: Bytes("k\(number)"), value: Self.text)))
        }
        let content = try rig.content()
        #expect(content.keys.count == 100)
        #expect(try ask(rig, for: 1).target == 1)
        for _ in 0..<5 { idle(rig) }
        let paused = try ask(rig, for: 0)
        #expect(
            paused.current == 2 && paused.lacksSpace && rig.status.published.bytesInUse < 400_000)
        #expect(try ask(rig, for: 2).target == 2)
        for _ in 0..<5 { idle(rig) }
        #expect(try count("log WHERE typeof(val) = 'blob'", in: rig) == 0)
        #expect(try rig.content() == content)
    }

    @Test(
        "entries of format 2 are stored with a kind that 0.5.0 and earlier refuse; a later format is refused here"
    )
    func storedEntries() throws {
        func entry(_ format: StoreFormat) -> Entry {
            let header = EntryHeader(
                pageCount: 1, changedPages: 0, databaseHash: 0, header: StateHeader(format: format))
            return Entry(
                id: EntryID(term: Term(1), index: LogIndex(1)), kind: .normal,
                payload: EntryBuffer().payload(header, count: 0))
        }
        #expect(LogEntry(entry(.plain)).kind == Entry.Kind.normal.rawValue)
        let stored = LogEntry(entry(.encodedValues))
        #expect(Entry.Kind(rawValue: stored.kind) == nil)
        #expect(try Entry(stored) == entry(.encodedValues))
        #expect(throws: StorageError.self) { try Entry(LogEntry(entry(StoreFormat(version: 3)))) }
    }

    @Test("an older release decodes a forwarded request as a revocation of lease 0")
    func forwarded() throws {
        let request = ForwardedRequest(
            sequence: 1, body: .control(.format(.with { $0.version = 2 })), byteCount: 4,
            encoded: [8, 5, 16, 2], principal: .anonymous, isLightlyLoaded: false)
        var fields = try ForwardedRequestFields(
            decoding: try #require(ForwardedRequestFields(request)).encoded())
        guard case .control(.format(let asked)) = try fields.body() else {
            throw WireError.tooManyItems
        }
        #expect(asked.version == 2)
        fields.extendedKind = nil
        guard case .leaseRevoke(let revoked) = try fields.body() else {
            throw WireError.tooManyItems
        }
        #expect(revoked.id == 0)
    }

    @Test(
        "a split batch counts with its last entry: after a crash all of its keys are there, or none"
    )
    func splitBatch() throws {
        let rig = try started { $0.partBytesMax = 2000 }
        let puts = TxnRequest(
            success: (0..<2000).map { .put(PutRequest(key: Bytes("k\($0)"), value: "v")) })
        let before = rig.store.log.lastIndex
        _ = rig.ask(.txn(puts))
        let last = rig.store.log.lastIndex
        #expect(last > before + 10)
        for end in [before + 1, last - 1, last] {
            let disk = rig.disk.afterCrash(.nothing)
            if end < last {
                let (log, found) = try LogStore.open(
                    disk: disk, directory: "data/log",
                    options: LogOptions(salt: 0, segmentBytes: 256 << 10))
                _ = try log.truncate(after: end, term: found.hardState.term)
                // The parts that are left are known to be committed.
                _ = try log.append(
                    [],
                    hardState: LogHardState(
                        term: found.hardState.term, vote: found.hardState.vote, commit: end))
                _ = try log.flush()
            }
            var again = disk
            // The second start replays the abandoned parts and what followed them.
            for _ in 0..<2 {
                let restarted = try ReplicaRig(disk: again.afterCrash(.nothing))
                restarted.start()
                restarted.settle()
                _ = restarted.ask(.put(PutRequest(key: "later", value: "v")))
                #expect(try restarted.content().keys.count == (end == last ? 2001 : 1))
                #expect(try restarted.integrity() == "ok")
                again = restarted.disk
            }
        }
    }

    @Test("a deletion beyond the limit is refused by counting, before anything is written")
    func deletionLimit() throws {
        let rig = try started { $0.executor.changesPerRequestMax = 10_500 }
        for prefix in ["a", "b"] {
            _ = rig.ask(
                .txn(
                    TxnRequest(
                        success: (0..<10_400).map {
                            .put(PutRequest(key: Bytes("\(prefix)\($0)"), value: "v"))
                        })))
        }
        #expect(
            rig.ask(.deleteRange(DeleteRangeRequest(key: "a", rangeEnd: "c")))
                == .failure(EtcdError.requestTooLarge.status))
        #expect(rig.status.published.revision == 3)
        _ = rig.ask(.deleteRange(DeleteRangeRequest(key: "a", rangeEnd: "b")))
        #expect(try rig.content().keys.count == 10_400)
    }
}
