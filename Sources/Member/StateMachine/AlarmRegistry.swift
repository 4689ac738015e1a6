// AlarmRegistry.swift: the active alarms, and why the store raised NOSPACE automatically.
// Belongs here: who may clear an alarm. Never here: what an alarm forbids and when space is low (Executor+Space.swift).
// Source: Rules.md M2-M4. An alarm that the store raised clears when its cause is gone; one that an operator raised
// must be cleared by an operator.

internal import Etcd
internal import Raft
internal import Storage

/// Why the store raised NOSPACE automatically; persisted, so that later leaders can clear the alarm.
enum NoSpaceCause: CaseIterable {
    case quota, disk

    fileprivate var name: MetaTable.Name {
        switch self {
        case .quota: .quotaAlarm
        case .disk: .diskAlarm
        }
    }
}

struct AlarmRegistry {
    private let table: AlarmTable
    private let meta: MetaTable
    /// This member's id, under which automatic alarms are raised.
    private let ownID: MemberID
    private(set) var rows: [AlarmRow]
    /// Whether NOSPACE was raised because of the quota, and so clears automatically.
    private(set) var isRaisedByQuota: Bool

    init(connection: Connection, ownID: MemberID) throws(StorageError) {
        table = AlarmTable(connection: connection)
        meta = MetaTable(connection: connection)
        self.ownID = ownID
        rows = try table.all()
        isRaisedByQuota = try meta.value(.quotaAlarm) != nil
        #if SIMULATION
            if ServerBug.quotaCauseForgotten.isPlanted { isRaisedByQuota = false }
        #endif
    }

    /// Returns whether NOSPACE was raised because of a full disk and is still active.
    func isRaisedByDisk() throws(StorageError) -> Bool { try meta.value(.diskAlarm) != nil }

    func isRaised(_ kind: AlarmType) -> Bool { rows.contains { $0.kind == kind.rawValue } }

    /// The kinds that are raised, one bit each.
    var kinds: UInt8 { rows.reduce(0) { $0 | 1 << UInt8(clamping: $1.kind) } }

    /// Raises an alarm; does nothing if it is already raised.
    mutating func raise(_ row: AlarmRow) throws(StorageError) {
        guard !rows.contains(row) else { return }
        try table.raise(row)
        rows = try table.all()
    }

    mutating func clear(_ row: AlarmRow) throws(StorageError) {
        try table.clear(row)
        rows = try table.all()
    }

    /// Raises NOSPACE for this member and records the cause, replacing a former leader's alarm with the same cause.
    mutating func raiseNoSpace(_ cause: NoSpaceCause) throws(StorageError) {
        try clearNoSpace(cause)
        // An existing alarm without a cause is an operator's. Record no cause then, or it would clear automatically.
        let row = AlarmRow(member: ownID.rawValue, kind: AlarmType.noSpace.rawValue)
        if rows.contains(row) {
            guard try !causes(of: ownID).isEmpty else { return }
        }
        try raise(row)
        try meta.set(cause.name, to: Int64(bitPattern: ownID.rawValue))
        if cause == .quota { isRaisedByQuota = true }
    }

    /// Removes a cause, and clears the NOSPACE alarm unless another cause remains.
    mutating func clearNoSpace(_ cause: NoSpaceCause) throws(StorageError) {
        if cause == .quota { isRaisedByQuota = false }
        guard let member = try meta.value(cause.name).map(UInt64.init(bitPattern:)) else { return }
        try meta.remove(cause.name)
        guard try causes(of: MemberID(member)).isEmpty else { return }
        try clear(AlarmRow(member: member, kind: AlarmType.noSpace.rawValue))
    }

    /// Removes the recorded causes of a member's alarm, because an operator has raised or cleared it.
    mutating func forgetNoSpaceCauses(of member: MemberID) throws(StorageError) {
        for cause in try causes(of: member) {
            try meta.remove(cause.name)
            if cause == .quota { isRaisedByQuota = false }
        }
    }

    /// Returns why the store raised NOSPACE for a member; empty if it did not.
    private func causes(of member: MemberID) throws(StorageError) -> [NoSpaceCause] {
        var causes: [NoSpaceCause] = []
        for cause in NoSpaceCause.allCases
        where try meta.value(cause.name) == Int64(bitPattern: member.rawValue) {
            causes.append(cause)
        }
        return causes
    }
}
