// Time.swift: the testbed's clock, and waiting.
// Belongs here: real time since the start. Never here: how long anything may take (Scenario.swift).

import Machine
import SimulationShared

private let start = MonotonicClock.nanoseconds

extension Moment {
    /// The time elapsed since the first use of this property.
    static var now: Moment {
        let start = start
        return Moment(microseconds: (MonotonicClock.nanoseconds - start) / 1000)
    }

    /// Microseconds since this moment.
    var age: UInt64 { Moment.now.since(self) }

    /// The moment as reports name it, such as `1.25 s`.
    var text: String { durationText(microseconds) }
}

/// Microseconds as seconds, with at most two decimals.
func durationText(_ microseconds: UInt64) -> String {
    let hundredths = microseconds / 10_000 % 100
    let decimals = hundredths == 0 ? "" : hundredths < 10 ? ".0\(hundredths)" : ".\(hundredths)"
    return "\(microseconds / 1_000_000)\(decimals) s"
}

func sleep(microseconds: UInt64) async throws {
    try await Task.sleep(for: .microseconds(microseconds))
}

/// Polls a condition; false if it does not hold within the limit, which is in microseconds.
///
/// Many conditions concern other processes, which send no event when they stop or start to serve.
@discardableResult
func wait(atMost limit: UInt64 = .max, until condition: () async throws -> Bool) async throws
    -> Bool
{
    let began = Moment.now
    while try await !condition() {
        guard began.age < limit else { return false }
        try await sleep(microseconds: .milliseconds(began.age < .seconds(1) ? 5 : 25))
    }
    return true
}

/// Runs blocking work on a dedicated thread.
func onThread<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { continuation in
        _ = SystemThread("blocking call") { continuation.resume(returning: work()) }
    }
}
