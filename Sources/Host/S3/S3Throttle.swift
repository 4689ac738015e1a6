// S3Throttle.swift: limits the concurrent requests to a bucket to what it accepts.
// Belongs here: the limit. Never here: retrying (S3Bucket.swift).
// The limit grows by one with each round of successes, and halves with a round that has a failure (AIMD).
// `Retry-After` is ignored: MinIO asks for a minute with every refusal, which would stop the archive for that long.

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
            if successes >= size {
                size = min(size + 1, Self.sizeMax)
                successes = 0
            }
        }

        mutating func noteFailure(sentIn sent: Int) {
            if sent == round {
                size = max(1, size / 2)
                successes = 0
                round = round + 1
            }
        }
    }

    private let monitor = Monitor()
    private let changed = MonitorCondition()
    private var window = Window()
    private var arrived = 0
    private var finished = 0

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

    /// Makes one attempt at a request, and learns from its outcome.
    func attempt<Response>(
        _ send: () throws(S3Error) -> Response
    ) throws(S3Error) -> Response {
        let round = locked { window.round }
        do throws(S3Error) {
            let response = try send()
            locked { window.noteSuccess() }
            return response
        } catch {
            if error.isRetryable { locked { window.noteFailure(sentIn: round) } }
            throw error
        }
    }

    private func locked<Value>(_ body: () -> Value) -> Value {
        monitor.lock()
        defer { monitor.unlock() }
        return body()
    }
}
