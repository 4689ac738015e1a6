// S3Throttle.swift: limits the concurrent requests to a bucket to what it accepts.
// Belongs here: the limit, and the pause that a bucket asks for. Never here: retrying (S3Bucket.swift).
// The limit grows by one with each round of successes, and halves with a round that has a failure (AIMD).

internal import Machine
internal import Storage

/// Admits the requests of any number of threads in the order of their arrival.
final class S3Throttle: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    /// The number of requests that may be in flight.
    struct Window {
        static let sizeMax = 32

        private(set) var size = 8
        /// Counts the decreases, so that requests which fail together cause only one.
        private(set) var round = 0
        private var successes = 0

        mutating func noteSuccess() {
            successes += 1
            if successes >= size { (size, successes) = (min(size + 1, Self.sizeMax), 0) }
        }

        mutating func noteFailure(sentIn sent: Int) {
            if sent == round { (size, successes, round) = (max(1, size / 2), 0, round + 1) }
        }
    }

    /// The longest `Retry-After` that is obeyed, so that one wrong header cannot stop the backup for long.
    private static let pauseSecondsMax: UInt64 = 30

    private let monitor = Monitor()
    private let changed = MonitorCondition()
    private var window = Window()
    private var arrived = 0
    private var finished = 0
    private var pausedUntil: UInt64 = 0

    /// Blocks until a request may begin; it keeps its slot until `leave`, so that none replaces it while it backs off.
    func enter() {
        monitor.lock()
        defer { monitor.unlock() }
        let ticket = arrived
        arrived += 1
        while ticket >= finished + window.size { changed.wait(monitor) }
    }

    func leave() {
        locked {
            finished += 1
            changed.broadcast()
        }
    }

    /// Makes one attempt at a request, after any pause that the bucket has asked for, and learns from its outcome.
    func attempt<Response>(
        stopping: StopSignal, _ send: () throws(S3Error) -> Response
    ) throws(S3Error) -> Response {
        guard stopping.pause(until: locked { pausedUntil }) else { throw .stopped }
        let round = locked { window.round }
        do throws(S3Error) {
            let response = try send()
            locked { window.noteSuccess() }
            return response
        } catch {
            guard error.isRetryable else { throw error }
            locked {
                window.noteFailure(sentIn: round)
                guard case .refused(let refusal) = error else { return }
                let pause = min(refusal.retryAfterSeconds, Self.pauseSecondsMax) * 1_000_000_000
                pausedUntil = max(pausedUntil, MonotonicClock.nanoseconds + pause)
            }
            throw error
        }
    }

    private func locked<Value>(_ body: () -> Value) -> Value {
        monitor.lock()
        defer { monitor.unlock() }
        return body()
    }
}
