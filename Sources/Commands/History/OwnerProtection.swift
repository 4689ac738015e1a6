// OwnerProtection.swift: protects the owners and dependents of the objects that an undo leaves alone.
// Belongs here: following owner references. Never here: the rules for one key (UndoProtection.swift).
// Without this protection, Kubernetes' garbage collector would delete a protected claim once its StatefulSet has
// another UID. It would also delete an older version of a Secret that is restored without its owner.

internal import Etcd
internal import Offline
internal import Storage

/// Defers steps until all protected objects are known; confined to its thread.
///
/// Stores rules of the form "fact A implies fact B". A step is omitted if its `omitted` fact follows from `given`.
final class OwnerProtection {
    private enum Fact {
        case given
        /// The step with this number is omitted.
        case omitted(Int64)
        /// The object with this UID is left alone.
        case kept(String)
        /// The object with this UID owns an object that is left alone.
        case needed(String)
        /// The object with this UID is not restored, or would be garbage collected.
        case lost(String)

        var text: String {
            switch self {
            case .given: "given"
            case .omitted(let number): "omitted \(number)"
            case .kept(let uid): "kept \(uid)"
            case .needed(let uid): "needed \(uid)"
            case .lost(let uid): "lost \(uid)"
            }
        }
    }

    private let connection: Connection
    private let insertRule: Statement
    private let insertHeld: Statement
    private var heldCount: Int64 = 0

    init() throws(CommandError) {
        let connection = try ScratchTables(for: "the plan", beside: ScratchFile.systemSiblingPath)
            .openConnection()
        try Self.storing { () throws(StorageError) in
            try connection.execute(
                """
                BEGIN; CREATE TABLE held(omitted TEXT, needed TEXT, step BLOB);
                CREATE TABLE rule(cause TEXT, effect TEXT); CREATE INDEX rule_cause ON rule(cause)
                """)
        }
        self.connection = connection
        insertRule = connection.statement("INSERT INTO rule VALUES(?, ?)")
        insertHeld = connection.statement("INSERT INTO held VALUES(?, ?, ?)")
    }

    /// Records a key that is left alone.
    func keep(past: KubernetesObject?, present: KubernetesObject?) throws(CommandError) {
        try add([.given], imply: Self.effectsOfKeeping(past: past, present: present))
    }

    /// Records an object that is unchanged or restored unconditionally; it is lost if one of its owners is lost.
    func restore(_ past: KubernetesObject) throws(CommandError) {
        try add(past.owners.map(Fact.lost), imply: [.lost(past.uid)])
    }

    /// Defers a step that overwrites or deletes an object.
    func postpone(_ step: UndoStep, past: KubernetesObject?, present: KubernetesObject)
        throws(CommandError)
    {
        heldCount += 1
        let omitted = Fact.omitted(heldCount)
        let needed = Fact.needed(present.uid)
        let isRemoval = present.uid != past?.uid
        try add((past?.owners ?? []).map(Fact.lost), imply: [omitted])
        if isRemoval { try add([needed] + present.owners.map(Fact.kept), imply: [omitted]) }
        try add([omitted], imply: Self.effectsOfKeeping(past: past, present: present))
        try Self.storing { () throws(StorageError) in
            insertHeld.bind(1, omitted.text)
            insertHeld.bind(2, isRemoval ? needed.text : "")
            step.encoded().withUnsafeBytes { insertHeld.bind(3, copying: $0) }
            try insertHeld.run()
        }
    }

    /// Calls `body` for each deferred step, with the reason if the step must be omitted.
    func forEach(_ body: (UndoStep, UndoProtection?) throws(CommandError) -> Void)
        throws(CommandError)
    {
        let rows = connection.statement(
            """
            WITH RECURSIVE known(fact) AS \
            (SELECT '\(Fact.given.text)' UNION SELECT effect FROM known JOIN rule ON cause = fact) \
            SELECT step, omitted IN known, needed IN known FROM held ORDER BY rowid
            """)
        while try Self.storing({ () throws(StorageError) in try rows.step() }) {
            guard let step = UndoStep(valid: Array(rows.bytes(0))) else {
                throw .refused("the temporary file of the plan is corrupt")
            }
            let reason: UndoProtection = rows.integer(2) != 0 ? .owner : .dependent
            try body(step, rows.integer(1) != 0 ? reason : nil)
        }
    }

    private static func effectsOfKeeping(past: KubernetesObject?, present: KubernetesObject?)
        -> [Fact]
    {
        var facts: [Fact] = []
        if let present { facts = [.kept(present.uid)] + present.owners.map(Fact.needed) }
        if let past, past.uid != present?.uid { facts.append(.lost(past.uid)) }
        return facts
    }

    /// Records that each cause implies all effects.
    private func add(_ causes: [Fact], imply effects: [Fact]) throws(CommandError) {
        try Self.storing { () throws(StorageError) in
            for cause in causes {
                for effect in effects {
                    insertRule.bind(1, cause.text)
                    insertRule.bind(2, effect.text)
                    try insertRule.run()
                }
            }
        }
    }

    private static func storing<Result>(_ body: () throws(StorageError) -> Result)
        throws(CommandError) -> Result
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
