// ClientDiversion.swift: makes the connections of clients fail, so that they use another server.
// Belongs here: the switch, and its effect on open connections. Never here: when to use it (Member/Health), new HTTP/2
// connections (HTTP2Connection+Diversion.swift).
// The listeners stay open, because a liveness probe that cannot connect would have the server killed.

import NIOCore
import Synchronization

/// The switch for all listeners of one `HandlerRegistry`.
package final class ClientDiversion: Sendable {
    private let flag = Atomic(false)
    private let leaderlessFlag = Atomic(false)
    private let listeners = Mutex<[ConnectionSet]>([])
    private let isDiagnostic: @Sendable (_ path: String) -> Bool

    /// - Parameter isDiagnostic: whether an HTTP path is served even while clients are turned away.
    package init(isDiagnostic: @escaping @Sendable (_ path: String) -> Bool = { _ in false }) {
        self.isDiagnostic = isDiagnostic
    }

    var isOn: Bool { flag.load(ordering: .sequentiallyConsistent) }

    /// Whether clients are turned away for lack of a leader, which calls that require one must learn.
    var lacksLeader: Bool { isOn && leaderlessFlag.load(ordering: .sequentiallyConsistent) }

    func add(_ connections: ConnectionSet) { listeners.withLock { $0.append(connections) } }

    func refuses(path: String) -> Bool { isOn && !isDiagnostic(path) }

    /// Begins or ends turning clients away; callable from any thread.
    package func set(_ isOn: Bool, lacksLeader: Bool) {
        leaderlessFlag.store(lacksLeader, ordering: .sequentiallyConsistent)
        guard flag.exchange(isOn, ordering: .sequentiallyConsistent) != isOn else { return }
        for channel in listeners.withLock({ $0 }).flatMap(\.all) {
            if isOn {
                Self.evict(channel)
            } else {
                channel.pipeline.handler(type: HTTP2Connection.self).whenSuccess { $0.endHold() }
            }
        }
    }

    /// Ends a connection's long-lived calls, and closes it once the others have ended as they would otherwise.
    private static func evict(_ channel: any Channel) {
        channel.pipeline.fireUserInboundEventTriggered(DrainEvent())
        // A client that does not acknowledge the notice must not go on sending requests.
        channel.eventLoop.scheduleTask(in: .nanoseconds(Limits.goAwayAckNanoseconds)) {
            channel.pipeline.handler(type: HTTP2Connection.self).whenSuccess {
                $0.sendFinalGoAway()
            }
        }
    }
}
