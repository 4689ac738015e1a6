// SnapshotSender.swift: sends a snapshot, or individual pages, to another member on a dedicated thread.
// Belongs here: rate limiting and backpressure. Never here: choosing the pages (Storage/Snapshot).

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import Raft
internal import Storage
internal import Transport

/// Serves one member's snapshot requests in sequence; the thread exits when the connection closes.
final class SnapshotSender: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    let connection: PeerConnection
    private let pages: PageStore
    private let bytesPerSecond: Int
    private let counts: PeerCounts
    private let repeats: RepeatedSnapshotDetector
    private let logger: Logger
    private let monitor = Monitor()
    private let changed = MonitorCondition()
    /// The pending request, which the thread has not started yet.
    private var request: SnapshotFetchRequest?
    private var isDrained = false
    private var isStopping = false
    private let worker = Worker("snapshot send")
    /// The earliest monotonic time for the next chunk, in nanoseconds; used only by the sender thread.
    private var due: UInt64 = 0

    /// Sized so that one chunk takes a few milliseconds of work.
    private static let chunkBytes = 512 << 10

    init(
        _ request: SnapshotFetchRequest, on connection: PeerConnection, pages: PageStore,
        bytesPerSecond: Int, counts: PeerCounts, repeats: RepeatedSnapshotDetector, logger: Logger
    ) {
        self.request = request
        self.connection = connection
        self.pages = pages
        self.bytesPerSecond = bytesPerSecond
        self.counts = counts
        self.repeats = repeats
        self.logger = logger
    }

    func start() {
        worker.start { [self] in
            let startedAt = MonotonicClock.nanoseconds
            var isComplete = false
            counts.snapshotsSent.began()
            do throws(StorageError) {
                isComplete = try run()
            } catch {
                logger.warning(
                    "failed to send a snapshot; the member will request it again",
                    metadata: ["member": "\(memberText)", "error": "\(error)"])
            }
            counts.snapshotsSent.ended(
                isComplete: isComplete, nanoseconds: MonotonicClock.nanoseconds - startedAt)
            connection.close()
        }
    }

    /// Queues a request; returns false if another is still pending.
    func enqueue(_ next: SnapshotFetchRequest) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        guard request == nil else { return false }
        request = next
        changed.signal()
        return true
    }

    func join() { worker.join() }

    private var memberText: String { connection.member.idText }

    /// Signals that the connection's send queue has space again.
    func drained() {
        monitor.lock()
        isDrained = true
        changed.signal()
        monitor.unlock()
    }

    /// Cancels the transfer; called when the connection closes or the member stops.
    func stop() {
        monitor.lock()
        isStopping = true
        changed.signal()
        monitor.unlock()
    }

    /// Serves requests until the receiver closes the connection; returns false if a response was interrupted.
    ///
    /// The sender does not close first, because that could discard data that the receiver has not read yet.
    private func run() throws(StorageError) -> Bool {
        while let request = next() {
            guard try respond(request) else { return false }
        }
        return true
    }

    private func next() -> SnapshotFetchRequest? {
        monitor.lock()
        defer { monitor.unlock() }
        while !isStopping, request == nil { changed.wait(monitor) }
        defer { request = nil }
        return isStopping ? nil : request
    }

    /// Sends one response, and keeps no database state pinned afterward; returns false if the transfer was aborted.
    private func respond(_ request: SnapshotFetchRequest) throws(StorageError) -> Bool {
        let reply = try SnapshotResponder(to: request, from: pages)
        // The database's format may have been raised since the member connected, beyond what that member supports.
        guard reply.source?.state.header.format ?? .plain <= connection.format else { return false }
        log(reply)
        if case .state(let baseline) = request {
            repeats.requested(baseline, by: connection.peer, at: MonotonicClock.now)
        }
        due = MonotonicClock.nanoseconds
        while let chunk = try reply.next(bytesMax: Self.chunkBytes) {
            let (kind, bytes) = chunk.frame
            guard !chunk.hasPages || awaitSendTime(reply.source),
                send(kind, bytes, of: reply.source)
            else { return false }
            if bytesPerSecond > 0 {
                due += UInt64(bytes.count) * 1_000_000_000 / UInt64(bytesPerSecond)
            }
        }
        if let sent = reply.source?.state.index {
            repeats.sent(LogIndex(sent), to: connection.peer, at: MonotonicClock.now)
        }
        return true
    }

    private func log(_ reply: SnapshotResponder) {
        guard let source = reply.source else {
            return logger.info("sending individual pages", metadata: ["member": "\(memberText)"])
        }
        logger.info(
            "sending a snapshot",
            metadata: [
                "member": "\(memberText)", "index": "\(source.state.index)",
                "pages": "\(source.pagesToSend)", "of": "\(source.state.pageCount)",
            ])
    }

    /// Waits until the rate limit allows the next chunk; returns false if the transfer was aborted.
    private func awaitSendTime(_ source: SnapshotSource?) -> Bool {
        pause(until: due) && !isTooOld(source)
    }

    private func isTooOld(_ source: SnapshotSource?) -> Bool {
        guard let source, source.isTooOld() else { return false }
        logger.info(
            "a snapshot transfer is too slow; continuing from a newer state",
            metadata: ["member": "\(memberText)"])
        return true
    }

    /// Sends a frame as soon as the send queue has space; returns false if the transfer was aborted.
    private func send(_ kind: PeerFrame, _ bytes: [UInt8], of source: SnapshotSource?) -> Bool {
        while true {
            monitor.withLock { isDrained = false }
            if connection.send(kind: kind.rawValue, bytes) {
                counts.sentBytes.increment(by: UInt64(bytes.count))
                return true
            }
            // A stalled receiver stays connected without reading, so recheck how much memory the pinned state holds.
            guard waitUntilDrained(), !isTooOld(source) else { return false }
        }
    }

    /// Waits up to a second for space in the send queue; returns false if the sender was stopped.
    private func waitUntilDrained() -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        let deadline = MonotonicClock.nanoseconds + 1_000_000_000
        while !isStopping, !isDrained, MonotonicClock.nanoseconds < deadline {
            changed.wait(monitor, untilNanoseconds: deadline)
        }
        return !isStopping
    }

    private func pause(until due: UInt64) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        while !isStopping, MonotonicClock.nanoseconds < due {
            changed.wait(monitor, untilNanoseconds: due)
        }
        return !isStopping
    }
}
