// PublishedStatus.swift: describes the published state without a read transaction.
// Belongs here: copies from its header. Never here: values that must be mutually consistent.

internal import Etcd
package import Raft
package import Storage
internal import Synchronization

/// The state that readers see; written by `Publisher`.
package final class PublishedStatus: Sendable {
    private let atomicApplied = Atomic<UInt64>(0)
    private let atomicAppliedTerm = Atomic<UInt64>(0)
    private let atomicAlarms = Atomic<UInt8>(0)
    private let atomicAccess = Atomic<UInt8>(0)
    private let atomicAuthMark = Atomic<UInt64>(0)
    private let atomicPages = Atomic<UInt64>(0)
    private let atomicHash = Atomic<UInt64>(0)
    private let atomicRevision = Atomic<Int64>(1)
    private let atomicCompacted = Atomic<Int64>(-1)
    private let atomicFormat = Atomic<UInt8>(1)

    /// The last index whose pages are published.
    package private(set) var applied: LogIndex {
        get { LogIndex(atomicApplied.load(ordering: .acquiring)) }
        set { atomicApplied.store(newValue.rawValue, ordering: .releasing) }
    }

    /// The term of the last applied entry; once it is the leader's own term, all earlier commits are applied.
    package var appliedTerm: Term { Term(atomicAppliedTerm.load(ordering: .acquiring)) }

    /// The format of the published state.
    package var format: StoreFormat { StoreFormat(version: atomicFormat.load(ordering: .relaxed)) }

    /// Which kinds of alarm are raised, one bit each; the replica also sets it when it opens the tip.
    package internal(set) var alarmKinds: UInt8 {
        get { atomicAlarms.load(ordering: .relaxed) }
        set { atomicAlarms.store(newValue, ordering: .relaxed) }
    }

    package var isCorrupt: Bool { alarmKinds & 1 << UInt8(AlarmType.corrupt.rawValue) != 0 }
    package var isOutOfSpace: Bool { alarmKinds & 1 << UInt8(AlarmType.noSpace.rawValue) != 0 }

    /// What the published state may serve.
    package var access: StoreAccess {
        StoreAccess(rawValue: atomicAccess.load(ordering: .acquiring)) ?? .incomplete
    }

    /// Identifies the version of the published auth tables; when it changes, readers must reload them.
    package var authMark: AuthMark { AuthMark(rawValue: atomicAuthMark.load(ordering: .acquiring)) }

    /// The size of the database.
    package var totalBytes: Int64 {
        Int64(atomicPages.load(ordering: .relaxed) >> 32) * Self.pageBytes
    }

    /// The bytes of the database that hold data, which count against the quota (Rules.md S4).
    package var bytesInUse: Int64 {
        Int64(atomicPages.load(ordering: .relaxed) & 0xffff_ffff) * Self.pageBytes
    }

    private static let pageBytes = Int64(PageLimits.pageBytes)

    /// The hash of all pages; a read that begins afterward sees this state or a newer one.
    package var databaseHash: UInt64 { atomicHash.load(ordering: .acquiring) }

    /// The published revision; a read that begins afterward sees at least this revision.
    package var revision: Int64 { atomicRevision.load(ordering: .acquiring) }
    /// The compacted revision, for metrics.
    package var compactedRevision: Int64 { atomicCompacted.load(ordering: .relaxed) }

    /// Updates the values that describe the published state.
    func publish(_ state: StoreState, freePages: UInt32) {
        let inUse = state.pageCount - min(freePages, state.pageCount)
        atomicPages.store(UInt64(state.pageCount) << 32 | UInt64(inUse), ordering: .relaxed)
        atomicAccess.store(StoreAccess(header: state.header).rawValue, ordering: .releasing)
        atomicHash.store(state.databaseHash, ordering: .releasing)
        atomicRevision.store(max(1, state.header.revision), ordering: .releasing)
        atomicCompacted.store(
            state.header.revision == 0 ? -1 : state.header.compactedRevision, ordering: .relaxed)
        alarmKinds = UInt8(truncatingIfNeeded: state.header.spare)
        atomicAuthMark.store(AuthMark(header: state.header).rawValue, ordering: .releasing)
        atomicFormat.store(state.header.format.version, ordering: .relaxed)
        atomicAppliedTerm.store(state.term, ordering: .releasing)
        applied = state.logIndex
    }
}
