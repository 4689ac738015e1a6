// MemoryAccount.swift: one event loop's accounting and admission control for client memory.
// Belongs here: the threshold for each kind of allocation. Never here: the totals (ClientMemory.swift).
// Small charges are summed locally, so that a small request rarely writes to memory that other threads read.

/// An event loop's view of `ClientMemory`; confined to that loop.
package final class MemoryAccount {
    package let shared: ClientMemory
    private var pending = 0
    private var pendingLongLived = 0
    private var pendingUnread = 0
    private let pendingMax: Int

    package init(_ memory: ClientMemory = ClientMemory()) {
        self.shared = memory
        pendingMax = min(64 << 10, memory.capacity / 1024)
    }

    deinit { flush() }

    /// Charges bytes, or releases them if the number is negative.
    package func charge(_ bytes: Int) {
        pending += bytes
        if abs(pending) > pendingMax { flush() }
    }

    /// Charges or releases bytes of responses that clients have yet to read.
    package func chargeUnread(_ bytes: Int) {
        pendingUnread += bytes
        pending += bytes
        if max(abs(pending), abs(pendingUnread)) > pendingMax { flush() }
    }

    /// Charges or releases bytes for a connection, stream or watch, whose lifetime the client controls.
    package func chargeLongLived(_ bytes: Int) {
        pendingLongLived += bytes
        pending += bytes
        if max(abs(pending), abs(pendingLongLived)) > pendingMax { flush() }
    }

    private func flush() {
        shared.add(pending, longLived: pendingLongLived, unread: pendingUnread)
        pending = 0
        pendingLongLived = 0
        pendingUnread = 0
    }

    private var usedBytes: Int { shared.usedBytes + pending }

    private func fits(_ bytes: Int, percent: Int) -> Bool {
        usedBytes + bytes <= shared.threshold(percent: percent)
    }

    /// Whether clients that hold memory without making progress have to be canceled.
    package var isUnderPressure: Bool { usedBytes > shared.largeBytesMax - shared.capacity / 5 }

    /// Whether canceling slow clients has freed enough; without this margin, it would free one response per check.
    package var isRelieved: Bool { usedBytes <= shared.largeBytesMax - 2 * (shared.capacity / 5) }

    /// Whether large responses are paced: most have to wait until clients have read earlier ones.
    ///
    /// Producing them sooner would not deliver them sooner, and would take the memory that requests need.
    package var awaitsReaders: Bool { shared.unreadBytes > shared.capacity / 10 && isUnderPressure }

    /// The largest response that need not wait for clients to read earlier ones.
    ///
    /// It is a fraction of the headroom below the threshold for large messages, less a reserve for requests. Slow
    /// clients get none, or their many modest responses would use it up and starve a large one.
    private func pacedBytesMax(for speed: ReadSpeed) -> Int {
        guard awaitsReaders else { return .max }
        let headroom = shared.largeBytesMax - reserveBytes - usedBytes
        return switch speed {
        case .fast: headroom / 2
        case .unknown: headroom / 4
        case .slow: 0
        }
    }

    /// The size up to which a read may build a response whose size is not known yet.
    package func responseBytesMax(for speed: ReadSpeed) -> Int {
        max(ClientMemory.smallBytesMax, admitsLarge() ? pacedBytesMax(for: speed) : 0)
    }

    /// Whether `bytes` more still fit under the threshold for large messages.
    package func admitsLarge(_ bytes: Int = 0) -> Bool { usedBytes + bytes <= shared.largeBytesMax }

    /// Whether a response to a read, or watch events, of this size may be produced now.
    ///
    /// An oversized response counts as at most a fifth of the capacity; otherwise it could wait forever.
    ///
    /// - Parameters:
    ///   - speed: how fast the client reads.
    ///   - charged: the bytes that the caller has already charged for the response.
    ///   - canWait: false if the caller fails the response instead of retrying it.
    package func admits(
        response bytes: Int, for speed: ReadSpeed = .unknown, charged: Int = 0, canWait: Bool = true
    ) -> Bool {
        guard bytes > ClientMemory.smallBytesMax else { return fits(bytes - charged, percent: 90) }
        if canWait, bytes > pacedBytesMax(for: speed) { return false }
        return admitsLarge(min(bytes, shared.capacity / 5) - charged)
    }

    /// The bytes that calls in progress may use beyond the threshold for large messages.
    private var reserveBytes: Int { shared.capacity / 20 }

    /// Whether the next part of a list may be read.
    ///
    /// Lists hold memory while they wait for more memory, so they could deadlock. A list whose client has read all
    /// earlier parts may therefore use the reserve, unless other clients are about to free memory.
    package func admits(listPart bytes: Int, for speed: ReadSpeed = .unknown, isDrained: Bool)
        -> Bool
    {
        admits(response: bytes, for: speed)
            || (isDrained && !awaitsReaders && admitsLarge(bytes - reserveBytes))
    }

    /// Whether the response to a write may be sent; it cannot be regenerated, so it has priority over read responses.
    package func admits(result bytes: Int) -> Bool {
        bytes <= ClientMemory.tinyBytesMax || fits(bytes, percent: 95)
    }

    /// Whether a request of this size may begin.
    ///
    /// - Parameter isLightlyLoaded: whether its connection has few other requests waiting.
    package func admits(request bytes: Int, isLightlyLoaded: Bool) -> Bool {
        bytes > ClientMemory.smallBytesMax || !isLightlyLoaded
            ? admitsLarge(bytes) : fits(bytes, percent: 100)
    }

    /// Whether a partially received request, with `bytes` charged so far, may continue to arrive.
    package func admits(incomplete bytes: Int) -> Bool {
        bytes <= ClientMemory.tinyBytesMax
            || admits(request: 0, isLightlyLoaded: bytes <= ClientMemory.smallBytesMax)
    }

    /// Whether a paused stream may keep `bytes` buffered; unlike a large request, it may use the reserve.
    ///
    /// - Parameter connectionBytes: the bytes buffered by all streams of the connection.
    package func admits(paused bytes: Int, of connectionBytes: Int) -> Bool {
        bytes <= ClientMemory.tinyBytesMax || admits(incomplete: connectionBytes)
            || admitsLarge(-reserveBytes)
    }

    /// Whether a long-lived allocation, such as a stream or watch, may be added; part of the pool is kept for messages.
    ///
    /// - Parameter isLightlyLoaded: whether long-lived allocations may fill 55 % of the capacity instead of 45 %, or
    ///   75 % while messages leave that free.
    package func admits(longLived bytes: Int, isLightlyLoaded: Bool) -> Bool {
        let total = shared.longLivedBytes + pendingLongLived + bytes
        let percent = shared.capacity / 100
        guard isLightlyLoaded else { return total <= 45 * percent }
        return total <= 55 * percent || (total <= 75 * percent && fits(bytes, percent: 90))
    }

    /// Whether a new connection may be accepted, leaving a reserve for the streams of existing connections.
    package func admits(connection bytes: Int) -> Bool {
        admits(longLived: bytes + shared.capacity / 20, isLightlyLoaded: true)
    }
}
