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

    private let journal: Journal
    private var connectionCount = 0
    private var pauseCount = 0
    private var waiting: [CheckedContinuation<Void, Never>] = []

    init(_ journal: Journal) {
        self.journal = journal
        program = Program(journal)
    }

    func listen(for member: Member) async throws {
        try await member.clientPort.listen(tls: tls) { await self.serve($0, for: member) }
    }

    /// Resets a member's connections and refuses new ones, as its port does when it is killed.
    func refuse(for member: Member) {
        member.clientPort.refuse()
        for connection in connections where connection.member === member { connection.reset() }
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

    private func serve(_ socket: Socket, for member: Member) async {
        let client = client(of: socket)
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
        guard let inner = await Socket.connect(to: member.innerClientPort.number) else {
            return socket.reset()
        }
        connectionCount += 1
        let connection = Connection(
            connectionCount, of: client, to: member, (outer, DelayLine(inner, slowdown)), in: self)
        connections.append(connection)
        journal.note("opens \(connection.name)", on: client.lane)
        let observer: any Observer =
            first.starts(with: "PR".utf8) ? GRPCObserver() : GatewayObserver()
        await connection.run(observer, first: first)
    }

    /// Finds the client process of a socket; all connections of unknown processes share one client with PID 0.
    private func client(of socket: Socket) -> Client {
        clients.removeAll { !$0.isAlive }
        let pid =
            ProcessTable.owner(of: socket, among: clients.map { $0.pid })
            ?? ProcessTable.owner(of: socket, among: ProcessTable.all) ?? 0
        if let known = clients.first(where: { $0.pid == pid }) { return known }
        let command = ProcessEntry(pid).map { printable($0.name) } ?? "the program"
        let lane = journal.lane(named: command, except: clients.map { $0.lane })
        let client = Client(pid: pid, command: command, lane: lane)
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
