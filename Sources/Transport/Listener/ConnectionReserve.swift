// ConnectionReserve.swift: a few slots for probes and operators, used when connections have filled their memory.
// Belongs here: who gets a slot, and who loses it. Never here: when the reserve is used (LoopContext+Memory.swift).
// Source: MemoryBudget.md, "Connections".
// A probe looks like any other client when it connects, so each newcomer gets a slot for a short time. A gRPC client
// reconnects at once when its connection is closed, and backs off only when it is refused. The host of a dismissed
// connection is therefore limited to half of the slots for a while, or its clients would keep them all busy.

import NIOCore

/// The reserved connections of one event loop; confined to that loop.
struct ConnectionReserve {
    private struct Slot {
        let channel: any Channel
        let since: Int64
    }

    static let slotsMax = 16
    /// How long a connection keeps its slot although others want it.
    static let tenureNanoseconds: Int64 = 1_000_000_000
    /// The interval in which the dismissed hosts are forgotten.
    static let dismissalNanoseconds: Int64 = 10_000_000_000
    private static let dismissedHostsMax = 4096

    /// The oldest first.
    private var slots: [Slot] = []
    private var dismissedHosts: Set<String> = []
    private var dismissalEnd = Int64.min

    func contains(_ channel: any Channel) -> Bool { slots.contains { $0.channel === channel } }

    /// Gives a connection a slot if it can; the caller must close the connection that it displaces.
    mutating func admit(
        _ channel: any Channel, at now: Int64
    ) -> (isAdmitted: Bool, displaced: (any Channel)?) {
        if now >= dismissalEnd {
            dismissedHosts = []
            dismissalEnd = now + Self.dismissalNanoseconds
        }
        let isDismissed = dismissedHosts.contains(channel.remoteAddress?.hostText ?? "")
        let takenCount = slots.filter { now - $0.since < Self.tenureNanoseconds }.count
        guard takenCount < Self.slotsMax / (isDismissed ? 2 : 1) else { return (false, nil) }
        var displaced: (any Channel)?
        if slots.count == Self.slotsMax {
            let oldest = slots[0].channel
            dismissHost(of: oldest)
            remove(oldest)
            displaced = oldest
        }
        slots.append(Slot(channel: channel, since: now))
        return (true, displaced)
    }

    /// Restricts a connection's host for a while, unless it is the member's own, where operators share an address.
    mutating func dismissHost(of channel: any Channel) {
        guard let host = channel.remoteAddress?.hostText, !host.hasPrefix("127."), host != "::1",
            dismissedHosts.count < Self.dismissedHostsMax
        else { return }
        dismissedHosts.insert(host)
    }

    mutating func remove(_ channel: any Channel) { slots.removeAll { $0.channel === channel } }
}
