// StandbyCommand.swift: the changes that a standby's leader makes on behalf of the source.
// Belongs here: the values. Never here: their effect (Executor+Following.swift), when they are sent (Standby).

package import Etcd
package import Raft
package import Storage

/// One change of the source; a deletion has version 0.
package struct SourceChange: Sendable {
    package let key: Bytes
    package let value: Bytes
    package let record: KeyRecord

    package init(_ kv: WireKeyValue, at revision: PackedRevision) {
        key = kv.key
        value = kv.value
        record = KeyRecord(
            revision: revision, createRevision: kv.createRevision, version: kv.version,
            lease: kv.lease)
    }

    package var byteCount: Int { key.count + value.count + MemoryLayout<Self>.size }
}

/// What the leader has found under the hold of a rollback: etcd has this cluster's whole state.
package struct RollbackDecision: Sendable {
    let task: StandbyTask
    let source: String
    let header: ResponseHeader
    let authRevision: UInt64
    let second: Int64

    package init(
        _ task: StandbyTask, source: String, header: ResponseHeader, authRevision: UInt64,
        second: Int64
    ) {
        self.task = task
        self.source = source
        self.header = header
        self.authRevision = authRevision
        self.second = second
    }
}

/// A request of the leader's `SourceFollower`.
package struct StandbyCommand: Sendable {
    package enum Change: Sendable {
        /// Starts to copy a snapshot whose history is compacted up to a revision.
        ///
        /// If that replaces data, the Unix time and the backup of that data are recorded.
        case beginCopy(compacted: Int64, second: Int64, backup: String)
        /// Removes some of the old keys; the response is empty once none is left.
        case erase
        case rows([SourceChange])
        case endCopy(revision: Int64, sourceClusterID: UInt64)
        /// Applies whole, consecutive revisions; those before `timedFrom` get no time, because they arrived late.
        case events([SourceChange], timedFrom: Int64)
        /// Stores some leases and removes others, unless they still have keys.
        case leases([LeaseRow], removed: [Int64])
        /// Replaces the users with those that the source had at a Unix time; nil if they were unchanged then.
        case users(EtcdAuth?, second: Int64)
        /// Records a source that continues the store, which makes a stopped or demoted cluster follow it.
        case follow(source: String, clusterID: UInt64, term: UInt64)
        /// Records that all keys equal the source's.
        case compared(second: Int64)
        case members([String])
        /// These record what the source has been proved to demand of its clients.
        case sourceNeedsCertificate(Bool)
        case sourceNeedsLogin(Bool)
        case sourceClients(StandbyRecord.SourceClients, authorities: [String])
        /// Records whether this leader reaches the source, and forgets any volunteer.
        case reachability(Bool)
        case largestWrite(bytes: Int64, puts: Int64)
        case passBarrier(UInt64)
        case stop(reason: String, sourceRevision: Int64)
        /// A successful `startRelay` turns relaying on, and a successful `cutOver` promotes.
        case finishTask(StandbyTask)
        case strayWrite(revision: Int64)
        case directWrites(DirectWrites)
        /// Holds new writes until the task has finished.
        case hold(task: UInt64)
        case sourceIndex(UInt64)
        case needsComparison
        case witness(SourceWitness)
        /// Records the progress or the failure of a rollback.
        case rollback(RollbackRecord)
        case switchBack(RollbackDecision)
    }

    let change: Change
    /// The Raft term and the `StandbyRecord.epoch` in which the change was decided; it is refused in any other.
    let term: Term
    let epoch: UInt64

    package init(_ change: Change, term: Term, epoch: UInt64) {
        self.change = change
        self.term = term
        self.epoch = epoch
    }
}
