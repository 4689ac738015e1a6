// ConnectionAllowance.swift: a connection limit shared by several listeners.
// Belongs here: counting connections, and reporting refusals. Never here: choosing the limit (the server, which knows
// the process's other descriptors), the connections (Listener.swift).

import NIOCore
import Synchronization

/// A shortage of file descriptors that prevents clients from connecting.
public enum DescriptorShortage: Equatable, Sendable, CustomStringConvertible {
    /// The limit is reached; `count` connections were refused since the last report, most recently from `peer`.
    case connectionsRefused(count: Int, peer: String, limit: Int)
    /// `accept` failed for lack of descriptors or memory; clients wait in the backlog meanwhile.
    case acceptFailed(reason: String)

    /// One line for the log.
    public var description: String {
        switch self {
        case .connectionsRefused(let count, let peer, let limit):
            """
            connections refused: \(count), the last from \(peer): \(limit) are open already, and the other file \
            descriptors are for files and members: raise LimitNOFILE, or have fewer clients
            """
        case .acceptFailed(let reason):
            """
            no connection can be accepted now: \(reason): raise LimitNOFILE if there are too few file descriptors, or \
            have fewer clients
            """
        }
    }
}

/// Limits the total connections of several listeners, since each connection uses a file descriptor.
public final class ConnectionAllowance: Sendable {
    private struct State {
        /// Never more than `max`.
        var open = 0
        /// Connections refused since the last report.
        var refused = 0
        var nextRefusalReport = NIODeadline.distantPast
        var nextFailureReport = NIODeadline.distantPast
    }

    private let max: Int
    private let state = Mutex(State())
    private let report: @Sendable (DescriptorShortage) -> Void

    /// Allows `max` connections at once; `report` is called on event loops, at a limited rate, during a shortage.
    public init(
        max: Int = .max, report: @escaping @Sendable (DescriptorShortage) -> Void = { _ in }
    ) {
        self.max = max
        self.report = report
    }

    /// Reserves a slot for a connection; returns false if the limit is reached.
    func take(for peer: String, at now: NIODeadline = .now()) -> Bool {
        let isTaken = state.withLock { state in
            guard state.open < max else { return false }
            state.open += 1
            return true
        }
        if !isTaken { refuse(peer, at: now) }
        return isTaken
    }

    func release() {
        state.withLock { $0.open -= 1 }
    }

    private func refuse(_ peer: String, at now: NIODeadline) {
        let count: Int? = state.withLock { state in
            state.refused += 1
            guard now >= state.nextRefusalReport else { return nil }
            state.nextRefusalReport = now + .nanoseconds(Limits.shortageReportNanoseconds)
            let count = state.refused
            state.refused = 0
            return count
        }
        if let count { report(.connectionsRefused(count: count, peer: peer, limit: max)) }
    }

    /// Reports a failure of `accept`, at a limited rate.
    func acceptFailed(_ reason: String, at now: NIODeadline = .now()) {
        let isDue = state.withLock { state in
            guard now >= state.nextFailureReport else { return false }
            state.nextFailureReport = now + .nanoseconds(Limits.shortageReportNanoseconds)
            return true
        }
        if isDue { report(.acceptFailed(reason: reason)) }
    }
}
