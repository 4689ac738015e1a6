// UndoPlanner.swift: turns the differences between the current and a past state into the steps of an undo.
// Belongs here: which keys are written. Never here: printing (UndoReport.swift), writing (UndoExecution.swift).

internal import Etcd
internal import Offline

/// Makes one plan; confined to its thread.
final class UndoPlanner {
    struct Options {
        var isDeletedOnly: Bool
        var detachesLeases: Bool
        var isForced: Bool

        init(_ flags: CommandFlags) throws(CommandError) {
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

    /// - Parameter leases: if nil, expired leases are detected only during execution.
    init(_ options: Options, leases: LeaseCheck?, report: UndoReport) throws(CommandError) {
        self.options = options
        self.leases = leases
        self.report = report
        plan = try UndoPlan()
        owners = try OwnerProtection()
        plan.header.detachesLeases = options.detachesLeases
        plan.header.isChecked = true
    }

    /// Plans to restore one key to its earlier state.
    ///
    /// - Parameter obstacle: why the key has to be left alone, if the caller knows of a reason.
    func add(_ difference: KeyDifference, obstacle: UndoProtection? = nil) throws(CommandError) {
        let past = difference.earlier
        let now = difference.later
        guard now == nil || !options.isDeletedOnly else { return }
        var step = UndoStep(
            key: difference.key, expected: now?.modRevision ?? 0, isDeletion: past == nil)
        if let past {
            step.value = past.value
            step.lease = past.lease
        }
        if let now {
            step.previousValue = now.value
            step.previousLease = now.lease
        }
        let hasLostLease = try leases?.exists(step.lease) == false
        if hasLostLease {
            step.lease = 0
            // Skip the key if an earlier undo has already restored it without its lease.
            guard now?.value != step.value || now?.lease != 0 else { return }
        }
        let earlier = past == nil ? nil : difference.object
        let present = past == nil ? difference.object : now.flatMap { KubernetesObject($0.value) }
        var protection = obstacle
        if protection == nil, !options.isForced {
            protection = UndoProtection(step, past: earlier, present: present)
        }
        // If the lease has ended, a missing key would have expired anyway. But an existing key that is skipped keeps a
        // wrong value, so it counts as protected.
        if protection == nil, hasLostLease, now != nil, !options.detachesLeases {
            protection = .leaseEnded
        }
        if let protection {
            try owners.keep(past: earlier, present: present)
            return try leaveAlone(step, difference.object, because: protection)
        }
        if hasLostLease {
            report.addLostLease(step, difference.object, isSkipped: !options.detachesLeases)
            guard options.detachesLeases else { return }
        }
        if let present { return try owners.postpone(step, past: earlier, present: present) }
        if let earlier { try owners.restore(earlier) }
        try accept(step, difference.object)
    }

    /// Records the owners of an unchanged object, since an earlier undo may have recreated it but not its owner.
    func addUnchanged(_ value: Bytes) throws(CommandError) {
        guard !options.isForced, !options.isDeletedOnly, let object = KubernetesObject(value) else {
            return
        }
        try owners.restore(object)
    }

    /// Completes the plan, and prints its summary.
    func finish() throws(CommandError) -> UndoPlan {
        try owners.forEach { (step, protection) throws(CommandError) in
            let object = step.object
            if let protection { return try leaveAlone(step, object, because: protection) }
            if step.isDeletion || object?.uid != KubernetesObject(step.previousValue)?.uid {
                report.removedObjectCount += 1
            }
            try accept(step, object)
        }
        report.summarize(detachesLeases: options.detachesLeases, isForced: options.isForced)
        return plan
    }

    private func accept(_ step: UndoStep, _ object: KubernetesObject?) throws(CommandError) {
        report.addPlanned(step, object)
        try plan.add(step, object: object)
    }

    private func leaveAlone(
        _ step: UndoStep, _ object: KubernetesObject?, because protection: UndoProtection
    ) throws(CommandError) {
        let isEvent =
            step.previousLease != 0
            && KubernetesObject.isEvent(key: step.key, value: step.previousValue)
        if !isEvent {
            plan.header.protectedCount += 1
            try plan.addUnwritten(step, because: protection)
        }
        report.addProtected(step, object, protection, isEvent: isEvent)
    }
}
