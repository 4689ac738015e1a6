// OwnerProtection.swift: keeps the owners of the objects that an undo leaves alone.
// Belongs here: following owner references. Never here: the rules for one key (UndoProtection.swift).
// Without this, Kubernetes' garbage collector would delete a protected claim once its StatefulSet has another UID.

internal import Etcd
internal import Offline
internal import Storage

/// Holds back the steps that remove an object until all protected objects are known; confined to its thread.
final class OwnerProtection {
    private let connection: Connection
    private let insertKept: Statement
    private let insertOwner: Statement
    private let insertRemoval: Statement

    init() throws(OfflineError) {
        let connection = try ScratchTables(for: "the plan", beside: ScratchFile.systemPlace)
            .openConnection()
        try Self.storing { () throws(StorageError) in
            try connection.execute(
                """
                BEGIN; CREATE TABLE kept(uid TEXT); CREATE TABLE removal(uid TEXT, step BLOB);
                CREATE TABLE owner(dependent TEXT, uid TEXT); CREATE INDEX owner_dependent ON owner(dependent)
                """)
        }
        self.connection = connection
        insertKept = connection.statement("INSERT INTO kept VALUES(?)")
        insertOwner = connection.statement("INSERT INTO owner VALUES(?, ?)")
        insertRemoval = connection.statement("INSERT INTO removal VALUES(?, ?)")
    }

    /// Notes an object that is left alone.
    func keepOwners(of object: KubernetesObject) throws(OfflineError) {
        try Self.storing { () throws(StorageError) in
            for owner in object.owners {
                insertKept.bind(1, owner)
                try insertKept.run()
            }
        }
    }

    /// Holds back a step that deletes an object, or replaces it by one with another UID.
    func postpone(_ step: UndoStep, removing object: KubernetesObject) throws(OfflineError) {
        try Self.storing { () throws(StorageError) in
            insertRemoval.bind(1, object.uid)
            step.encoded().withUnsafeBytes { insertRemoval.bind(2, copying: $0) }
            try insertRemoval.run()
            for owner in object.owners {
                insertOwner.bind(1, object.uid)
                insertOwner.bind(2, owner)
                try insertOwner.run()
            }
        }
    }

    /// Calls `body` for each step that was held back.
    func forEach(_ body: (UndoStep, _ isProtected: Bool) throws(OfflineError) -> Void)
        throws(OfflineError)
    {
        let rows = connection.statement(
            """
            WITH RECURSIVE needed(uid) AS \
            (SELECT uid FROM kept UNION SELECT owner.uid FROM needed JOIN owner ON dependent = needed.uid) \
            SELECT step, uid IN needed FROM removal ORDER BY rowid
            """)
        while try Self.storing({ () throws(StorageError) in try rows.step() }) {
            guard let step = UndoStep(valid: Array(rows.bytes(0))) else {
                throw .refused("the temporary file of the plan is corrupt")
            }
            try body(step, rows.integer(1) != 0)
        }
    }

    private static func storing<Result>(_ body: () throws(StorageError) -> Result)
        throws(OfflineError) -> Result
    {
        do throws(StorageError) {
            return try body()
        } catch {
            throw .refused(
                "the plan cannot be stored (\(error)): set TMPDIR to a directory with enough free space"
            )
        }
    }
}
