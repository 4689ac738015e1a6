// RefusalChecker.swift: whether calls were refused only for reasons that there were.
// Belongs here: missing keys, want of space, the form of requests. Never here: compaction, leases and permissions,
// which have checkers of their own.
// Source: Rules.md P4, P6, T5 to T7, T11, T14; the texts are those of etcd's rpctypes/error.go.

@testable import Etcd

/// Since when calls may be refused for want of space, in microseconds; nil where there was enough all the time.
package struct Shortage: Hashable, Sendable {
    /// A disk was full, or the quota was used up: then puts and grants of leases are refused.
    package var ofSpace: UInt64?
    /// A log on a full disk got no more room: then all that has to be written down is refused.
    package var ofLog: UInt64?
    /// Members have small memory limits, so a response that cannot be streamed may be too large.
    package var ofMemory = false

    package init(ofSpace: UInt64? = nil, ofLog: UInt64? = nil) {
        self.ofSpace = ofSpace
        self.ofLog = ofLog
    }
}

/// Judges refusals.
package struct RefusalChecker {
    private let linearization: Linearization
    private let shortage: Shortage
    /// Keys that calls of unknown outcome or leases may have changed: their absence proves nothing.
    private let uncertainKeys: Footprint
    /// For each revision the earliest start of a call that made it or a later one.
    private var earliest: [UInt64] = []

    package init(_ linearization: Linearization, shortage: Shortage = Shortage()) {
        self.linearization = linearization
        self.shortage = shortage
        let keys = linearization.store.keys
        var ranges: [Range<Int>] = []
        for operation in linearization.history.operations {
            if case .unknown = operation.outcome {
                ranges += Footprint(operation.request, keys: keys).ranges
            }
            ranges += Footprint(leased: operation.request, keys: keys).ranges
        }
        uncertainKeys = Footprint(ranges)
        var minimum = UInt64.max
        for writer in self.linearization.writers.reversed() {
            switch writer {
            case .operation(let position):
                minimum = min(minimum, self.linearization.history.operations[position].invoked)
            case .expiry: minimum = 0
            }
            earliest.append(minimum)
        }
        earliest.reverse()
    }

    /// All violations, in the order of the history.
    package func check() -> [Violation] {
        linearization.history.operations.compactMap { operation in
            switch operation.outcome {
            case .refused(let time, .keyNotFound): checkAbsence(operation, at: time)
            case .refused(let time, .other(let text)): checkReason(operation, text, at: time)
            case .refused, .answered, .unknown: nil
            }
        }
    }

    private func checkAbsence(_ operation: Operation, at time: UInt64) -> Violation? {
        let from = linearization.knowledge.newest(before: operation.invoked)?.revision ?? 1
        let through = newest(begunBy: time)
        let preservedKeys = Self.preservedKeys(operation.request)
        let isJustified = preservedKeys.contains { wasAbsent($0, from: from, through: through) }
        guard !isJustified else { return nil }
        return Violation(
            .refusal, operations: [operation.number],
            "\(Describe.operation(operation)) found no key, but from revision \(from) to"
                + " \(through) every key that it preserves existed")
    }

    private func checkReason(
        _ operation: Operation, _ text: String, at time: UInt64
    ) -> Violation? {
        guard !mayRefuse(operation.request, text, at: time) else { return nil }
        return Violation(
            .refusal, operations: [operation.number],
            "\(Describe.operation(operation)) was rejected at \(time) without a valid reason: \(text)"
        )
    }

    /// Whether there may have been a reason that depends on no key.
    ///
    /// Overload, elections and timeouts leave open what becomes of a call: those are unknown outcomes.
    private func mayRefuse(_ request: Request, _ text: String, at time: UInt64) -> Bool {
        guard let error = EtcdError(rawValue: text) else { return text == SimulatedCall.refused }
        switch error {
        case .noSpace:
            let since = request.needsSpace ? shortage.ofSpace : shortage.ofLog
            return since.map { $0 <= time } ?? false
        // The logs of worlds have so small segments that one change of many pages may not fit.
        case .requestTooLarge: return request.isLogged
        case .responseTooLarge: return shortage.ofMemory
        case .emptyKey, .valueProvided, .leaseProvided, .duplicateKey, .tooManyOperations,
            .leaseTTLTooLarge:
            return request.isMalformed
        // `GrantChecker` judges what users are refused.
        case .permissionDenied, .invalidAuthToken, .authRevisionOld, .userNameEmpty, .userNotFound:
            return true
        case .notSupportedForLearner: return true
        default: return false
        }
    }

    /// The newest revision that may have existed at a time.
    private func newest(begunBy time: UInt64) -> Int64 {
        var low = 0
        var high = earliest.count
        while low < high {
            let middle = (low + high) / 2
            if earliest[middle] <= time { low = middle + 1 } else { high = middle }
        }
        return Int64(low) + 1
    }

    private func wasAbsent(_ key: [UInt8], from: Int64, through: Int64) -> Bool {
        guard let number = linearization.store.keys.number(of: key) else { return true }
        if uncertainKeys.overlaps(Footprint([number..<number + 1])) { return true }
        if linearization.store.version(number, at: from) == nil { return true }
        return linearization.store.versions[number].contains {
            !$0.isLive && $0.modRevision > from && $0.modRevision <= through
        }
    }

    private static func preservedKeys(_ request: Request) -> [[UInt8]] {
        switch request {
        case .put(let put): put.ignoreValue || put.ignoreLease ? [put.key] : []
        case .txn(let txn):
            (txn.success + txn.failure).flatMap { step -> [[UInt8]] in
                switch step {
                case .put(let put): preservedKeys(.put(put))
                case .txn(let inner): preservedKeys(.txn(inner))
                case .range, .deleteRange: []
                }
            }
        default: []
        }
    }
}
