// MemberNames.swift: maps member IDs to names for log lines.
// Belongs here: the table, and which fields hold an ID. Never here: escaping (LogLine.swift).

internal import Etcd
internal import Logging
internal import Storage
internal import Synchronization

/// Member names by hexadecimal ID; thread-safe.
///
/// Removed members stay in the table, because their connections are still logged after the removal.
final class MemberNames: Sendable {
    private let names = Mutex<[String: String]>([:])

    /// A table with more entries is rebuilt from the current members.
    private static let countMax = 256
    /// The fields of log lines that may hold a member ID.
    private static let fields = ["member", "leader", "from", "to"]

    /// Records the members' names, skipping members that have never started and so have no name.
    func record(_ rows: [MemberRow]) {
        names.withLock { table in
            if table.count > MemberNames.countMax { table.removeAll() }
            for row in rows where !row.name.isEmpty { table[row.id.idText] = row.name }
        }
    }

    /// Adds a field such as `leader-name` for each field such as `leader` that holds a known ID.
    func addNames(to metadata: inout Logger.Metadata) {
        for field in MemberNames.fields {
            guard let value = metadata[field], case .string(let id) = value else { continue }
            let name: String? = names.withLock { $0[id] }
            if let name { metadata["\(field)-name"] = .string(name) }
        }
    }
}
