// Slowdown.swift: latency and limited bandwidth on client connections.
// Belongs here: delaying bytes. Never here: when that happens (Injector+Background.swift).

import Raft
import SimulationShared

/// The faults that slow down all client connections; each applies to both directions.
final class Slowdown {
    var faults: [Fault] = []
    var random = SeededGenerator(seed: 0)

    fileprivate var bytesPerSecond: UInt64? {
        faults.filter { $0.kind == .bandwidth }.map { $0.amount }.min()
    }

    fileprivate func drawLatency() -> UInt64 {
        faults.filter { $0.kind == .latency }.reduce(0) {
            $0 + $1.amount + random.next(below: $1.jitter + 1)
        }
    }

    /// Waits until a moment, or until no fault is left.
    fileprivate func wait(until due: Moment) async throws {
        while !faults.isEmpty, due > .now {
            for fault in faults { fault.proof = "delayed the program's traffic" }
            try await sleep(microseconds: min(due.since(.now), .milliseconds(50)))
        }
    }
}

/// One direction of a connection; it reads ahead, so that the delays of consecutive chunks overlap.
final class DelayLine {
    private static let queuedBytesMax = 4 << 20

    let socket: Socket
    private let slowdown: Slowdown
    private let queue = AsyncStream<(bytes: [UInt8], due: Moment)>.makeStream()
    private var queuedBytes = 0
    private var current: ArraySlice<UInt8> = []
    private var reader: Task<Void, any Error>?

    init(_ socket: Socket, _ slowdown: Slowdown) {
        self.socket = socket
        self.slowdown = slowdown
        reader = Task {
            defer { queue.continuation.finish() }
            while let bytes = await socket.read() {
                queuedBytes += bytes.count
                queue.continuation.yield(
                    (bytes, Moment.now.after(microseconds: slowdown.drawLatency())))
                try await wait { queuedBytes < Self.queuedBytesMax }
            }
        }
    }

    /// The next bytes, once they are due; nil at the end of the connection.
    func read() async -> [UInt8]? {
        do {
            if current.isEmpty {
                var chunks = queue.stream.makeAsyncIterator()
                guard let chunk = await chunks.next(isolation: #isolation) else { return nil }
                try await slowdown.wait(until: chunk.due)
                current = chunk.bytes[...]
            }
            var part = current
            if let rate = slowdown.bytesPerSecond {
                part = current.prefix(Int(rate / 20) + 1)
                try await slowdown.wait(
                    until: Moment.now.after(microseconds: .seconds(UInt64(part.count)) / rate))
            }
            current = current.dropFirst(part.count)
            queuedBytes = queuedBytes - part.count
            return reader == nil ? nil : Array(part)
        } catch {
            return nil
        }
    }

    /// Closes the socket, and discards the bytes that are still delayed.
    func close() {
        socket.close()
        reader.take()?.cancel()
    }
}
