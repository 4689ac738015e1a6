// SnapshotFetchTests.swift: whether a member with a failing disk accepts a snapshot of its own or another history.
// Belongs here: unreadable and corrupt pages. Never here: reverted disks in a whole cluster (PeerAccidentTests.swift).
// Source: Replication.md, "Conflicting histories".

import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct SnapshotFetchTests {
    private enum Verdict { case accepted, refused, failed, postponed }

    /// The disk of the member that fetches.
    private let disk: SimulatedDisk
    /// Continues the history of that member.
    private let successor: ReplicaRig
    /// Has another lease, in a page that its later write does not change.
    private let stranger: ReplicaRig

    init() throws {
        let rigs = try [1, 2].map { (lease: Int64) in
            let rig = try ReplicaRig.started {
                $0.readClocks = { ClockReading(wall: 1_800_000_000_000, monotonic: 0) }
            }
            _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 600, id: lease)))
            _ = rig.ask(.put("key", "value"))
            while try !rig.checkpointStep(pages: 100) { rig.settle() }
            return rig
        }
        successor = rigs[0]
        stranger = rigs[1]
        disk = rigs[0].disk.copy(.everything)
        for rig in rigs { _ = rig.ask(.put("key", "later")) }
    }

    private func fetch(
        from sender: ReplicaRig, losing table: String, isReadable: Bool,
        errors: ReadErrors = .absent
    ) throws -> Verdict {
        let page = try successor.read { (reader, _) throws(StorageError) in
            try reader.connection.integer(
                "SELECT rootpage FROM sqlite_master WHERE name = '\(table)'")
        }
        let disk = disk.copy(.everything)
        let offset = Int(try #require(page) - 1) * 4096
        if isReadable {
            disk.flipBit("data/db", offset: offset + 9)
        } else {
            disk.spoil("data/db", offset..<offset + 4096)
        }
        let member = try ReplicaRig(disk: disk)
        member.status.corruption.readErrors = errors
        let fetch = SnapshotFetch(
            corruption: .everything, of: member.store.pages, log: member.store.log, disk: disk,
            directory: ReplicaRig.directory, status: member.status.corruption
        ) { _ in }
        do {
            guard case .request(let request) = try fetch.begin() else { return .postponed }
            let responder = try SnapshotResponder(to: request, from: sender.store.pages)
            while true {
                let chunk = try #require(try responder.next(bytesMax: 1 << 20))
                switch try fetch.take(chunk) {
                case .complete: return .accepted
                case .postponed: return .postponed
                default: continue
                }
            }
        } catch StorageError.logDivergence {
            return .refused
        } catch StorageError.unreadablePage {
            return .failed
        }
    }

    @Test("a snapshot that ends before the member's committed entries is no repair")
    func olderSnapshot() throws {
        #expect(try fetch(from: .started(), losing: "lease", isReadable: false) == .postponed)
    }

    @Test("a read error does not skip the comparison", arguments: ["meta", "log", "revision_time"])
    func shortReadError(table: String) throws {
        #expect(try fetch(from: stranger, losing: table, isReadable: false) == .failed)
    }

    @Test("no snapshot is fetched while any page may become readable again")
    func recentReadError() throws {
        let verdict = try fetch(
            from: successor, losing: "lease", isReadable: false, errors: .recent)
        #expect(verdict == .postponed)
    }

    @Test(
        "a lost page is replaced, but not from another history",
        arguments: ["meta", "log", "revision_time"], [true, false])
    func lostPage(table: String, isReadable: Bool) throws {
        let verdicts = try [successor, stranger].map {
            try fetch(
                from: $0, losing: table, isReadable: isReadable,
                errors: isReadable ? .absent : .permanent)
        }
        #expect(verdicts == [.accepted, .refused])
    }
}
