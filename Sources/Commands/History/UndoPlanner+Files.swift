// UndoPlanner+Files.swift: builds a new plan from the steps of a plan file and the current state of their keys.
// Belongs here: the reversal of an undo, and the plans of earlier releases. Never here: the rules (UndoPlanner.swift).
// Neither needs the cluster's history, so both work after a compaction.

internal import Etcd
internal import Offline
internal import Transport

extension UndoPlanner {
    /// Maximum keys read per batch; kept small because values can be large.
    private static let readCountMax = 64

    /// Plans to restore the keys that an undo wrote to their values before that undo.
    func addReversal(of source: UndoPlan, client: ClusterClient) throws(CommandError) {
        let header = source.header
        defer { source.header = header }
        source.header.rank = 0
        source.header.number = 0
        source.header.doneCount = 0
        source.header.stepCount = header.sentCount
        var position: Int64 = 0
        try Self.forEachRemainingStep(of: source, client) { (step, now) throws(CommandError) in
            position += 1
            guard position <= header.sentCount, try !source.isUnwritten(step),
                let difference = KeyDifference(key: step.key, earlier: step.previous, later: now)
            else { return }
            let isRewritten =
                position <= header.doneCount && now?.modRevision ?? 0 > header.doneRevision
            guard now?.value != step.result?.value || isRewritten else {
                return try add(difference)
            }
            // In the last batch of an interrupted undo, a changed key may never have been written by the undo.
            guard position <= header.doneCount else {
                return try add(difference, obstacle: .uncertain)
            }
            try add(difference, obstacle: options.isForced ? nil : .changed)
        }
    }

    /// Plans the remaining steps of a plan from an earlier release, which did not protect keys.
    func addRemainder(of source: UndoPlan, client: ClusterClient) throws(CommandError) {
        try Self.forEachRemainingStep(of: source, client) { (step, now) throws(CommandError) in
            guard let difference = KeyDifference(key: step.key, earlier: step.result, later: now)
            else { return }
            let hasChanged = now?.modRevision ?? 0 != step.expected
            try add(difference, obstacle: hasChanged ? .changed : nil)
        }
    }

    private static func forEachRemainingStep(
        of plan: UndoPlan, _ client: ClusterClient,
        _ body: (UndoStep, _ now: WireKeyValue?) throws(CommandError) -> Void
    ) throws(CommandError) {
        while case let steps = try plan.take(countMax: readCountMax, bytesMax: 4 << 20),
            !steps.isEmpty
        {
            let requests = steps.map { step in RangeRequest.with { $0.key = step.key }.encoded() }
            let responses = try EndpointFlags.withClientErrors {
                () throws(ClientError) -> [ReceivedRangeResponse] in
                let results: [Result<ReceivedRangeResponse, ClientError>] =
                    try client.attemptPipelined(
                        .range, requests)
                return try results.map { (result) throws(ClientError) in try result.get() }
            }
            for (step, response) in zip(steps, responses) { try body(step, response.kvs.first) }
        }
    }
}
