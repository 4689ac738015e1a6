// StormChecker.swift: checks that a program pauses between attempts that fail.
// Belongs here: counting successes and failures. Never here: causing them (Injector+Network.swift).

import Calls
import Etcd
import SimulationShared

final class StormChecker: Checker {
    /// The attempts of the processes that share a lane, as each `curl` of a script does, in one second.
    private struct Second {
        var began = Moment.now
        var failures = 0
        var successes = 0
        /// The most successes of any second, or the most watches at once; each may fail without being a retry.
        var peak = 0
        /// The number of stormy seconds directly before this one.
        var stormyBefore = 0

        var isStormy: Bool { failures > StormChecker.failuresMax + 2 * peak }
    }

    private static let failuresMax = 100
    private static let secondsMin = 3

    private let journal: Journal
    /// The number of watches on each open stream.
    private var watchCounts: [ObjectIdentifier: Int] = [:]
    private var seconds: [Int: Second] = [:]
    private(set) var failureCount = 0

    init(_ journal: Journal) { self.journal = journal }

    var expectations: [Expectation] { [] }

    func observe(_ observation: Observation) {
        let stream = ObjectIdentifier(observation.call)
        if case .ended = observation { watchCounts[stream] = nil }
        switch observation {
        case .ended(let call, .broken): failed(call.client)
        case .ended(let call, .status(let status)) where status != .ok: failed(call.client)
        case .response(let call, let message) where call.method == .watch:
            let response = ReceivedWatchResponse(valid: message) ?? .empty
            watchCounts[stream, default: 0] +=
                (response.created ? 1 : 0) - (response.canceled ? 1 : 0)
            if response.compactRevision > 0 || response.created && response.canceled {
                failed(call.client)
            } else if response.created {
                var second = current(of: call.client)
                second.peak = max(second.peak, watchCounts.values.reduce(0, +))
                seconds[call.client.lane] = second
            }
        default: break
        }
    }

    func observe(_ execution: Execution, of call: Call) {
        // A loop that succeeds with one request and fails with the next is a storm too.
        var second = current(of: call.client)
        if second.failures == 0 { second.successes += 1 }
        seconds[call.client.lane] = second
    }

    /// Counts a failed call or a rejected connection.
    func failed(_ client: Client) {
        guard journal.cause != nil else { return }
        failureCount += 1
        var second = current(of: client)
        second.failures += 1
        seconds[client.lane] = second
        guard second.isStormy, second.stormyBefore + 1 >= Self.secondsMin else { return }
        let evidence = [
            "Until \(Moment.now.text), at least \(second.failures) of its attempts failed in each of "
                + "\(Self.secondsMin) seconds in a row.",
            "It had never had more than \(second.peak) watches, or successful requests in a second.",
        ]
        journal.report(.retryStorm, in: client, evidence)
    }

    private func current(of client: Client) -> Second {
        guard let last = seconds[client.lane] else { return Second() }
        guard last.began.age >= .seconds(1) else { return last }
        let continues = last.isStormy && last.began.age < .seconds(2)
        return Second(
            peak: max(last.peak, last.successes),
            stormyBefore: continues ? last.stormyBefore + 1 : 0)
    }

    func evaluate() {}

    func forget() { seconds = [:] }
}
