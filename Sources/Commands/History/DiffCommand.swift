// DiffCommand.swift: lists the keys that differ between two points in time.
// Belongs here: the flags and the output. Never here: finding the states (HistorySession.swift).

internal import Backup
internal import Etcd
internal import Formatting
internal import Glibc
internal import Offline

/// `martlet diff PREFIX --since T [--to T]`.
enum DiffCommand {
    static let command = Command(
        words: ["diff"],
        spec: CommandSpec(
            usage: "diff PREFIX --since T",
            purpose: "list the keys that were created, changed or deleted",
            summary: """
                Compares the keys under PREFIX at two points, and names Kubernetes objects by kind, namespace and
                name. It shows no values. Flags default to etcdctl's environment variables, such as ETCDCTL_ENDPOINTS.
                """,
            fileCount: 1, takesMoreFiles: true,
            flags: [
                CommandFlag(
                    "since", default: "",
                    help: "The earlier point: \(HistoryPoint.acceptedFormats)."
                ),
                CommandFlag(
                    "to", default: "",
                    help: "The later point. Defaults to the cluster's present state."),
                CommandFlag("source", default: "", help: ""), HistorySession.sourceFlag,
                HistorySession.namespaceFlag, ArchiveCatalog.timelineFlag, OutputFormat.flag,
            ] + BackupSource.flags + EndpointFlags.all, hidden: ["source"]),
        run: run)

    /// Translates the released spelling, in which --from was the earlier point and --source the backup.
    private static func currentSpelling(of flags: CommandFlags) throws(CommandError) -> CommandFlags
    {
        let current = flags.renaming(["source": "from"])
        guard flags.isGiven("from"), !flags.isGiven("since") else { return current }
        let released = flags.renaming(["from": "since", "source": "from"])
        guard !flags.isGiven("source"),
            case .failure(let reason) = Result(catching: { try HistoryPoint("since", of: released) }
            )
        else { return released }
        let place = flags.text("from")
        guard place.contains("://") || access(place, F_OK) == 0 else {
            throw .usage("--from: there is no backup \"\(place)\". Nor does it work as \(reason)")
        }
        return current
    }

    private static func run(_ given: CommandFlags) throws(CommandError) {
        let flags = try currentSpelling(of: given)
        let from = try HistoryPoint("since", of: flags)
        let to = try HistoryPoint("to", of: flags)
        let output = try OutputFormat(flags)
        let session = try HistorySession(flags)
        guard from != nil || session.hasSource else {
            throw .usage("--since is missing: expected \(HistoryPoint.acceptedFormats)")
        }
        let isOffline = session.hasSource && to != nil
        let earlier = try session.state(at: from, isOffline: isOffline)
        let later =
            to == nil
            ? session.liveState(at: try session.header().revision)
            : try session.state(at: to, isOffline: isOffline)
        Console.warn("from \(earlier.description)\nto \(later.description)")
        var counts = (created: 0, changed: 0, deleted: 0)
        var entries: [JSON] = []
        try KeyDifference.forEach(
            from: earlier.keys, to: later.keys, namespace: flags.text("namespace")
        ) {
            switch ($0.earlier, $0.later) {
            case (nil, _): counts.created += 1
            case (_, nil): counts.deleted += 1
            default: counts.changed += 1
            }
            let change = $0.earlier == nil ? "created" : $0.later == nil ? "deleted" : "changed"
            if output.isJSON {
                entries.append(KeyOutput.entry($0.key, $0.object, [("change", JSON(change))]))
            } else {
                Console.printLine(KeyOutput.line(change, $0.key, $0.object))
            }
        }
        Console.warn(
            "\(counts.created) created, \(counts.changed) changed, \(counts.deleted) deleted")
        try output.finish([
            ("prefix", JSON(session.prefix)), ("from_revision", JSON(earlier.revision)),
            ("to_revision", JSON(later.revision)), ("created", JSON(counts.created)),
            ("changed", JSON(counts.changed)), ("deleted", JSON(counts.deleted)),
            ("keys", JSON(entries)),
        ])
    }
}
