// SnapshotReplay.swift: takes a large backlog from the history in a snapshot of the source.
// Belongs here: turning its rows into events. Never here: when a watch would cost too much (EventStream.swift).

internal import Etcd
internal import Formatting
internal import Member
internal import Offline
internal import Storage

extension StandbyStore {
    /// Applies the snapshot's revisions after the standby's, which leaves no gap in the history.
    func replay(_ snapshot: SourceSnapshot) throws(StandbyFailure) {
        guard snapshot.compacted <= revision else { throw .overtaken }
        let known = Dictionary(uniqueKeysWithValues: try leases().map { ($0.id, $0.timeToLive) })
        try apply(leases: try spooling(snapshot.leases).filter { known[$0.id] != $0.timeToLive })
        let start = revision
        let bytesMax = options.budget.sourceMessageBytes
        var buffer = RevisionBuffer(after: start)
        try forEachChange(in: snapshot) { (change) throws(StandbyFailure) in
            let main = change.record.revision.main
            guard main > start else { return }
            var isWhole = main > buffer.lastRevision
            #if SIMULATION
                if StandbyBug.partOfRevisionApplied.isPlanted { isWhole = true }
            #endif
            if isWhole, buffer.byteCount >= commandBytes {
                try apply(buffer.take(bytes: .max), timedFrom: .max)
            }
            guard
                try buffer.add(
                    WireKeyValue(key: change.key, record: change.record, value: change.value),
                    at: main)
            else {
                throw .diverged("the source's history lacks revision \(buffer.lastRevision + 1)")
            }
            guard buffer.byteCount <= bytesMax + commandBytes else {
                throw .blocked(
                    "revision \(main) exceeds \(Units.size(bytesMax)): raise the standby's memory limit"
                )
            }
        }
        // As after a catch-up by a watch, the last of several revisions gets the time of its arrival.
        let last = buffer.lastRevision
        if !buffer.isEmpty {
            try apply(buffer.take(bytes: .max), timedFrom: last > start + 1 ? last : .max)
        }
        needsSnapshot = false
    }

    /// Passes each change of a snapshot to `body`, in order, and keeps reading the watch meanwhile.
    func forEachChange(
        in snapshot: SourceSnapshot, _ body: (SourceChange) throws(StandbyFailure) -> Void
    ) throws(StandbyFailure) {
        snapshot.rewind()
        var count = 0
        var bytes = 0
        while let change = try spooling(snapshot.nextChange) {
            try body(change)
            count = count + 1
            bytes = bytes + change.byteCount
            guard count >= 1000 || bytes >= 1 << 20 else { continue }
            try pause(milliseconds: 0)
            count = 0
            bytes = 0
        }
    }
}
