// HistoryListing.swift: the output of `martlet history`.
// Belongs here: grouping by second, and flagging mass deletions. Never here: reading changes (HistoryCommand.swift).

internal import Backup
internal import Etcd
internal import Formatting
internal import Offline

/// Prints changes as they come, in bounded memory, or collects them for a JSON document.
struct HistoryListing {
    /// This many deletions in one revision, or in one burst, are a mass deletion.
    private static let massDeletionMin: Int64 = 10
    /// Deletions at most this far apart belong to the same burst.
    private static let burstSeconds: Int64 = 2

    private struct Group {
        var changes: RevisionChanges
        var last: Int64
        var lastSecond: Int64
        /// Whether the group is a single revision with a mass deletion.
        let isBulk: Bool

        init(_ changes: RevisionChanges) {
            self.changes = changes
            last = changes.revision
            lastSecond = changes.second
            isBulk = changes.deleted >= HistoryListing.massDeletionMin
        }

        mutating func add(_ next: RevisionChanges) {
            changes.add(next)
            last = next.revision
            lastSecond = next.second
        }
    }

    /// The newest revision, which may continue on the next page.
    private var revision: RevisionChanges?
    private var line: Group?
    private var burst: Group?
    private var largest: Group?
    private var lineCount = 0
    private let output: OutputFormat
    private var entries: [JSON] = []
    private var notes: [String] = []

    init(_ output: OutputFormat) { self.output = output }

    mutating func add(_ changes: RevisionChanges) {
        if revision?.revision == changes.revision { return revision?.add(changes) ?? () }
        endRevision()
        revision = changes
    }

    private mutating func endRevision() {
        guard let changes = revision.take() else { return }
        let group = Group(changes)
        if let open = line, !open.isBulk, !group.isBulk, changes.second > 0,
            open.lastSecond == changes.second
        {
            line?.add(changes)
        } else {
            endLine()
            line = group
        }
        guard changes.deleted > 0 else { return }
        if let open = burst, !open.isBulk, !group.isBulk, changes.second > 0,
            changes.second <= open.lastSecond + Self.burstSeconds
        {
            burst?.add(changes)
        } else {
            burst = group
        }
        if burst?.changes.deleted ?? 0 >= largest?.changes.deleted ?? Self.massDeletionMin {
            largest = burst
        }
    }

    private mutating func endLine() {
        guard let group = line.take() else { return }
        lineCount += 1
        guard !output.isJSON else { return entries.append(Self.json(group)) }
        if lineCount == 1 { say(["TIME", "REVISION", "CREATED", "CHANGED", "DELETED"], "KEYS") }
        let changes = group.changes
        let counts = [changes.created, changes.changed, changes.deleted].map {
            $0 == 0 ? "-" : "\($0)"
        }
        let revisions =
            "\(changes.revision)" + (group.last > changes.revision ? "-\(group.last)" : "")
        let keys =
            RowText.readable(changes.prefix, keepsLines: false) + (changes.isPartial ? "*" : "")
        say(
            [changes.second > 0 ? CivilTime.text(changes.second) : "not recorded", revisions]
                + counts,
            keys + (changes.deleted >= Self.massDeletionMin ? "  <== MASS DELETION" : ""))
    }

    private static func json(_ group: Group) -> JSON {
        let changes = group.changes
        let second: Int64? = changes.second > 0 ? changes.second : nil
        let fields: [(String, JSON)] = [
            ("time", JSON(second.map(CivilTime.timestamp))),
            ("first_revision", JSON(changes.revision)), ("last_revision", JSON(group.last)),
            ("created", JSON(changes.created)), ("changed", JSON(changes.changed)),
            ("deleted", JSON(changes.deleted)),
            ("mass_deletion", JSON(changes.deleted >= massDeletionMin)),
            ("key_is_prefix", JSON(changes.isPartial)),
        ]
        return JSON(fields + KeyOutput.fields(changes.prefix))
    }

    private func say(_ cells: [String], _ rest: String) {
        let padded = zip(cells, [26, 15, 7, 7, 7]).map {
            $0 + String(repeating: " ", count: max(0, $1 - $0.count) + 2)
        }
        Console.printLine(padded.joined() + rest)
    }

    /// Flushes the pending line, then prints a note to standard error.
    mutating func note(_ text: String) {
        endRevision()
        endLine()
        notes.append(text)
        Console.warn("martlet: \(text)")
    }

    /// - Parameter undo: the start of the command that undoes changes of this prefix.
    mutating func finish(prefix: String, undo: String) throws(CommandError) {
        endRevision()
        endLine()
        if lineCount == 0 { Console.warn("no changes") }
        var deletion = JSON.null
        if let changes = largest?.changes {
            let command = "\(undo) --to \(changes.revision - 1) --deleted-only"
            Console.warn(
                "\nThe largest deletion removed \(changes.deleted) keys from revision \(changes.revision) on. "
                    + "To bring them back:\n  \(command)")
            deletion = JSON([
                ("revision", JSON(changes.revision)), ("deleted", JSON(changes.deleted)),
                ("undo_command", JSON(command)),
            ])
        }
        try output.finish([
            ("prefix", JSON(prefix)), ("changes", JSON(entries)), ("gaps", JSON(strings: notes)),
            ("largest_deletion", deletion),
        ])
    }
}
