// UndoExecution.swift: sends the steps of an undo as guarded transactions.
// Belongs here: pipelining, conflicts, and leases that end meanwhile. Never here: making the plan (UndoPlanner.swift).
// Each write is conditional on the key's mod revision. So the key is still as the planner checked it, and repeating a
// transaction is safe, and so is resuming.
// Each key gets its own revision: Kubernetes uses it as the object's resourceVersion, and a watch that resumes at one
// does not return the other objects of that revision.

internal import Calls
internal import Etcd
internal import Offline
internal import Transport

/// Applies a plan with the caller's own permissions; confined to its thread.
final class UndoExecution {
    /// Transactions in flight, which share the cluster's fsyncs, and their total size.
    private static let countMax = 512
    private static let bytesMax = 4 << 20

    private let plan: UndoPlan
    private let client: ClusterClient
    private let report: UndoReport
    private let label: [UInt8]

    init(_ plan: UndoPlan, client: ClusterClient, report: UndoReport) {
        (self.plan, self.client, self.report) = (plan, client, report)
        label = UndoLabel.with { $0.text = Bytes(Array(plan.header.label.utf8.prefix(256))) }
            .encoded()
    }

    func run() throws(OfflineError) {
        let progress = Progress("writing", total: UInt64(clamping: plan.header.stepCount))
        // The steps that are sent together have one rank, so their order does not matter.
        while case let steps = try plan.take(countMax: Self.countMax, bytesMax: Self.bytesMax),
            !steps.isEmpty
        {
            try apply(steps)
            try plan.saveProgress()
            progress.update(UInt64(clamping: plan.header.doneCount))
        }
        progress.finish()
    }

    private func apply(_ steps: [UndoStep]) throws(OfflineError) {
        let requests = steps.map(request)
        let results = try EndpointFlags.asking {
            () throws(ClientError) -> [Result<TxnAnswer, ClientError>] in
            try client.attemptTogether(.txn, requests)
        }
        var detached: [UndoStep] = []
        var failure: (error: ClientError, key: Bytes)?
        for (var step, result) in zip(steps, results) {
            switch result {
            case .success(let answer) where answer.succeeded || isDone(step, answer):
                plan.header.written.add(step.action)
            case .success:
                skip(
                    step, reason: UndoProtection.changed.rawValue,
                    UndoProtection.changed.explanation)
            case .failure(.refused(EtcdError.leaseNotFound.status)) where step.lease != 0:
                step.lease = 0
                if plan.header.detachesLeases {
                    detached.append(step)
                } else {
                    skip(step, reason: "lease-ended", "its lease has ended since the plan was made")
                }
            case .failure(.refused(let status))
            where status == EtcdError.requestTooLarge.status
                || status.message.contains("larger than max"):
                skip(step, reason: "too-large", "it is larger than --max-request-bytes allows")
            case .failure(let error): failure = failure ?? (error, step.key)
            }
        }
        if let failure { try fail(with: failure.error, on: failure.key) }
        if !detached.isEmpty { try apply(detached) }
    }

    private func request(for step: UndoStep) -> [UInt8] {
        let txn = TxnRequest.with {
            $0.compare = [
                .with {
                    ($0.key, $0.target, $0.operand) = (step.key, .mod, .modRevision(step.expected))
                }
            ]
            $0.success = [
                step.isDeletion
                    ? .deleteRange(.with { $0.key = step.key })
                    : .put(
                        .with { ($0.key, $0.value, $0.lease) = (step.key, step.value, step.lease) })
            ]
            $0.failure = [.range(.with { $0.key = step.key })]
        }
        return txn.encoded() + label
    }

    /// Whether a transaction failed only because an earlier attempt had succeeded.
    private func isDone(_ step: UndoStep, _ answer: TxnAnswer) -> Bool {
        guard let operation = answer.operations.first else { return false }
        guard let found = operation.kvs.first else { return step.isDeletion }
        return !step.isDeletion && found.value == step.value
            && (found.lease == step.lease || found.lease == 0 && plan.header.detachesLeases)
    }

    private func fail(with error: ClientError, on key: Bytes) throws(OfflineError) {
        if case .refused(EtcdError.permissionDenied.status) = error {
            throw .refused(
                "permission denied: this user may not write \(RowText.readable(key, keepsLines: false))"
            )
        }
        try EndpointFlags.asking { () throws(ClientError) in throw error }
    }

    private func skip(_ step: UndoStep, reason: String, _ explanation: String) {
        plan.header.skippedCount += 1
        report.addSkipped(step, reason: reason, explanation)
    }
}
