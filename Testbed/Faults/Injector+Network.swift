// Injector+Network.swift: the faults of connections: reset, blackhole, outage, stall and drop.
// Belongs here: their steps and proofs. Never here: holding bytes (Connection.swift).

import Etcd
import Formatting
import SimulationShared

extension Injector {
    /// A call that has been open this long is assumed to be a stream or a blocking call.
    private static let streamAge = UInt64.milliseconds(250)

    /// A connection with an open stream, or else that of the next request; an idle one would show the program nothing.
    private func busyConnection(for fault: Fault) async throws -> Connection {
        var held: Connection?
        interception = { call in
            guard fault.event != .keepalive || call.method == .leaseKeepAlive else { return false }
            held = call.connection
            call.connection.hold = .everything
            return true
        }
        let connection = try await find("open call") {
            let closest = closestConnection(to: fault)
            let hasStream = closest?.calls.values.contains {
                ($0.method == .watch || $0.began.age > Self.streamAge)
                    && (fault.event != .keepalive || $0.method == .leaseKeepAlive)
            }
            return held ?? (hasStream == true ? closest : nil)
        }
        interception = nil
        return connection
    }

    func reset(_ fault: Fault) async throws {
        let connection = try await busyConnection(for: fault)
        begin(fault, lanes: [connection.client.lane])
        fault.proof =
            "reset \(connection.name) with \(Units.count(connection.calls.count, "open call"))"
        try await disconnect(connection)
    }

    /// Resets a connection, and changes its watched keys before the client can reconnect.
    func disconnect(_ connection: Connection) async throws {
        let watches = liveWatches.filter { $0.call.connection === connection }
        try await proxy.pausing {
            connection.reset()
            program.leases.interrupt(wasAvailable: true) { $0 === connection }
            try await changeKeys(of: watches)
        }
    }

    func blackhole(_ fault: Fault) async throws {
        let connection = try await busyConnection(for: fault)
        begin(fault, lanes: [connection.client.lane])
        connection.hold = .everything
        fault.isInEffect = true
        // The connection cannot resume after bytes were discarded.
        defer { connection.reset() }
        program.leases.interrupt { $0 === connection }
        try await changeKeys(of: liveWatches.filter { $0.call.connection === connection })
        try await awaitDetection(of: fault) {
            let bytes = connection.withheld.reduce(connection.discardedBytes) {
                $0 + $1.bytes.count
            }
            if bytes > 0 {
                fault.proof = "discarded \(Units.count(bytes, "byte")) of \(connection.name)"
            }
            return [connection]
        }
        guard fault.proof != nil else { throw Miss(reason: "\(connection.name) was idle") }
    }

    /// Waits for the fault's duration; without one, waits for clients to close the connections and reports stuck ones.
    func awaitDetection(of fault: Fault, on affected: () -> [Connection]) async throws {
        // Go's gRPC pings at most once per 10 s, and by default waits 20 s for the acknowledgment.
        let limit = fault.duration ?? 3 * journal.grace
        var connections: [Connection] = []
        var wasNeeded = false
        try await wait(atMost: limit) {
            // A program that connects for each request may have had no connection when the fault began.
            let current = affected()
            if !wasNeeded { connections = current }
            wasNeeded = wasNeeded || connections.contains { !$0.calls.isEmpty }
            return fault.duration == nil && connections.allSatisfy { !$0.isOpen }
                && (wasNeeded || fault.began.age > journal.grace)
        }
        guard fault.duration == nil, wasNeeded else { return }
        for connection in connections {
            guard connection.isOpen, let reliance = reliance(on: connection, within: limit) else {
                journal.pass(.deadConnection)
                continue
            }
            let evidence =
                ["From \(fault.began.text), nothing arrived on \(connection.name)."] + reliance
                + ["It had not closed the connection after \(durationText(limit))."]
            journal.report(.deadConnection, in: connection.client, evidence)
        }
    }

    /// The evidence that the program still relies on an unresponsive connection; nil if it does not.
    private func reliance(on connection: Connection, within limit: UInt64) -> [String]? {
        let stuck = program.watches.stuckWatches.first {
            $0.watch.call.connection === connection && $0.watch.end == nil
        }
        if let stuck { return stuck.evidence }
        for call in connection.calls.values where call.method != .watch {
            guard let since = call.waitingSince, since.age > limit / 2 else { continue }
            return ["Its \(call.name) of \(since.text) had no response."]
        }
        guard connection.lastRequest.age < limit / 3 else { return nil }
        return ["At \(connection.lastRequest.text) it still sent requests there."]
    }

    func outage(_ fault: Fault) async throws {
        _ = try await member(for: fault)
        let watches = liveWatches
        let earlier = program.storms.failureCount
        begin(fault, lanes: cluster.members.map { $0.index })
        proxy.reject(cluster.members)
        defer { proxy.reject([]) }
        program.leases.interrupt { _ in true }
        try await changeKeys(of: watches)
        try await sleep(microseconds: fault.duration ?? .seconds(3))
        let count = program.storms.failureCount - earlier
        guard count > 0 else { throw Miss(reason: "the program sent nothing meanwhile") }
        fault.proof = "made \(Units.count(count, "attempt")) fail"
        // One failure shows no retry.
        if count > 1, fault.began.age > .seconds(3) { journal.pass(.retryStorm) }
    }

    func stall(_ fault: Fault) async throws {
        let call = try await watch(for: fault).call
        let connection = call.connection
        begin(fault, lanes: [connection.client.lane])
        connection.hold = .stream(call)
        try await changeKeys(of: liveWatches.filter { $0.call === call })
        try await wait(atMost: fault.duration ?? .seconds(3)) {
            let count = connection.withheld.reduce(0) { $0 + $1.observations.count }
            if count > 0 {
                fault.proof =
                    "delayed \(Units.count(count, "watch response")) on \(connection.name)"
            }
            return false
        }
        connection.release()
        guard fault.proof != nil else { throw Miss(reason: "the watch ended before an event came") }
    }

    /// Withholds the response to the next write.
    func armDrop(_ fault: Fault) {
        fault.call = nil
        interception = { call in
            guard
                fault.event == .conditional
                    ? call.isConditional && call.lock == nil : call.txn?.writes == true
            else { return false }
            fault.call = call
            call.connection.hold = .fromResponse(call)
            return true
        }
    }

    func drop(_ fault: Fault) async throws {
        let began = Moment.now
        while true {
            let call = try await find("write that succeeded") { fault.call }
            let connection = call.connection
            var result: Observation?
            try await wait(atMost: journal.grace) {
                result = connection.withheld.flatMap { $0.observations }.first { $0.call === call }
                return result != nil || connection.calls[ObjectIdentifier(call)] == nil
            }
            guard case .response(_, let message) = result,
                let execution = Execution(call, response: message), execution.wrote
            else {
                connection.release()
                guard began.age < 2 * journal.grace else {
                    throw Miss(reason: "the program had no write that succeeded")
                }
                armDrop(fault)
                continue
            }
            begin(fault, lanes: [connection.client.lane])
            fault.proof =
                "dropped the response to a \(call.name) that was committed at revision \(execution.revision)"
            program.retries.dropped(execution, of: call)
            return try await disconnect(connection)
        }
    }
}
