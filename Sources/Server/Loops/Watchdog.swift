// Watchdog.swift: detects event loops that are unresponsive because of a hung disk read or a bug.
// Belongs here: pinging loops, and reporting. Never here: killing the process, which is left to the supervisor: a
// kubelet through /livez (HTTP/Endpoints.swift), or systemd through WatchdogSec= (ServiceManager.swift).
// A hung loop is otherwise hard to notice, because its connections stay open and the last leader stays known.

internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Settings
internal import Storage
internal import Synchronization

/// Periodically pings all event loops of a node, and tracks which have not responded.
///
/// Confined to the thread that calls `turn`, which must not be a watched loop. It counts checks rather than time, so a
/// host that was paused for hours misses at most one check.
final class Watchdog {
    private struct WatchedLoop {
        let number: Int
        let execute: (@escaping @Sendable () -> Void) -> Void
        let ping = Ping()
        /// Consecutive checks that found the ping unacknowledged.
        var missed = 0
    }

    private final class Ping: Sendable {
        let isAcknowledged = Atomic<Bool>(true)
    }

    /// The minimum time between checks; long because each check wakes idle threads.
    static let checkIntervalNanoseconds: UInt64 = 20_000_000_000
    /// A loop is considered hung after this many missed checks; even the largest request takes only seconds.
    private static let missedMax = 3
    /// Stands for the threads that read the disk for the client loops, and so hang in their place.
    private static let diskPoolsNumber = Int.max

    private var watched: [WatchedLoop]
    private let status: SharedStatus
    private let blockage: BlockageDetector?
    private let logger: Logger
    private let keepaliveNanoseconds: UInt64?
    private let sendKeepalive: () -> Void
    private var nextCheck: UInt64 = 0
    private var nextKeepalive: UInt64 = 0

    /// - Parameters:
    ///   - loops: the replica's, then those of clients.
    ///   - keepaliveNanoseconds: how often to call `sendKeepalive` while all loops respond; nil for never.
    init(
        loops: [any EventLoop], status: SharedStatus, logger: Logger, keepaliveNanoseconds: UInt64?,
        blockage: BlockageDetector? = nil, diskPools: DiskPools? = nil,
        sendKeepalive: @escaping () -> Void
    ) {
        watched = loops.enumerated().map { number, loop in
            WatchedLoop(number: number, execute: { loop.execute($0) })
        }
        if let diskPools {
            watched.append(WatchedLoop(number: Self.diskPoolsNumber, execute: diskPools.ping))
        }
        self.status = status
        self.blockage = blockage
        self.logger = logger
        self.keepaliveNanoseconds = keepaliveNanoseconds
        self.sendKeepalive = sendKeepalive
    }

    /// The name of a loop in messages, by its index in `loops`.
    static func name(of loop: Int) -> String {
        if loop == diskPoolsNumber { return "the pool of disk readers" }
        return loop == 0 ? "the replica loop" : "client loop \(loop)"
    }

    /// Runs the check and sends the keepalive if they are due; returns when to call again, in monotonic nanoseconds.
    @discardableResult
    func turn(now: UInt64 = MonotonicClock.nanoseconds) -> UInt64 {
        if now >= nextCheck {
            check()
            nextCheck = now + Self.checkIntervalNanoseconds
        }
        let next = min(nextCheck, blockage?.turn(now: now) ?? .max)
        guard let keepaliveNanoseconds else { return next }
        if now >= nextKeepalive {
            if status.threads.hungLoop == nil { sendKeepalive() }
            nextKeepalive = now + keepaliveNanoseconds
        }
        return min(next, nextKeepalive)
    }

    private func check() {
        for index in watched.indices {
            let ping = watched[index].ping
            let name = Self.name(of: watched[index].number)
            if ping.isAcknowledged.load(ordering: .relaxed) {
                if watched[index].missed >= Self.missedMax {
                    logger.info("\(name) is responsive again")
                }
                watched[index].missed = 0
                ping.isAcknowledged.store(false, ordering: .relaxed)
                watched[index].execute { ping.isAcknowledged.store(true, ordering: .relaxed) }
            } else {
                watched[index].missed += 1
                guard watched[index].missed == Self.missedMax else { continue }
                logger.error(
                    """
                    \(name) is unresponsive, and requests that need it are blocked. Check for a \
                    hung disk (dmesg), and restart this member unless a supervisor does so
                    """)
            }
        }
        status.threads.hungLoop = watched.first { $0.missed >= Self.missedMax }?.number
    }
}

extension ServerNode {
    /// Creates a watchdog for this node's loops, to be used from the node's start until just before it stops.
    func makeWatchdog() -> Watchdog {
        let blockage = BlockageDetector(
            peerGroup.next(), diskPools: diskPools, status: status,
            timeoutMilliseconds: UInt64(configuration.requestTimeout.milliseconds)
        ) { [status, portOpener, logger] in
            portOpener.divertClients(by: status)
            ServerNode.log(.readinessChanged(status.health), logger)
        }
        return Watchdog(
            loops: Array(peerGroup.makeIterator()) + Array(group.makeIterator()), status: status,
            logger: logger, keepaliveNanoseconds: ServiceManager.keepaliveNanoseconds,
            blockage: blockage, diskPools: diskPools
        ) { ServiceManager.notify(.alive) }
    }
}
