// PeerRegistry.swift: the connections a listener has accepted.
// Belongs here: counting, replacing an older connection by a newer one. Never here: sockets.
// Owner: the listener. The state is locked because the listener can be stopped from a thread other than its loop.

import Calls
import NIOCore
import Synchronization

final class PeerRegistry: Sendable {
    private struct State {
        /// Connections that have not sent a hello, oldest first, each with a function that closes it.
        var pendingHandshakes: [(number: Int, close: @Sendable () -> Void)] = []
        var lastNumber = 0
        var connections: [PeerConnection] = []
    }

    /// Rate-limits reports of failed handshakes, by remote host and reason.
    let failures: PeerFailureThrottle
    /// Rate-limits reports of refused members, which keep retrying.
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

    /// Registers a connection that has not sent a hello, and returns its handshake number.
    ///
    /// At the limit the oldest is closed: members send a hello immediately, so it is the least likely to be a member.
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

    /// Adds a connection, replacing the same member's older log or forward connection; returns false at the limit.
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
    /// Whether a member has at most one inbound connection on this channel, so that a new one replaces the old one.
    fileprivate var replacesOlder: Bool { self == .log || self == .forward }
}
