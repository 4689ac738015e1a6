// UndoPlan.swift: the writes of an undo, kept in an SQLite file so that they take no memory and survive a kill.
// Belongs here: the file, and the order of steps. Never here: planning (UndoPlanner.swift), sending
// (UndoExecution.swift).

internal import Etcd
internal import Glibc
internal import Offline
internal import Storage

/// The steps of an undo, ordered by rank: namespaces and CRDs, then owners before dependents, then deletions.
final class UndoPlan {
    private static let applicationID = 0x4d55_4e31
    private static let ownerDepthMax: Int64 = 16
    /// The rank of encrypted and other unreadable objects, whose owners are unknown.
    private static let opaqueRank = ownerDepthMax + 2
    private static let deletionRank = opaqueRank + 1

    private(set) var path: String
    var header = UndoHeader()
    /// Whether the file was found to be corrupt, so that the plan cannot be resumed.
    private(set) var isCorrupt = false
    private var connection: Connection
    private var insertStep: Statement?
    private var insertOwner: Statement?

    /// Creates an empty plan in an anonymous temporary file.
    init() throws(CommandError) {
        path = "the plan"
        connection = try ScratchTables(for: path, beside: ScratchFile.systemSiblingPath)
            .openConnection()
        try storing { () throws(StorageError) in
            try connection.execute(
                """
                PRAGMA application_id = \(Self.applicationID); BEGIN;
                CREATE TABLE header(checksum INT, message BLOB);
                CREATE TABLE step(number INTEGER PRIMARY KEY, rank INT, uid TEXT, checksum INT, message BLOB);
                CREATE INDEX step_uid ON step(uid) WHERE uid IS NOT NULL;
                CREATE TABLE unwritten(key BLOB PRIMARY KEY, checksum INT, message BLOB);
                CREATE TABLE owner(step INT, uid TEXT)
                """)
        }
        insertStep = connection.statement("INSERT INTO step VALUES(?3, ?4, ?5, ?1, ?2)")
        insertOwner = connection.statement("INSERT INTO owner VALUES(?, ?)")
    }

    /// Opens a saved plan, and locks it against other processes.
    init(resuming path: String) throws(CommandError) {
        guard InputFile.isFile(path) else {
            throw .refused("\(path) is not a file: name the plan file that martlet undo printed")
        }
        self.path = path
        connection = try withFileErrors(path) { () throws(StorageError) in
            try Connection(path: path)
        }
        try lock()
        header = try storing { () throws(StorageError) in
            let row = connection.statement("SELECT checksum, message FROM header")
            guard try connection.integer("PRAGMA application_id") == Int64(Self.applicationID),
                try row.step()
            else { throw .incompatible(file: path, found: "no plan of martlet undo") }
            return try decode(row)
        }
    }

    private func lock() throws(CommandError) {
        try storing { () throws(StorageError) in
            try connection.execute(
                """
                PRAGMA trusted_schema = OFF; PRAGMA synchronous = NORMAL; PRAGMA locking_mode = EXCLUSIVE;
                PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE; COMMIT
                """)
        }
    }

    func add(_ step: UndoStep, object: KubernetesObject?) throws(CommandError) {
        guard let insertStep, let insertOwner else { preconditionFailure("the plan is saved") }
        header.stepCount += 1
        let isOpaque = object == nil && KubernetesObject.isUnreadable(step.value)
        let isPrerequisite =
            (object != nil || isOpaque) && KubernetesObject.isPrerequisite(key: step.key)
        let rank =
            step.isDeletion
            ? Self.deletionRank : isPrerequisite ? 0 : isOpaque ? Self.opaqueRank : 1
        try storing { () throws(StorageError) in
            bind(step, to: insertStep)
            insertStep.bind(3, header.stepCount)
            insertStep.bind(4, rank)
            if let object, !step.isDeletion {
                insertStep.bind(5, object.uid)
            } else {
                insertStep.bindNull(5)
            }
            try insertStep.run()
            for owner in object?.owners ?? [] where rank == 1 {
                insertOwner.bind(1, header.stepCount)
                insertOwner.bind(2, owner)
                try insertOwner.run()
            }
        }
    }

    /// Ranks the steps, and moves the plan to a named file that only this user can read.
    func save() throws(CommandError) {
        insertStep = nil
        insertOwner = nil
        try storing { () throws(StorageError) in
            for rank in 1...Self.ownerDepthMax {
                try connection.execute(
                    """
                    UPDATE step SET rank = \(rank + 1) WHERE number IN \
                    (SELECT owner.step FROM owner JOIN step USING (uid) WHERE rank = \(rank))
                    """)
                guard try connection.integer("SELECT changes()") != 0 else { break }
            }
            try connection.execute("INSERT INTO header VALUES(0, x''); COMMIT")
        }
        try saveProgress()
        try copyToNamedFile()
        // Lock last, because closing any descriptor of a file releases its POSIX locks.
        try lock()
    }

    private func copyToNamedFile() throws(CommandError) {
        let (descriptor, name) = try ScratchFile.create(
            for: path, beside: ScratchFile.systemSiblingPath, stem: "martlet-undo")
        defer { close(descriptor) }
        do throws(CommandError) {
            connection = try storing { () throws(StorageError) in
                let copy = connection.statement("VACUUM INTO ?")
                copy.bind(1, name)
                try copy.run()
                return try Connection(path: name)
            }
            guard fsync(descriptor) == 0 else {
                throw .refused("\(name): \(String(cString: strerror(errno)))")
            }
        } catch {
            unlink(name)
            throw error
        }
        path = name
    }

    private func saveProgress() throws(CommandError) {
        try commit(header) { () throws(CommandError) in }
    }

    /// Persists a header and other changes in one transaction.
    func commit(_ header: UndoHeader, with changes: () throws(CommandError) -> Void)
        throws(CommandError)
    {
        try storing { () throws(StorageError) in try connection.execute("BEGIN") }
        try changes()
        try storing { () throws(StorageError) in
            let update = connection.statement("UPDATE header SET checksum = ?, message = ?")
            bind(header, to: update)
            try update.run()
            try connection.execute("COMMIT")
        }
    }

    /// Records a key that this undo has not written.
    func addUnwritten(_ step: UndoStep, because reason: UndoProtection?) throws(CommandError) {
        var step = step
        step.reason = reason?.rawValue ?? ""
        try storing { () throws(StorageError) in
            let insert = statement("INSERT OR REPLACE INTO unwritten VALUES(?3, ?1, ?2)", for: step)
            bind(step, to: insert)
            try insert.run()
        }
    }

    func removeUnwritten(_ step: UndoStep) throws(CommandError) {
        try storing { () throws(StorageError) in
            try statement("DELETE FROM unwritten WHERE key = ?3", for: step).run()
        }
    }

    func isUnwritten(_ step: UndoStep) throws(CommandError) -> Bool {
        try storing { () throws(StorageError) in
            try statement("SELECT 1 FROM unwritten WHERE key = ?3", for: step).step()
        }
    }

    /// Calls `body` for each key that has been left alone so far.
    func forEachLeftAlone(_ body: (UndoStep, UndoProtection) -> Void) throws(CommandError) {
        try storing { () throws(StorageError) in
            let rows = connection.statement("SELECT checksum, message FROM unwritten ORDER BY key")
            while try rows.step() {
                let step: UndoStep = try decode(rows)
                if let reason = UndoProtection(rawValue: step.reason) { body(step, reason) }
            }
        }
    }

    /// Calls `body` for each step that is not a deletion.
    func forEachPut(_ body: (UndoStep) -> Void) throws(CommandError) {
        try storing { () throws(StorageError) in
            let rows = connection.statement(
                "SELECT checksum, message FROM step WHERE rank < \(Self.deletionRank)")
            while try rows.step() { body(try decode(rows)) }
        }
    }

    /// A statement whose third parameter is the step's key.
    private func statement(_ text: String, for step: UndoStep) -> Statement {
        let statement = connection.statement(text)
        step.key.withUnsafeBytes { statement.bind(3, copying: $0) }
        return statement
    }

    /// Returns the next batch of steps, all of one rank, and advances `header`; empty when no steps remain.
    func take(countMax: Int, bytesMax: Int) throws(CommandError) -> [UndoStep] {
        while header.doneCount < header.stepCount {
            let steps = try storing { () throws(StorageError) in
                try takeBatch(countMax: countMax, bytesMax: bytesMax)
            }
            guard steps.isEmpty else { return steps }
            header.rank = header.rank + 1
            header.number = 0
        }
        return []
    }

    private func takeBatch(countMax: Int, bytesMax: Int) throws(StorageError) -> [UndoStep] {
        guard header.rank <= Self.deletionRank else {
            throw .corrupt(file: path, offset: 0, reason: "steps are missing")
        }
        let rows = connection.statement(
            "SELECT checksum, message, number FROM step WHERE rank = ? AND number > ? ORDER BY number"
        )
        rows.bind(1, header.rank)
        rows.bind(2, header.number)
        var steps: [UndoStep] = []
        var bytes: Int = 0
        while steps.count < countMax, try rows.step(),
            steps.isEmpty || bytes + rows.count(1) <= bytesMax
        {
            steps.append(try decode(rows))
            bytes = bytes + rows.count(1)
            header.number = rows.integer(2)
        }
        header.doneCount += Int64(steps.count)
        return steps
    }

    /// Records that the plan must not be resumed; the file is kept for `--reverse`.
    func markClosed() throws(CommandError) {
        header.isClosed = true
        try saveProgress()
    }

    /// Deletes the plan file, which may hold sensitive values.
    func remove() { unlink(path) }

    private func bind(_ message: some WireMessage, to statement: Statement) {
        message.encoded().withUnsafeBytes {
            statement.bind(1, Self.checksum($0))
            statement.bind(2, copying: $0)
        }
    }

    private func decode<Message: WireDecodable>(_ row: Statement) throws(StorageError) -> Message {
        guard row.integer(0) == Self.checksum(row.bytes(1)),
            let message = Message(valid: Array(row.bytes(1)))
        else {
            throw .corrupt(file: path, offset: 0, reason: "a checksum is wrong")
        }
        return message
    }

    private static func checksum(_ bytes: UnsafeRawBufferPointer) -> Int64 {
        var checksum = RunningChecksum()
        checksum.add(bytes)
        return Int64(checksum.value)
    }

    private func storing<Result>(_ body: () throws(StorageError) -> Result) throws(CommandError)
        -> Result
    {
        do throws(StorageError) {
            return try body()
        } catch .sqlite(let code, _) where code & 0xff == 5 {
            throw .refused("\(path) is in use by another martlet undo")
        } catch .sqlite(let code, _) where code & 0xff == 13 {
            throw .refused("there is no space for \(path): set TMPDIR to a directory with enough")
        } catch .sqlite(let code, let message) where [8, 10, 14].contains(code & 0xff) {
            throw .refused("\(path) cannot be read or written: \(message)")
        } catch {
            isCorrupt = true
            throw .refused(
                "\(path) is not an intact plan: remove it, and run martlet undo with --to, for a new one"
            )
        }
    }
}
