// RefusalChecker.swift: checks that every rejected call had a valid reason.
// Belongs here: missing keys, lack of space, malformed requests. Never here: compaction, leases and permissions, which
// have their own checkers.
// Source: Rules.md P4, P6, T5 to T7, T11, T14; the texts are those of etcd's rpctypes/error.go.

internal import BinarySearch

@testable import Etcd

/// The shortages of a run that justify rejections; times are in microseconds, and nil if the shortage never occurred.
package struct Shortage: Hashable, Sendable {
    /// When a disk filled up or the quota was exceeded, after which puts and lease grants may be rejected.
    package var ofSpace: UInt64?
    /// When a log on a full disk could no longer grow, after which any write may be rejected.
    package var ofLog: UInt64?
    /// Whether members have small memory limits, in which case a response that cannot be streamed may be too large.
    package var ofMemory = false
    /// The prefix of the only quota rule whose limits can be reached; puts under it may be rejected at any time.
    package var limitedPrefix: [UInt8]?

    package init(ofSpace: UInt64? = nil, ofLog: UInt64? = nil) {
        self.ofSpace = ofSpace
        self.ofLog = ofLog
    }
}

package struct RefusalChecker {
    private let linearization: Linearization
    private let shortage: Shortage
    /// Keys that a call with an unknown outcome or a lease expiry may have changed, and so may be absent at any time.
    private let uncertainKeys: Footprint
    /// For each revision from 2 on, the earliest time at which its writer or that of any later revision was invoked.
    ///
    /// A lease expiry has no invocation, and counts as time 0.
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

    /// Returns all violations, in history order.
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

    /// Whether a rejection that does not depend on any key may be justified.
    ///
    /// Overload, elections and timeouts are not handled here, because the history records them as unknown outcomes.
    private func mayRefuse(_ request: Request, _ text: String, at time: UInt64) -> Bool {
        guard let error = EtcdError(rawValue: text) else { return text == SimulatedCall.refused }
        switch error {
        case .noSpace:
            if let prefix = shortage.limitedPrefix, request.putsKey(under: prefix) { return true }
            let since = request.needsSpace ? shortage.ofSpace : shortage.ofLog
            return since.map { $0 <= time } ?? false
        // Simulated log segments are so small that one change of many pages may not fit.
        case .requestTooLarge: return request.isLogged
        case .responseTooLarge: return shortage.ofMemory
        case .emptyKey, .valueProvided, .leaseProvided, .duplicateKey, .tooManyOperations,
            .leaseTTLTooLarge:
            return request.isMalformed
        // `GrantChecker` checks authorization errors.
        case .permissionDenied, .invalidAuthToken, .authRevisionOld, .userNameEmpty, .userNotFound:
            return true
        case .notSupportedForLearner: return true
        default: return false
        }
    }

    /// The newest revision that may have existed at a time.
    private func newest(begunBy time: UInt64) -> Int64 {
        Int64(earliest.indices.partitionPoint { earliest[$0] <= time }) + 1
    }

    private func wasAbsent(_ key: [UInt8], from: Int64, through: Int64) -> Bool {
        guard let number = linearization.store.keys.number(of: key) else { return true }
        if uncertainKeys.overlaps(Footprint([number..<number + 1])) { return true }
        if linearization.store.version(number, at: from) == nil { return true }
        return linearization.store.versions[number].contains {
            !$0.isLive && $0.modRevision > from && $0.modRevision <= through
        }
    }

    /// The keys that the request puts with `ignoreValue` or `ignoreLease`, and which must therefore exist.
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
