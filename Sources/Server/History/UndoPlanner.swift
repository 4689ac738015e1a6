// UndoPlanner.swift: turns the differences between now and then into the steps of an undo.
// Belongs here: which keys are written. Never here: printing (UndoReport.swift), writing (UndoExecution.swift).

internal import Etcd
internal import Offline

/// Makes one plan; confined to its thread.
final class UndoPlanner {
    /// What the flags ask for.
    struct Options {
        var isDeletedOnly: Bool
        var detachesLeases: Bool
        var isForced: Bool

        init(_ flags: CommandFlags) throws(OfflineError) {
            guard ["skip", "detach"].contains(flags.text("expired-leases")) else {
                throw .usage(
                    "--expired-leases: \"\(flags.text("expired-leases"))\" is not valid: expected skip or detach"
                )
            }
            isDeletedOnly = try flags.boolean("deleted-only")
            detachesLeases = flags.text("expired-leases") == "detach"
            isForced = try flags.boolean("force")
        }
    }

    let options: Options
    private let leases: LeaseCheck?
    private let report: UndoReport
    private let plan: UndoPlan
    private let owners: OwnerProtection

    /// - Parameter leases: nil leaves it to the execution to find out which leases have ended.
    init(_ options: Options, leases: LeaseCheck?, report: UndoReport) throws(OfflineError) {
        (self.options, self.leases, self.report) = (options, leases, report)
        plan = try UndoPlan()
        owners = try OwnerProtection()
        (plan.header.detachesLeases, plan.header.isChecked) = (options.detachesLeases, true)
    }

    /// Plans the return of one key to its earlier state.
    ///
    /// - Parameter hasChanged: whether the key has to be left alone, because another client has written it.
    func add(_ difference: KeyDifference, hasChanged: Bool = false) throws(OfflineError) {
        let (past, now) = (difference.earlier, difference.later)
        guard now == nil || !options.isDeletedOnly else { return }
        var step = UndoStep(
            key: difference.key, expected: now?.modRevision ?? 0, isDeletion: past == nil)
        if let past { (step.value, step.lease) = (past.value, past.lease) }
        if let now { (step.previousValue, step.previousLease) = (now.value, now.lease) }
        let hasLostLease = try leases?.exists(step.lease) == false
        if hasLostLease {
            step.lease = 0
            // As an earlier undo has left it.
            guard now?.value != step.value || now?.lease != 0 else { return }
        }
        let earlier = past == nil ? nil : difference.object
        let present = past == nil ? difference.object : now.flatMap { KubernetesObject($0.value) }
        let protection =
            options.isForced ? nil : UndoProtection(step, past: earlier, present: present)
        if let protection = hasChanged ? .changed : protection {
            if let present { try owners.keepOwners(of: present) }
            return leaveAlone(step, difference.object, because: protection)
        }
        if hasLostLease {
            report.addLostLease(step, difference.object, isSkipped: !options.detachesLeases)
            guard options.detachesLeases else { return }
        }
        if let present, present.uid != earlier?.uid {
            return try owners.postpone(step, removing: present)
        }
        try accept(step, difference.object)
    }

    /// Completes the plan, and prints its summary.
    func finish() throws(OfflineError) -> UndoPlan {
        try owners.forEach { (step, isProtected) throws(OfflineError) in
            guard !isProtected else { return leaveAlone(step, step.object, because: .owner) }
            report.removedObjectCount += 1
            try accept(step, step.object)
        }
        report.summarize(detachesLeases: options.detachesLeases)
        return plan
    }

    private func accept(_ step: UndoStep, _ object: KubernetesObject?) throws(OfflineError) {
        report.addPlanned(step, object)
        try plan.add(step, object: object)
    }

    private func leaveAlone(
        _ step: UndoStep, _ object: KubernetesObject?, because protection: UndoProtection
    ) {
        let isEvent =
            step.previousLease != 0
            && KubernetesObject.isEvent(key: step.key, value: step.previousValue)
        if !isEvent { plan.header.protectedCount += 1 }
        report.addProtected(step, object, protection, isEvent: isEvent)
    }
}
