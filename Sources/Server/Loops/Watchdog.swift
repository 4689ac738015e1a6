// Watchdog.swift: notices event loops that no longer react: a disk that never gives a page back, a mistake in the
// program. Connections stay open all the while, and the last leader stays known.
// Belongs here: asking loops, counting, telling. Never here: ending the process. That is up to who runs it: a kubelet
// by /livez (HTTP/Endpoints.swift), systemd by WatchdogSec= (ServiceManager.swift).

internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Storage
internal import Synchronization

/// Asks all event loops of a node now and then to do nothing, and remembers which have not done so.
///
/// Confined to the thread that gives it turns, which must be none of theirs. It counts looks, not time: a machine
/// that was paused for hours wakes up to one look.
final class Watchdog {
    private struct WatchedLoop {
        let loop: any EventLoop
        let ping = Ping()
        /// Looks in a row that found no answer.
        var missed = 0
    }

    private final class Ping: Sendable {
        let isAcknowledged = Atomic<Bool>(true)
    }

    /// From one look to the next at least, by the monotonic clock: each wakes threads that would sleep.
    static let checkIntervalNanoseconds: UInt64 = 20_000_000_000
    /// No work of a loop goes on for so many looks: the greatest request takes seconds.
    private static let missedMax = 3

    private var watched: [WatchedLoop]
    private let status: SharedStatus
    private let logger: Logger
    private let keepaliveNanoseconds: UInt64?
    private let sendKeepalive: () -> Void
    private var nextCheck: UInt64 = 0
    private var nextKeepalive: UInt64 = 0

    /// - Parameters:
    ///   - loops: the replica's, then those of clients.
    ///   - keepaliveNanoseconds: how often to call `sendKeepalive` while all loops react; nil for never.
    init(
        loops: [any EventLoop], status: SharedStatus, logger: Logger, keepaliveNanoseconds: UInt64?,
        sendKeepalive: @escaping () -> Void
    ) {
        watched = loops.map { WatchedLoop(loop: $0) }
        self.status = status
        self.logger = logger
        self.keepaliveNanoseconds = keepaliveNanoseconds
        self.sendKeepalive = sendKeepalive
    }

    /// What a loop is called, by its place among those of its node.
    static func name(of loop: Int) -> String {
        loop == 0 ? "the replica loop" : "client loop \(loop)"
    }

    /// Does what is due.
    ///
    /// - Parameter now: of the monotonic clock, in nanoseconds.
    /// - Returns: when there is something to do again.
    @discardableResult
    func turn(now: UInt64 = MonotonicClock.nanoseconds) -> UInt64 {
        if now >= nextCheck {
            check()
            nextCheck = now + Self.checkIntervalNanoseconds
        }
        guard let keepaliveNanoseconds else { return nextCheck }
        if now >= nextKeepalive {
            if status.hungLoop == nil { sendKeepalive() }
            nextKeepalive = now + keepaliveNanoseconds
        }
        return min(nextCheck, nextKeepalive)
    }

    private func check() {
        for index in watched.indices {
            let ping = watched[index].ping
            if ping.isAcknowledged.load(ordering: .relaxed) {
                if watched[index].missed >= Self.missedMax {
                    logger.info("\(Self.name(of: index)) is responsive again")
                }
                watched[index].missed = 0
                ping.isAcknowledged.store(false, ordering: .relaxed)
                watched[index].loop.execute { ping.isAcknowledged.store(true, ordering: .relaxed) }
            } else {
                watched[index].missed += 1
                guard watched[index].missed == Self.missedMax else { continue }
                logger.error(
                    """
                    \(Self.name(of: index)) is unresponsive, and requests that need it are blocked. Check for a \
                    hung disk (dmesg), and restart this member unless a supervisor does so
                    """)
            }
        }
        status.hungLoop = watched.firstIndex { $0.missed >= Self.missedMax }
    }
}

extension ServerNode {
    /// Looks after the loops of this node, from its start until just before its stop.
    func makeWatchdog() -> Watchdog {
        Watchdog(
            loops: Array(peerGroup.makeIterator()) + Array(group.makeIterator()), status: status,
            logger: logger, keepaliveNanoseconds: ServiceManager.keepaliveNanoseconds
        ) { ServiceManager.notify(.alive) }
    }
}
