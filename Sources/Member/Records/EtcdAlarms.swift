// EtcdAlarms.swift: imports alarms from etcd's database, and selects the alarms to export to it.
// Belongs here: reading and raising them. Never here: when an alarm is cleared (Executor+Space.swift).
// Source: Rules.md M2-M4. In etcd each member raises its own NOSPACE alarm, and no alarm clears automatically.

package import Bolt
internal import Etcd
package import Storage

package enum EtcdAlarms {
    package static func read(_ bolt: BoltDatabase) throws(BoltError) -> [AlarmRow] {
        var rows: [AlarmRow] = []
        guard let cursor = try bolt.bucket("alarm") else { return [] }
        while try cursor.next() {
            let alarm: EtcdAlarm
            do throws(WireError) {
                alarm = try EtcdAlarm(decoding: Array(cursor.key))
            } catch {
                throw .corrupt(page: cursor.pageNumber, reason: "an alarm: \(error)")
            }
            rows.append(AlarmRow(member: alarm.memberID, kind: alarm.kind))
        }
        return rows
    }

    /// The alarms to export to etcd: all except the NOSPACE alarms that this store raised automatically.
    ///
    /// Martlet clears those automatically, but etcd never would. If etcd lacks space too, it raises its own alarm.
    static func exportable(on connection: Connection) throws(StorageError) -> [AlarmRow] {
        let meta = MetaTable(connection: connection)
        let own = try [meta.value(.quotaAlarm), meta.value(.diskAlarm)]
        return try AlarmTable(connection: connection).all().filter {
            $0.kind != AlarmType.noSpace.rawValue || !own.contains(Int64(bitPattern: $0.member))
        }
    }

    package static func raise(_ rows: [AlarmRow], on connection: Connection) throws(StorageError) {
        let table = AlarmTable(connection: connection)
        for row in rows { try table.raise(row) }
    }

    /// Attributes an imported NOSPACE alarm to the quota, so that it clears once there is free space.
    ///
    /// etcd may have one such alarm per member, but this store records a cause for only one. A single alarm blocks
    /// writes just as several do, so the first is kept and the others are cleared.
    package static func attributeToQuota(on connection: Connection) throws(StorageError) {
        let table = AlarmTable(connection: connection)
        let raised = try table.all().filter { $0.kind == AlarmType.noSpace.rawValue }
        guard let first = raised.first else { return }
        for other in raised.dropFirst() { try table.clear(other) }
        try MetaTable(connection: connection).set(
            .quotaAlarm, to: Int64(bitPattern: first.member))
    }
}
