// StandbyRecord+Stored.swift: a standby's record in the table `meta`, and its summary in the state header.
// Belongs here: reading and writing. Never here: which change is allowed (Executor+Standby.swift).

package import Calls
package import Etcd
package import Storage

/// What a state of the store may serve; two bits of `StateHeader.spare`, so that reads need no SQL to check it.
package enum StoreAccess: UInt8, Sendable {
    case readWrite, readOnly
    /// A standby is copying a snapshot, so its keys must be neither served nor backed up.
    case incomplete

    static let headerShift: Int64 = 54

    package init(header: StateHeader) {
        self = Self(rawValue: UInt8(header.spare >> Self.headerShift & 3)) ?? .incomplete
    }

    package var headerBits: Int64 { Int64(rawValue) << Self.headerShift }
}

extension StandbyRecord {
    /// Reads the record; an ordinary cluster has an empty one.
    package init(storedOn connection: Connection) throws(StorageError) {
        func read(_ name: MetaTable.Name) throws(StorageError) -> Self {
            guard let record = Self(valid: try MetaTable(connection: connection).bytes(name) ?? [])
            else {
                throw .incompatible(file: "db", found: "a standby record that cannot be decoded")
            }
            return record
        }
        self = try read(.standby)
        if phase != .none, demandFields == .empty { demandFields = try read(.sourceDemands) }
    }

    /// Stores the source's demands twice, because a leader of 0.12.0 rewrites the record without them.
    package func write(to meta: MetaTable) throws(StorageError) {
        try meta.set(.standby, to: encoded())
        let copy = demandFields.encoded()
        try copy.isEmpty ? meta.remove(.sourceDemands) : meta.set(.sourceDemands, to: copy)
    }

    /// The few fields that decide whom the cluster refuses; empty if its data is its own, as after a demotion.
    package var demands: Self { phase.isReadOnly && phase != .demoted ? demandFields : .empty }

    private var demandFields: Self {
        get { .with { $0.demandFields = self } }
        set {
            sourceNeedsCertificate = newValue.sourceNeedsCertificate
            sourceNeedsLogin = newValue.sourceNeedsLogin
            sourceClients = newValue.sourceClients
            sourceAuthorities = newValue.sourceAuthorities
        }
    }

    /// Throws if the database has only a part of a source's keys.
    package static func checkComplete(on connection: Connection) throws(StorageError) {
        guard try Self(storedOn: connection).phase == .copying else { return }
        throw .incompatible(file: "db", found: "a standby's unfinished copy of its source")
    }

    /// Whether a watch that needs `revision` next has seen data that a standby has replaced since.
    ///
    /// The compacted revision usually says so, but it cannot if the source was just one revision ahead.
    package static func voids(
        watchFrom revision: Int64, in view: StoreView, on connection: Connection
    )
        throws(StorageError) -> Bool
    {
        guard revision <= view.compacted else { return false }
        let gapStart = try Self(storedOn: connection).gapStart
        return gapStart > 0 && revision <= gapStart + 1
    }

    package var access: StoreAccess {
        phase == .copying ? .incomplete : phase.isReadOnly ? .readOnly : .readWrite
    }

    /// The error for a request that only the primary can serve.
    package var refusal: RPCStatus {
        let reason =
            !phase.isReadOnly
            ? "it holds writes for a rollback: try again"
            : phase == .demoted
                ? "it was demoted for a switch to another cluster"
                : "it is a standby of \(source)"
                    + (phase == .stopped ? ", and has stopped following it" : "")
                    + (relays ? ", and forwards only keys and leases: make this change there" : "")
        return RPCStatus(EtcdError.readOnly.code, "\(EtcdError.readOnly.rawValue): \(reason)")
    }

    /// Ends a task that a change of the phase has made obsolete.
    mutating func refuseTask(_ reason: String) {
        if !task.isFinished {
            task.isFinished = true
            task.refusal = reason
        }
    }

    mutating func enter(_ phase: Phase) {
        self.phase = phase
        epoch = epoch + 1
        stopReason = ""
        unreachableTerm = 0
        volunteer = 0
    }
}

extension StandbyTask {
    /// Whether this is the result of a successful task with the action.
    package func hasSucceeded(_ action: StandbyRequest.Action) -> Bool {
        request.action == action && refusal.isEmpty
    }
}
