// UndoExecution.swift: sends the steps of an undo as guarded transactions.
// Belongs here: pipelining, conflicts, and leases that expire meanwhile. Never here: planning (UndoPlanner.swift).
// Each write is conditional on the key's mod revision, so it applies only to the state that the planner checked, and
// both retrying a transaction and resuming an undo are safe.
// Each key gets its own revision, because Kubernetes uses the revision as the object's resourceVersion, and a watch
// that resumes after one object would miss other objects of the same revision.

internal import Calls
internal import Etcd
internal import Offline
internal import Transport

/// Applies a plan with the caller's own permissions; confined to its thread.
final class UndoExecution {
    /// Limits on the number and total size of pipelined transactions, which share the cluster's fsyncs.
    private static let countMax = 512
    private static let bytesMax = 4 << 20

    private let plan: UndoPlan
    private let client: ClusterClient
    private let report: UndoReport
    private let label: [UInt8]
    /// The steps of the current batch that were not applied.
    private var unwritten: [(step: UndoStep, reason: UndoProtection?)] = []

    init(_ plan: UndoPlan, client: ClusterClient, report: UndoReport) {
        self.plan = plan
        self.client = client
        self.report = report
        label = UndoLabel.with { $0.text = Bytes(Array(plan.header.label.utf8.prefix(256))) }
            .encoded()
    }

    func run() throws(CommandError) {
        let progress = Progress("writing", total: UInt64(clamping: plan.header.stepCount))
        // All steps of a batch have the same rank, so their order does not matter.
        while case let before = plan.header,
            case let steps = try plan.take(countMax: Self.countMax, bytesMax: Self.bytesMax),
            !steps.isEmpty
        {
            try send(steps, after: before)
            progress.update(UInt64(clamping: plan.header.doneCount))
        }
        progress.finish()
    }

    /// Records that a batch is in doubt, applies it, and records its outcomes, which `--reverse` relies on.
    private func send(_ steps: [UndoStep], after header: UndoHeader) throws(CommandError) {
        var pending = header
        let isRepeated = header.sentCount > header.doneCount
        if !isRepeated {
            // If the cluster cannot be reached, this fails before anything is in doubt.
            let probe = RangeRequest.with {
                $0.key = steps[0].key
                $0.countOnly = true
            }
            pending.sentRevision =
                (try client.call(.range, probe) as ReceivedHeaderResponse).header.revision
            pending.sentCount = plan.header.doneCount
        }
        plan.header.sentCount = pending.sentCount
        plan.header.sentRevision = pending.sentRevision
        try plan.commit(pending) { () throws(CommandError) in
            for step in steps where isRepeated { try plan.removeUnwritten(step) }
        }
        unwritten = []
        do throws(CommandError) {
            try apply(steps)
        } catch {
            // Record refused steps only for a first attempt: a repeated step may have been applied before.
            try plan.commit(pending) { () throws(CommandError) in
                for (step, _) in unwritten where !isRepeated {
                    try plan.addUnwritten(step, because: nil)
                }
            }
            throw error
        }
        try plan.commit(plan.header) { () throws(CommandError) in
            for (step, reason) in unwritten { try plan.addUnwritten(step, because: reason) }
        }
    }

    private func apply(_ steps: [UndoStep]) throws(CommandError) {
        let requests = steps.map(request)
        let results = try EndpointFlags.withClientErrors {
            () throws(ClientError) -> [Result<ReceivedTxnResponse, ClientError>] in
            try client.attemptPipelined(.txn, requests)
        }
        var detached: [UndoStep] = []
        var matching: [UndoStep] = []
        var failure: (error: ClientError, key: Bytes)?
        for (var step, result) in zip(steps, results) {
            if case .success(let response) = result {
                plan.header.doneRevision = max(plan.header.doneRevision, response.header.revision)
            }
            switch result {
            case .success(let response) where response.succeeded:
                plan.header.written.add(step.action)
            case .success(let response) where hasResult(step, response): matching.append(step)
            case .success: skip(step, because: .changed)
            case .failure(.refused(EtcdError.leaseNotFound.status)) where step.lease != 0:
                step.lease = 0
                if plan.header.detachesLeases {
                    detached.append(step)
                } else {
                    skip(step, because: .leaseEnded)
                }
            case .failure(.refused(let status)) where status.isMessageTooLarge:
                skip(step, because: .tooLarge)
            case .failure(let error):
                if error == .refused(EtcdError.permissionDenied.status) {
                    unwritten.append((step, nil))
                }
                failure = failure ?? (error, step.key)
            }
        }
        if !matching.isEmpty { try attribute(matching) }
        if let failure { try fail(with: failure.error, on: failure.key) }
        if !detached.isEmpty { try apply(detached) }
    }

    /// For steps whose result is already present, determines whether an earlier attempt or another client wrote it.
    private func attribute(_ steps: [UndoStep]) throws(CommandError) {
        let revision = plan.header.sentRevision
        let requests = steps.map { step in
            RangeRequest.with {
                $0.key = step.key
                $0.revision = revision
                $0.keysOnly = true
            }
            .encoded()
        }
        let results = try EndpointFlags.withClientErrors {
            () throws(ClientError) -> [Result<ReceivedRangeResponse, ClientError>] in
            try client.attemptPipelined(.range, requests)
        }
        for (step, result) in zip(steps, results) {
            // If `sentRevision` is compacted, the writer is unknown, and the step counts as applied.
            if case .success(let response) = result,
                response.kvs.first?.modRevision ?? 0 != step.expected
            {
                unwritten.append((step, nil))
            } else {
                plan.header.written.add(step.action)
            }
        }
    }

    private func request(for step: UndoStep) -> [UInt8] {
        let txn = TxnRequest.with {
            $0.compare = [
                .with {
                    $0.key = step.key
                    $0.target = .mod
                    $0.operand = .modRevision(step.expected)
                }
            ]
            $0.success = [
                step.isDeletion
                    ? .deleteRange(.with { $0.key = step.key })
                    : .put(
                        .with {
                            $0.key = step.key
                            $0.value = step.value
                            $0.lease = step.lease
                        })
            ]
            $0.failure = [.range(.with { $0.key = step.key })]
        }
        return txn.encoded() + label
    }

    /// Whether the key of a failed transaction is already as the step would leave it.
    private func hasResult(_ step: UndoStep, _ response: ReceivedTxnResponse) -> Bool {
        guard let operation = response.responses.first else { return false }
        guard let found = operation.kvs.first else { return step.isDeletion }
        return !step.isDeletion && found.value == step.value
            && (found.lease == step.lease || found.lease == 0 && plan.header.detachesLeases)
    }

    private func fail(with error: ClientError, on key: Bytes) throws(CommandError) {
        if case .refused(EtcdError.permissionDenied.status) = error {
            throw .refused(
                "permission denied: this user may not write \(RowText.readable(key, keepsLines: false))"
            )
        }
        try EndpointFlags.withClientErrors { () throws(ClientError) in throw error }
    }

    private func skip(_ step: UndoStep, because reason: UndoProtection) {
        plan.header.skippedCount += 1
        unwritten.append((step, reason))
        report.addSkipped(step, because: reason)
    }
}

extension RPCStatus {
    /// The fixed part of grpc-go's errors for its size limits, which have no code of their own and end with the sizes.
    private static let sizeLimitTexts = [
        "grpc: received message larger than max",
        "grpc: received message after decompression larger than max",
        "grpc: trying to send message larger than max", "trying to send message larger than max",
    ]

    /// Whether a request or its response exceeds a limit of the server, so that no retry can succeed.
    fileprivate var isMessageTooLarge: Bool {
        self == EtcdError.requestTooLarge.status
            || code == .resourceExhausted && Self.sizeLimitTexts.contains { message.hasPrefix($0) }
    }
}
