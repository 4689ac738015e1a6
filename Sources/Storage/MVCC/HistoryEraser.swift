// HistoryEraser.swift: removes all keys and their history, in steps.
// Belongs here: the tables that hold keys. Never here: when a standby replaces its data (Member/Standby).

/// Empties the tables of keys inside the writer's open transaction; they are inconsistent until the last step.
package enum HistoryEraser {
    /// Deletes at least one row, and more while `proceed` returns true; returns whether the tables are empty.
    package static func step(on connection: Connection, while proceed: () -> Bool)
        throws(StorageError) -> Bool
    {
        for (table, key) in [
            ("cur", "key"), ("log", "rev"), ("value_stale", "base"), ("value_base", "rev"),
        ]
        where try Schema.hasTable(table, on: connection) {
            let delete = connection.statement(
                "DELETE FROM \(table) WHERE \(key) = (SELECT max(\(key)) FROM \(table)) RETURNING 1"
            )
            defer { delete.reset() }
            while try delete.step() {
                delete.reset()
                guard proceed() else { return false }
            }
        }
        return true
    }
}
