// EtcdAlarms.swift: the alarms of an etcd cluster in the new store, what ends them there, and which go back to etcd.
// Belongs here: reading and raising them. Never here: when an alarm is over (Executor+Space.swift).
// Source: Rules.md M2-M4. In etcd each member raises NOSPACE for itself, and no alarm ends by itself.

package import Bolt
internal import Etcd
package import Storage

/// Takes alarms over.
package enum EtcdAlarms {
    /// The alarms that etcd's database has.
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

    /// The alarms of a store that etcd is to have: all but those that the store raised for want of space.
    ///
    /// These end by themselves here, and in etcd never. If it lacks space as well, it raises its own.
    static func exportable(on connection: Connection) throws(StorageError) -> [AlarmRow] {
        let meta = MetaTable(connection: connection)
        let own = try [meta.value(.quotaAlarm), meta.value(.diskAlarm)]
        return try AlarmTable(connection: connection).all().filter {
            $0.kind != AlarmType.noSpace.rawValue || !own.contains(Int64(bitPattern: $0.member))
        }
    }

    /// Raises alarms as they were.
    package static func raise(_ rows: [AlarmRow], on connection: Connection) throws(StorageError) {
        let table = AlarmTable(connection: connection)
        for row in rows { try table.raise(row) }
    }

    /// Makes NOSPACE an alarm of the quota, so that it ends once there is room.
    ///
    /// A store knows the cause of one member's alarm only. Several refuse no more than one does, so the first stays.
    package static func attributeToQuota(on connection: Connection) throws(StorageError) {
        let table = AlarmTable(connection: connection)
        let raised = try table.all().filter { $0.kind == AlarmType.noSpace.rawValue }
        guard let first = raised.first else { return }
        for other in raised.dropFirst() { try table.clear(other) }
        try MetaTable(connection: connection).set(
            .quotaAlarm, to: Int64(bitPattern: first.member))
    }
}
