// HandlerRegistry.swift: the request handlers of each event loop of a group, shared by all listeners.
// Belongs here: creating the handlers on their loops, and their combined counters. Never here: sockets.

package import Calls
package import NIOCore
package import NIOPosix

/// The per-loop handlers that the connections of one or more listeners call.
public final class HandlerRegistry: Sendable {
    let group: MultiThreadedEventLoopGroup
    let contexts: [LoopContext]
    let diversion: ClientDiversion
    /// The counters shared by all connections.
    public let counters = TransportCounters()
    let report: @Sendable (TransportEvent) -> Void

    /// Creates each loop's handlers on that loop; must not be called on one of the event loops.
    package init(
        group: MultiThreadedEventLoopGroup, methods: [RPCMethod],
        memory: ClientMemory = ClientMemory(), diversion: ClientDiversion = ClientDiversion(),
        rpc: @escaping @Sendable (Int, any EventLoop) -> any RPCHandler,
        http: @escaping @Sendable (Int, any EventLoop) -> any HTTPHandler,
        report: @escaping @Sendable (TransportEvent) -> Void
    ) throws(TransportError) {
        let table = MethodTable(methods)
        let counters = self.counters
        let pending = group.makeIterator().enumerated().map { index, loop in
            loop.submit {
                LoopContext(
                    eventLoop: loop, methods: table, rpc: rpc(index, loop),
                    http: http(index, loop), counters: counters, memory: memory,
                    diversion: diversion, report: report)
            }
        }
        do {
            self.contexts = try pending.map { try $0.wait() }
        } catch {
            throw .eventLoops(reason: "\(error)")
        }
        self.group = group
        self.diversion = diversion
        self.report = report
    }

    /// The counters of all connections so far.
    public var counts: TransportCounts { counters.counts }

    /// Waits briefly after `Listener.drain` for the last responses to be sent and for clients to disconnect; must not
    /// be called on an event loop.
    public func awaitDrain() {
        let startTime = NIODeadline.now()
        var lastBusy = startTime
        while counts.connectionsOpen > 0 {
            let isBusy = isBusy(after: .microseconds(500))
            let now = NIODeadline.now()
            if isBusy { lastBusy = now }
            guard now - startTime < .nanoseconds(Limits.drainTimeoutNanoseconds),
                now - lastBusy < .nanoseconds(Limits.disconnectGraceNanoseconds)
            else { return }
        }
    }

    private func isBusy(after pause: TimeAmount) -> Bool {
        let pending = contexts.map { context in
            context.eventLoop.scheduleTask(in: pause) { context.isBusy }.futureResult
        }
        do {
            return try pending.reduce(false) { try $1.wait() || $0 }
        } catch {
            preconditionFailure("an event loop ended before its listeners: \(error)")
        }
    }

    func context(of loop: any EventLoop) -> LoopContext {
        guard let context = contexts.first(where: { $0.eventLoop === loop }) else {
            preconditionFailure("the event loop is not of the registry's group")
        }
        return context
    }
}
