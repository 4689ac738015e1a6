// UndoPlanner.swift: turns the differences between now and then into the steps of an undo, and prints them.
// Belongs here: which keys are written, and what is said of them. Never here: writing (UndoExecution.swift).

internal import Etcd
internal import Offline

/// Makes one plan; confined to its thread.
final class UndoPlanner {
    private static let listedMax = 20

    private let namespace: String
    private let isDeletedOnly: Bool
    private let detachesLeases: Bool
    private let listsAll: Bool
    private let leases: LeaseCheck
    private var counts = (
        recreated: 0, reverted: 0, deleted: 0, withLostLease: 0, terminating: 0, owned: 0
    )
    private var lineCount = 0

    init(_ flags: CommandFlags, client: ClusterClient, listsAll: Bool) throws(OfflineError) {
        guard ["skip", "detach"].contains(flags.text("expired-leases")) else {
            throw .usage(
                "--expired-leases: \"\(flags.text("expired-leases"))\" is not valid: expected skip or detach"
            )
        }
        namespace = flags.text("namespace")
        // An unset variable must not widen the undo to all namespaces.
        guard !namespace.isEmpty || !flags.isGiven("namespace") else {
            throw .usage("--namespace is empty")
        }
        isDeletedOnly = try flags.boolean("deleted-only")
        detachesLeases = flags.text("expired-leases") == "detach"
        (self.listsAll, leases) = (listsAll, LeaseCheck(client))
    }

    func plan(from present: KeyStream, to past: KeyStream) throws(OfflineError) -> UndoPlan {
        let plan = try UndoPlan()
        plan.header.detachesLeases = detachesLeases
        try KeyDifference.forEach(from: past, to: present, namespace: namespace) {
            (difference) throws(OfflineError) in
            guard let step = try step(for: difference) else { return }
            try plan.add(step, object: difference.object)
        }
        summarize(isEmpty: plan.header.stepCount == 0)
        return plan
    }

    private func step(for difference: KeyDifference) throws(OfflineError) -> UndoStep? {
        guard difference.later == nil || !isDeletedOnly else { return nil }
        var step = UndoStep(key: difference.key, expected: difference.later?.modRevision ?? 0)
        guard let past = difference.earlier else {
            counts.deleted += 1
            list(difference, "delete")
            step.isDeletion = true
            return step
        }
        (step.value, step.lease) = (past.value, past.lease)
        if try !leases.exists(past.lease) {
            step.lease = 0
            // As an earlier undo has left it.
            guard difference.later?.value != past.value || difference.later?.lease != 0 else {
                return nil
            }
            counts.withLostLease += 1
            guard detachesLeases else {
                if listsAll { list(difference, "skip") }
                return nil
            }
        }
        if difference.later == nil { counts.recreated += 1 } else { counts.reverted += 1 }
        if difference.object?.isTerminating == true { counts.terminating += 1 }
        if difference.later == nil, difference.object?.owners.isEmpty == false { counts.owned += 1 }
        list(difference, difference.later == nil ? "recreate" : "revert")
        return step
    }

    private func list(_ difference: KeyDifference, _ word: String) {
        lineCount += 1
        if listsAll || lineCount <= Self.listedMax { Console.say("  \(difference.line(word))") }
    }

    private func summarize(isEmpty: Bool) {
        if !listsAll, lineCount > Self.listedMax {
            Console.say("  and \(lineCount - Self.listedMax) more, which --dry-run lists")
        }
        Console.say(
            isEmpty
                ? "Nothing to write."
                : "Plan: \(counts.recreated) to recreate, \(counts.reverted) to revert, \(counts.deleted) to delete."
        )
        if counts.withLostLease > 0 {
            let effect =
                detachesLeases
                ? "they return without a lease, and never expire"
                : "they are skipped. --expired-leases=detach restores them without a lease"
            Console.say("Keys whose lease is gone: \(counts.withLostLease); \(effect).")
        }
        if counts.terminating > 0 {
            Console.say(
                "Objects that were already being deleted then: \(counts.terminating). Kubernetes will delete them "
                    + "again, so you may need an earlier point.")
        }
        if counts.owned > 0 {
            Console.say(
                "Objects with owners: \(counts.owned). Stop or restart kube-controller-manager first: it remembers "
                    + "deleted owners, and may collect their dependents again.")
        }
    }
}
