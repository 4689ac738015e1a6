// ConnectionAllowance.swift: how many connections several listeners may have open together.
// Belongs here: counting them, and saying so when there is no room. Never here: how many there may be (the server knows
// what else the process opens), the connections (Listener.swift).

import NIOCore
import Synchronization

/// Why clients are kept out for want of file descriptors.
public enum DescriptorShortage: Equatable, Sendable, CustomStringConvertible {
    /// As many connections are open as may be; `count` were refused since the last report, that of `peer` last.
    case connectionsRefused(count: Int, peer: String, limit: Int)
    /// The system had no descriptor for a connection, or no memory: clients wait until it has.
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

/// The connections of several listeners, each of which takes a file descriptor of the process.
public final class ConnectionAllowance: Sendable {
    private struct State {
        /// Never more than `max`.
        var open = 0
        /// Since they were last reported.
        var refused = 0
        var nextRefusalReport = NIODeadline.distantPast
        var nextFailureReport = NIODeadline.distantPast
    }

    private let max: Int
    private let state = Mutex(State())
    private let report: @Sendable (DescriptorShortage) -> Void

    /// Allows `max` connections at once.
    ///
    /// - Parameters:
    ///   - max: as many as there may be.
    ///   - report: called on event loops, now and then while there is no room.
    public init(
        max: Int = .max, report: @escaping @Sendable (DescriptorShortage) -> Void = { _ in }
    ) {
        self.max = max
        self.report = report
    }

    /// Takes a place for a connection; false if there is none.
    func take(for peer: String, at now: NIODeadline = .now()) -> Bool {
        let isTaken = state.withLock { state in
            guard state.open < max else { return false }
            state.open += 1
            return true
        }
        if !isTaken { refuse(peer, at: now) }
        return isTaken
    }

    /// Gives back the place of a closed connection.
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

    /// Notes that the system refused a connection.
    func acceptFailed(_ reason: String, at now: NIODeadline = .now()) {
        let isDue = state.withLock { state in
            guard now >= state.nextFailureReport else { return false }
            state.nextFailureReport = now + .nanoseconds(Limits.shortageReportNanoseconds)
            return true
        }
        if isDue { report(.acceptFailed(reason: reason)) }
    }
}
