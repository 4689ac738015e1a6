// Proxy.swift: sits between the program and the members, and reports their traffic to the checkers.
// Belongs here: accepting connections, and finding their clients. Never here: forwarding (Connection.swift).

import Glibc
import SimulationShared
import Transport

final class Proxy {
    /// The open connections, the oldest first.
    private(set) var connections: [Connection] = []
    /// The processes that have connected and were running when the last one did.
    private(set) var clients: [Client] = []
    /// Called for each observation, after the checkers have seen it.
    var onObservation: (Observation) -> Void = { _ in }
    /// Awaited before a request is forwarded.
    var intercept: (Call) async -> Void = { _ in }

    let program: Program
    let slowdown = Slowdown()
    /// Nil if clients connect without TLS.
    var tls: TLSTerminator?
    var copies: [Copy] = []

    private let journal: Journal
    private var connectionCount = 0
    private var rejecting: [Member] = []
    private var pauseCount = 0
    private var waiting: [CheckedContinuation<Void, Never>] = []

    init(_ journal: Journal) {
        self.journal = journal
        program = Program(journal)
    }

    func listen(for member: Member) async throws {
        try await member.clientPort.listen(tls: tls) { await self.serve($0, for: member, of: nil) }
        for copy in copies {
            try await copy.ports[member.index].listen(tls: tls) {
                await self.serve($0, for: member, of: copy)
            }
        }
    }

    /// Resets a member's connections and refuses new ones, as its port does when it is killed.
    func refuse(for member: Member) {
        member.clientPort.refuse()
        for copy in copies { copy.ports[member.index].refuse() }
        for connection in connections where connection.member === member { connection.reset() }
    }

    /// Resets the present and future connections to these members, as a load balancer without backends does.
    ///
    /// Unlike a refused connection, each attempt can be counted.
    func reject(_ members: [Member]) {
        rejecting = members
        for connection in connections where members.contains(where: { $0 === connection.member }) {
            connection.reset()
        }
    }

    /// Discards all bytes from and to a copy, as a network partition does.
    func isolate(_ copy: Copy) {
        copy.isIsolated = true
        for connection in connections where connection.client.copy === copy {
            connection.hold = .everything
        }
    }

    /// Ends a copy's isolation; its connections cannot resume after bytes were discarded.
    func reconnect(_ copy: Copy) {
        guard copy.isIsolated else { return }
        copy.isIsolated = false
        for connection in connections where connection.client.copy === copy { connection.reset() }
    }

    /// Delays all requests and new connections while `body` runs.
    func pausing(_ body: () async throws -> Void) async rethrows {
        pauseCount += 1
        defer {
            pauseCount -= 1
            for continuation in waiting { continuation.resume() }
            waiting = []
        }
        try await body()
    }

    func waitWhilePaused() async {
        while pauseCount > 0 { await withCheckedContinuation { waiting.append($0) } }
    }

    private func serve(_ socket: Socket, for member: Member, of copy: Copy?) async {
        let client = client(of: socket, on: copy)
        client.memberIndexes.insert(member.index)
        client.copy?.connected()
        let outer = DelayLine(socket, slowdown)
        defer { outer.close() }
        var first: [UInt8] = []
        while first.count < 2 {
            guard let bytes = await outer.read() else { return }
            first += bytes
        }
        let handshakeRecord: UInt8 = 0x16
        if first[0] == handshakeRecord {
            journal.addRemark("\(client.command) tried TLS, which needs --tls.")
        }
        await waitWhilePaused()
        func isRejected() -> Bool { rejecting.contains { $0 === member } }
        let inner = isRejected() ? nil : await Socket.connect(to: member.innerClientPort.number)
        guard let inner, !isRejected() else {
            inner?.close()
            program.storms.failed(client)
            return socket.reset()
        }
        connectionCount += 1
        let connection = Connection(
            connectionCount, of: client, to: member, (outer, DelayLine(inner, slowdown)), in: self)
        connections.append(connection)
        if client.copy?.isIsolated == true { connection.hold = .everything }
        journal.note("opens \(connection.name)", on: client.lane)
        let observer: any Observer =
            first.starts(with: "PR".utf8) ? GRPCObserver() : GatewayObserver()
        await connection.run(observer, first: first)
    }

    /// Finds the client process of a socket; all connections of unknown processes share one client with PID 0.
    private func client(of socket: Socket, on portOwner: Copy?) -> Client {
        clients.removeAll { !$0.isAlive }
        let pid =
            ProcessTable.owner(of: socket, among: clients.map { $0.pid })
            ?? ProcessTable.owner(of: socket, among: ProcessTable.all) ?? 0
        // A copy may have learned the members' own ports from their list.
        let copy = portOwner ?? copies.first { $0.contains(pid) }
        if let known = clients.first(where: { $0.pid == pid && $0.copy === copy }) { return known }
        let command = ProcessEntry(pid).map { printable($0.name) } ?? "the program"
        let lane =
            copy?.client.lane ?? journal.lane(named: command, except: clients.map { $0.lane })
        let client = Client(pid: pid, command: command, lane: lane, copy: copy)
        clients.append(client)
        return client
    }

    func report(_ observation: Observation) {
        journal.record(observation)
        program.observe(observation)
        onObservation(observation)
    }

    func closed(_ connection: Connection, byClient: Bool) {
        connections.removeAll { $0 === connection }
        journal.note(
            "\(byClient ? "closes" : "loses") \(connection.name)", on: connection.client.lane)
    }
}
