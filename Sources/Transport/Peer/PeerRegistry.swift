// PeerRegistry.swift: the connections a listener has accepted.
// Belongs here: counting, replacing an older connection by a newer one. Never here: sockets.
// Owner: the listener. Its connections call it on their loop, and whoever stops the listener from another thread: hence
// the lock.

import Calls
import NIOCore
import Synchronization

final class PeerRegistry: Sendable {
    private struct State {
        /// Connections that have not said hello, the oldest first, and what closes each.
        var pendingHandshakes: [(number: Int, close: @Sendable () -> Void)] = []
        var lastNumber = 0
        var connections: [PeerConnection] = []
    }

    /// Connections that broke before they stood, by remote address.
    let failures: PeerFailureThrottle
    /// Members that were refused, by who they are: each keeps trying.
    let refusals: PeerFailureThrottle
    private let limits: PeerLimits
    private let state = Mutex(State())

    init(limits: PeerLimits) {
        self.limits = limits
        failures = PeerFailureThrottle(
            intervalNanoseconds: limits.failureReportNanoseconds,
            reportsMax: limits.failureReportsMax)
        refusals = PeerFailureThrottle(intervalNanoseconds: limits.failureReportNanoseconds)
    }

    /// The monotonic clock of the event loops.
    var now: Int64 { Int64(NIODeadline.now().uptimeNanoseconds) }

    /// Counts a connection that has not said hello, and returns its number.
    ///
    /// When there are too many the oldest is closed: members say hello at once, so it is the least likely to be one.
    func beginHandshake(close: @escaping @Sendable () -> Void) -> Int {
        var oldest: (@Sendable () -> Void)?
        let number = state.withLock { state in
            if state.pendingHandshakes.count >= limits.pendingHandshakesMax {
                oldest = state.pendingHandshakes.removeFirst().close
            }
            state.lastNumber += 1
            state.pendingHandshakes.append((state.lastNumber, close))
            return state.lastNumber
        }
        oldest?()
        return number
    }

    func endHandshake(_ number: Int) {
        state.withLock { state in state.pendingHandshakes.removeAll { $0.number == number } }
    }

    /// Takes a connection, in place of an older one of the same member and channel where there may
    /// be only one; false when there are too many.
    func admit(_ connection: PeerConnection) -> Bool {
        let channel = connection.channel
        var older: PeerConnection?
        let isAdmitted = state.withLock { state in
            if channel.replacesOlder {
                let index = state.connections.firstIndex {
                    $0.channel == channel && $0.member == connection.member
                }
                if let index { older = state.connections.remove(at: index) }
            } else {
                let count = state.connections.count { $0.channel == channel }
                guard count < limits.transfersMax else { return false }
            }
            guard state.connections.count < limits.acceptedMax else { return false }
            state.connections.append(connection)
            return true
        }
        older?.close(reason: "a newer connection from the same member replaced it")
        return isAdmitted
    }

    func remove(_ connection: PeerConnection) {
        state.withLock { state in
            state.connections.removeAll { $0 === connection }
        }
    }

    func closeAll(reason: String) {
        let all = state.withLock { $0.connections }
        for connection in all { connection.close(reason: reason) }
    }

    var count: Int { state.withLock { $0.connections.count } }
}

extension PeerChannel {
    /// Whether a newer connection of the same member takes the place of the older one.
    fileprivate var replacesOlder: Bool { self == .log || self == .forward }
}
