// MemoryAccount.swift: one event loop's charges to the memory of clients, and its decisions on further ones.
// Belongs here: which threshold applies to what. Never here: the totals (ClientMemory.swift).
// Small charges are summed locally, so that a request causes no write to memory that other threads read.

/// Confined to its event loop.
package final class MemoryAccount {
    package let memory: ClientMemory
    private var pending = 0
    private var pendingLongLived = 0
    private let pendingMax: Int

    package init(_ memory: ClientMemory = ClientMemory()) {
        self.memory = memory
        pendingMax = min(64 << 10, memory.capacity / 1024)
    }

    deinit { flush() }

    /// Charges bytes, or releases them if the number is negative.
    package func charge(_ bytes: Int) {
        pending += bytes
        if abs(pending) > pendingMax { flush() }
    }

    /// The same for a connection, a stream or a watch, whose client decides how long it lasts.
    package func chargeLongLived(_ bytes: Int) {
        pendingLongLived += bytes
        pending += bytes
        if max(abs(pending), abs(pendingLongLived)) > pendingMax { flush() }
    }

    private func flush() {
        memory.add(pending, longLived: pendingLongLived)
        (pending, pendingLongLived) = (0, 0)
    }

    private var usedBytes: Int { memory.usedBytes + pending }

    private func fits(_ bytes: Int, percent: Int) -> Bool {
        usedBytes + bytes <= memory.capacity / 100 * percent
    }

    /// Whether clients that hold memory without making progress have to be canceled.
    package var isUnderPressure: Bool { usedBytes > memory.largeBytesMax - memory.capacity / 5 }

    /// Whether there is memory for large messages, of which so many bytes are not charged yet.
    package func admitsLarge(_ bytes: Int = 0) -> Bool { usedBytes + bytes <= memory.largeBytesMax }

    /// Whether a response to a read, or watch events, of this size may be produced now.
    ///
    /// One that exceeds the limits of today's requests counts as a fifth of the memory, or it would wait forever.
    ///
    /// - Parameter charged: what its caller has charged for it already.
    package func admits(response bytes: Int, charged: Int = 0) -> Bool {
        guard bytes > ClientMemory.smallBytesMax else { return fits(bytes - charged, percent: 90) }
        return admitsLarge(min(bytes, memory.capacity / 5) - charged)
    }

    /// What a call that is already under way may use beyond the bound for large messages.
    private var reserveBytes: Int { memory.capacity / 20 }

    /// Whether the next part of a list may be read.
    ///
    /// A list holds memory while it waits for more, so lists could wait for each other. One whose client has read
    /// everything may therefore use a reserve.
    package func admits(listPart bytes: Int, isDrained: Bool) -> Bool {
        admits(response: bytes) || admitsLarge(bytes - (isDrained ? reserveBytes : 0))
    }

    /// Whether the response to a write may be sent.
    ///
    /// It cannot be produced again, so it goes before those of reads.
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

    /// Whether a request may continue to arrive, of which so many bytes are charged.
    package func admits(incomplete bytes: Int) -> Bool {
        bytes <= ClientMemory.tinyBytesMax
            || admits(request: 0, isLightlyLoaded: bytes <= ClientMemory.smallBytesMax)
    }

    /// Whether a paused stream may keep so many charged bytes; those of keepalives go after large requests.
    ///
    /// - Parameter connectionBytes: what all streams of its connection keep.
    package func admits(paused bytes: Int, of connectionBytes: Int) -> Bool {
        bytes <= ClientMemory.tinyBytesMax || admits(incomplete: connectionBytes)
            || admitsLarge(-reserveBytes)
    }

    /// Whether something lasting may be added.
    ///
    /// Those leave a part of the memory free, which messages always get.
    ///
    /// - Parameter isLightlyLoaded: whether its client has few such things, so that it may use a reserve.
    package func admits(longLived bytes: Int, isLightlyLoaded: Bool) -> Bool {
        memory.longLivedBytes + pendingLongLived + bytes <= memory.capacity / 100 * (isLightlyLoaded ? 55 : 45)
    }

    /// Whether a connection may be added.
    ///
    /// Connections leave a reserve for the streams of those that are open.
    package func admits(connection bytes: Int) -> Bool {
        admits(longLived: bytes + memory.capacity / 20, isLightlyLoaded: true)
    }
}
