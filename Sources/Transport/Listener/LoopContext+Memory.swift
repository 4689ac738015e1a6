// LoopContext+Memory.swift: admits connections while memory is available, and reclaims memory from slow clients.
// Belongs here: when clients are checked. Never here: slowness (ClientProgress.swift), thresholds (MemoryAccount).
// Source: Memory.md, "When memory runs short".

internal import Calls
internal import NIOCore

extension LoopContext {
    /// Whether a new connection may stay: in free memory, in place of an idle connection, or in the reserve.
    func admits(_ channel: any Channel, bytes: Int, from address: String) -> Bool {
        if connectionCount < Limits.guaranteedConnections || memory.admits(connection: bytes) {
            return true
        }
        if memory.admitsLarge(bytes), let idle = longestIdleConnection {
            memory.shared.record(.idleConnection, client: idle.peer.address)
            idle.closeWhenIdle()
            return true
        }
        let (isAdmitted, displaced) = reserve.admit(channel, at: nowNanoseconds)
        if let displaced {
            memory.shared.record(
                .connectionRefused, client: displaced.remoteAddress?.text ?? "unix")
            displaced.close(promise: nil)
        }
        if !isAdmitted { memory.shared.record(.connectionRefused, client: address) }
        return isAdmitted
    }

    private var longestIdleConnection: HTTP2Connection? {
        let since = nowNanoseconds - Limits.idleNanoseconds
        return connections.lazy.filter {
            $0.calls.isEmpty && !$0.isDraining && $0.lastReadNanoseconds > 0
                && $0.lastReadNanoseconds <= since && !$0.isInReserve
        }.min { $0.lastReadNanoseconds < $1.lastReadNanoseconds }
    }

    /// Whether an incomplete request may continue, given that its first `bytes` have arrived and are already charged.
    func admitsIncomplete(bytes: Int, from peer: PeerInfo) -> Bool {
        let fitsLoop = bytes <= ClientMemory.smallBytesMax || partialBytes <= limits.partialBytesMax
        return admits(fitsLoop && memory.admits(incomplete: bytes), from: peer)
    }

    /// Whether a paused stream may hold `bytes` unparsed while its connection holds `connectionBytes` of requests.
    func admitsPaused(bytes: Int, of connectionBytes: Int, from peer: PeerInfo) -> Bool {
        admits(memory.admits(paused: bytes, of: connectionBytes), from: peer)
    }

    private func admits(_ hasMemory: Bool, from peer: PeerInfo) -> Bool {
        if !hasMemory { memory.shared.record(.requestRefused, client: peer.address) }
        return hasMemory
    }

    /// Whether clients that hold memory without making progress have to be canceled.
    var isUnderPressure: Bool { memory.isUnderPressure || exceedsLimits }

    /// Whether canceling them has freed enough memory.
    var isRelieved: Bool { memory.isRelieved && !exceedsLimits }

    private var exceedsLimits: Bool {
        bufferedBytes > limits.outputBytesMax || partialBytes > limits.partialBytesMax / 2
    }

    /// Checks the clients periodically, for as long as any has unread responses or incomplete requests.
    func watchClients(round: Int64 = 1) {
        guard !isWatchingClients else { return }
        isWatchingClients = true
        let rounds = Limits.progressCheckNanoseconds / Limits.memoryCheckNanoseconds
        eventLoop.scheduleTask(in: .nanoseconds(Limits.memoryCheckNanoseconds)) {
            self.isWatchingClients = false
            self.disconnectIfCritical()
            if round == rounds, self.isUnderPressure { self.cancelSlowClients() }
            if self.bufferedBytes + self.partialBytes + self.channelBytes > 0 {
                self.watchClients(round: round % rounds + 1)
            }
        }
    }

    /// The connections that hold more than `bytes`, the largest first.
    private func holders(ofMoreThan bytes: Int) -> [any ResponseHolder] {
        ((connections as [any ResponseHolder]) + accounts.values).filter { $0.heldBytes > bytes }
            .sorted { $0.heldBytes > $1.heldBytes }
    }

    private func cancelSlowClients() {
        let now = nowNanoseconds
        for holder in holders(ofMoreThan: ClientMemory.tinyBytesMax) where !isRelieved {
            guard holder.cancelIfSlow(at: now) else { continue }
            memory.shared.record(.slowClient, client: holder.peer.address)
        }
    }

    /// Telling a slow client takes seconds, which a process that is about to be killed does not have.
    private func disconnectIfCritical() {
        guard memory.shared.criticalBytes > 0 else { return }
        for holder in holders(ofMoreThan: ClientMemory.smallBytesMax) {
            guard memory.shared.claimCritical(holder.heldBytes) else { return }
            memory.shared.record(.slowClient, client: holder.peer.address)
            holder.disconnect()
        }
    }
}
