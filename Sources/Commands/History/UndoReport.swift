// UndoReport.swift: what `martlet undo` prints about its plan and its result.
// Belongs here: the text output, and the JSON fields, which are a stable interface for scripts. Never here: decisions.

internal import Formatting
internal import Offline

/// The output of one undo; confined to its thread.
final class UndoReport {
    private static let listedMax = 20

    /// The number of objects that are deleted, or replaced by an object with another UID.
    var removedObjectCount = 0
    /// The prefix and the revisions; nil for an undo that starts from a plan file.
    var scope: (prefix: String, from: Int64, to: Int64)?
    /// The plan file and the commands that resume and reverse it; nil until the file exists.
    var file: (path: String, resume: String, reverse: String)?
    /// Why keys other than events were left alone.
    private(set) var reasons: Set<UndoProtection> = []

    private let output: OutputFormat
    let isDryRun: Bool
    private var planned = UndoCounts()
    private var counts = (withLostLease: 0, terminating: 0, owned: 0, protected: 0, events: 0)
    private var lineCount = 0
    private var keys: [JSON] = []
    private var leftAlone: [JSON] = []

    init(_ flags: CommandFlags) throws(CommandError) {
        output = try OutputFormat(flags)
        isDryRun = try flags.boolean("dry-run")
    }

    func say(_ text: String) { output.printLine(text) }

    func addPlanned(_ step: UndoStep, _ object: KubernetesObject?) {
        planned.add(step.action)
        if !step.isDeletion, object?.isTerminating == true { counts.terminating += 1 }
        if step.action == .recreate, object?.owners.isEmpty == false { counts.owned += 1 }
        list(KeyOutput.line(step.action.rawValue, step.key, object))
        guard output.isJSON else { return }
        keys.append(KeyOutput.entry(step.key, object, [("action", JSON(step.action.rawValue))]))
    }

    func addLostLease(_ step: UndoStep, _ object: KubernetesObject?, isSkipped: Bool) {
        counts.withLostLease += 1
        guard isSkipped else { return }
        if isDryRun { list(KeyOutput.line("skip", step.key, object)) }
        record(step, object, reason: UndoProtection.leaseEnded.rawValue)
    }

    func addProtected(
        _ step: UndoStep, _ object: KubernetesObject?, _ protection: UndoProtection, isEvent: Bool
    ) {
        let line = "\(KeyOutput.line("keep", step.key, object)): \(protection.explanation)"
        if isEvent {
            counts.events += 1
            list(line)
        } else {
            counts.protected += 1
            reasons.insert(protection)
            say("  \(line)")
        }
        record(step, object, reason: isEvent ? "event" : protection.rawValue)
    }

    /// Reports a planned key that could not be written.
    func addSkipped(_ step: UndoStep, because reason: UndoProtection) {
        let key = RowText.readable(step.key, keepsLines: false)
        Console.warn("martlet: left \(key) alone: \(reason.explanation)")
        record(step, step.object, reason: reason.rawValue)
    }

    /// The flags with which a new plan would write keys that this one leaves alone.
    func remedies(isForced: Bool) -> [String] {
        (!isForced && reasons.contains(where: \.yieldsToForce) ? ["--force"] : [])
            + (reasons.contains(.leaseEnded) ? ["--expired-leases=detach"] : [])
    }

    private func record(_ step: UndoStep, _ object: KubernetesObject?, reason: String) {
        guard output.isJSON else { return }
        leftAlone.append(
            KeyOutput.entry(
                step.key, object,
                [("action", JSON(step.action.rawValue)), ("reason", JSON(reason))]))
    }

    /// Whether to print the whole plan as text; the JSON document always lists all keys.
    private var listsAll: Bool { isDryRun && !output.isJSON }

    private func list(_ line: @autoclosure () -> String) {
        lineCount += 1
        if listsAll || lineCount <= Self.listedMax { say("  \(line())") }
    }

    func summarize(detachesLeases: Bool, isForced: Bool) {
        if !listsAll, lineCount > Self.listedMax {
            let fullListing = output.isJSON ? "the JSON document" : "--dry-run"
            say("  and \(lineCount - Self.listedMax) more, which \(fullListing) lists")
        }
        say(
            planned == UndoCounts()
                ? "Nothing to write."
                : "Plan: \(planned.recreated) to recreate, \(planned.reverted) to revert, \(planned.deleted) to delete."
        )
        note(
            "Keys whose lease is gone", counts.withLostLease,
            detachesLeases
                ? "they return without a lease, and never expire"
                : "they are skipped. --expired-leases=detach restores them without a lease")
        let flags = remedies(isForced: isForced).joined(separator: " ")
        let remedy = flags.isEmpty ? "" : ". With \(flags) they are written too"
        note("Keys that are left alone", counts.protected, "the undo will be incomplete\(remedy)")
        note(
            "Kubernetes events that are left alone", counts.events, "they expire with their leases")
        note(
            "Objects that were already being deleted then", counts.terminating,
            "Kubernetes will delete them again, so you may need an earlier point")
        note(
            "Objects that are deleted or get another UID", removedObjectCount,
            "Kubernetes will delete their dependents, including any outside this plan")
        note(
            "Objects with owners", counts.owned,
            "stop or restart kube-controller-manager first: it remembers deleted owners, and may collect their "
                + "dependents again")
    }

    private func note(_ subject: String, _ count: Int, _ effect: String) {
        if count > 0 { say("\(subject): \(count); \(effect).") }
    }

    /// Prints the JSON document.
    ///
    /// - Parameter error: why the exit status is not 0.
    func finish(_ header: UndoHeader, error: CommandError?) throws(CommandError) {
        let written = header.written
        let reason = error?.description
        let earlier = header.earlierReversal.isEmpty ? nil : header.earlierReversal
        try output.finish([
            ("prefix", JSON(scope?.prefix)), ("from_revision", JSON(scope?.from)),
            ("to_revision", JSON(scope?.to)), ("dry_run", JSON(isDryRun)),
            ("complete", JSON(error == nil && !isDryRun)), ("error", JSON(reason)),
            ("recreated", JSON(written.recreated)), ("reverted", JSON(written.reverted)),
            ("deleted", JSON(written.deleted)), ("plan_file", JSON(file?.path)),
            ("resume_command", JSON(header.isClosed ? nil : file?.resume)),
            ("reverse_command", JSON(file?.reverse)), ("keys", JSON(keys)),
            ("left_alone", JSON(leftAlone)), ("earlier_reverse_command", JSON(earlier)),
        ])
    }
}
