// UndoExecution.swift: sends the steps of an undo as guarded transactions.
// Belongs here: batches, conflicts, and leases that end meanwhile. Never here: making the plan (UndoCommand.swift).
// Each write is conditional on the key's mod revision, so repeating a transaction is safe, and so is resuming.

internal import Calls
internal import Etcd
internal import Offline
internal import Transport

/// Applies a plan with the caller's own permissions; confined to its thread.
final class UndoExecution {
    /// Below etcd's default of 1.5 MiB for a request.
    private static let bytesMax = 512 << 10
    /// Transactions in flight, which share the cluster's fsyncs.
    private static let concurrency = 8
    /// Attempts of one transaction.
    ///
    /// It fails again only if a key changes between two of them.
    private static let attemptsMax = 4
    private static let shownMax: Int64 = 100

    private let plan: UndoPlan
    private let client: ClusterClient
    private let leases: LeaseCheck
    /// The default of `--max-txn-ops`; lowered if the server's is.
    private var countMax = 128

    init(_ plan: UndoPlan, client: ClusterClient) {
        (self.plan, self.client, leases) = (plan, client, LeaseCheck(client))
    }

    func run() throws(OfflineError) {
        let progress = Progress("writing", total: UInt64(clamping: plan.header.stepCount))
        while case let batches = try plan.take(
            Self.concurrency, countMax: countMax, bytesMax: Self.bytesMax),
            !batches.isEmpty
        {
            let answers: [TxnAnswer] = client.attemptTogether(.txn, batches.map(request))
            for (index, steps) in batches.enumerated()
            where index >= answers.count || !answers[index].succeeded {
                try apply(steps)
            }
            try plan.saveProgress()
            progress.update(UInt64(clamping: plan.header.doneCount))
        }
        progress.finish()
    }

    private func apply(_ steps: [UndoStep]) throws(OfflineError) {
        var steps = steps
        for _ in 0..<Self.attemptsMax where !steps.isEmpty {
            let answer: TxnAnswer
            do throws(ClientError) {
                answer = try client.attempt(.txn, request(for: steps))
            } catch {
                return try recover(from: error, steps)
            }
            guard !answer.succeeded else { return }
            steps = try withoutConflicts(steps)
        }
        if steps.count > 1 { return try applyHalves(steps) }
        if let step = steps.first { skip(step, "another client keeps creating and deleting it") }
    }

    private func applyHalves(_ steps: [UndoStep]) throws(OfflineError) {
        try apply(Array(steps[..<(steps.count / 2)]))
        try apply(Array(steps[(steps.count / 2)...]))
    }

    private func request(for steps: [UndoStep]) -> [UInt8] {
        let txn = TxnRequest.with {
            $0.compare = steps.map { step in
                .with {
                    ($0.key, $0.target, $0.operand) = (step.key, .mod, .modRevision(step.expected))
                }
            }
            $0.success = steps.map { step in
                step.isDeletion
                    ? .deleteRange(.with { $0.key = step.key })
                    : .put(
                        .with { ($0.key, $0.value, $0.lease) = (step.key, step.value, step.lease) })
            }
        }
        return txn.encoded()
            + UndoLabel.with { $0.text = Bytes(Array(plan.header.label.utf8.prefix(256))) }
            .encoded()
    }

    private func recover(from error: ClientError, _ steps: [UndoStep]) throws(OfflineError) {
        guard case .refused(let status) = error else { throw .refused(RowText.line("\(error)")) }
        let isTooLarge =
            [EtcdError.tooManyOperations.status, EtcdError.requestTooLarge.status].contains(status)
            || status.message.contains("larger than max")
        if isTooLarge, steps.count > 1 {
            if status == EtcdError.tooManyOperations.status { countMax = steps.count / 2 }
            return try applyHalves(steps)
        }
        if isTooLarge { return skip(steps[0], "it is larger than --max-request-bytes allows") }
        if status == EtcdError.leaseNotFound.status {
            let kept = try withoutLostLeases(steps)
            if kept != steps { return try apply(kept) }
        }
        if status == EtcdError.permissionDenied.status {
            let (first, last) = (steps[0].key, steps[steps.count - 1].key)
            throw .refused(
                "permission denied: this user may not write all keys from "
                    + "\(RowText.readable(first, keepsLines: false)) to \(RowText.readable(last, keepsLines: false))"
            )
        }
        try EndpointFlags.asking { () throws(ClientError) in throw error }
    }

    private func withoutLostLeases(_ steps: [UndoStep]) throws(OfflineError) -> [UndoStep] {
        leases.forget()
        var kept: [UndoStep] = []
        for var step in steps {
            if try !leases.exists(step.lease) {
                step.lease = 0
                guard plan.header.detachesLeases else {
                    skip(step, "its lease has ended since the plan was made")
                    continue
                }
            }
            kept.append(step)
        }
        return kept
    }

    /// The steps whose keys are still as the plan found them; the others are done already, or somebody else's.
    private func withoutConflicts(_ steps: [UndoStep]) throws(OfflineError) -> [UndoStep] {
        let request = TxnRequest.with {
            $0.success = steps.map { step in
                .range(.with { ($0.key, $0.keysOnly) = (step.key, true) })
            }
        }
        let answer: TxnAnswer = try client.call(.txn, request)
        guard answer.operations.count == steps.count else {
            throw .refused("the server's response is incomplete")
        }
        var kept: [UndoStep] = []
        for (step, operation) in zip(steps, answer.operations) {
            guard operation.kvs.first?.modRevision ?? 0 != step.expected else {
                kept.append(step)
                continue
            }
            let found =
                (try client.call(.range, RangeRequest.with { $0.key = step.key }) as RangeAnswer)
                .kvs.first
            guard found?.value != (step.isDeletion ? nil : step.value) else { continue }
            skip(step, "it has changed since the plan was made")
        }
        return kept
    }

    private func skip(_ step: UndoStep, _ reason: String) {
        plan.header.skippedCount += 1
        guard plan.header.skippedCount <= Self.shownMax else { return }
        Console.warn(
            "martlet: left \(RowText.readable(step.key, keepsLines: false)) alone: \(reason)")
    }
}

/// Tells which leases the cluster still has.
final class LeaseCheck {
    private static let knownMax = 100_000

    /// What is needed of a LeaseTimeToLiveResponse.
    private struct Remaining: FieldMessage {
        var seconds: Int64 = 0

        static var empty: Self { Self() }

        mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
            try fields.field(3, &seconds)
        }
    }

    private let client: ClusterClient
    private var known: [Int64: Bool] = [:]

    init(_ client: ClusterClient) { self.client = client }

    /// True also for 0, which is no lease.
    func exists(_ lease: Int64) throws(OfflineError) -> Bool {
        guard lease != 0 else { return true }
        if let exists = known[lease] { return exists }
        if known.count >= Self.knownMax { forget() }
        let remaining: Remaining = try client.call(
            .leaseTimeToLive, LeaseTimeToLiveRequest.with { $0.id = lease })
        known[lease] = remaining.seconds >= 0
        return remaining.seconds >= 0
    }

    func forget() { known = [:] }
}
