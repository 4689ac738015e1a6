// Proxy.swift: sits between the program and the members, and reports their traffic to the checkers.
// Belongs here: accepting connections, and finding their clients. Never here: forwarding (Connection.swift).

import Glibc
import SimulationShared

final class Proxy {
    /// The open connections, the oldest first.
    private(set) var connections: [Connection] = []
    /// The processes that have connected and still run.
    private(set) var clients: [Client] = []
    /// Called for each observation, after the checkers have seen it.
    var onObservation: (Observation) -> Void = { _ in }
    /// Awaited before a request is forwarded.
    var intercept: (Call) async -> Void = { _ in }

    private let journal: Journal
    private var connectionCount = 0
    private var isPaused = false
    private var waiting: [CheckedContinuation<Void, Never>] = []
    /// A client that exited before it had recovered, unless a new one has connected since.
    private var exited: (client: Client, expectation: String, time: Moment)?

    init(_ journal: Journal) { self.journal = journal }

    /// Whether no checker is still waiting for a client to act.
    var isSettled: Bool { exited == nil && clients.allSatisfy { $0.expectation == nil } }

    func listen(for member: Member) async throws {
        try await member.clientPort.listen { await self.serve($0, for: member) }
    }

    /// Resets a member's connections and refuses new ones, as its port does when it is killed.
    func refuse(for member: Member) {
        member.clientPort.refuse()
        for connection in connections where connection.member === member { connection.reset() }
    }

    /// Delays all requests and new connections while `body` runs.
    func pausing(_ body: () async throws -> Void) async rethrows {
        isPaused = true
        defer {
            isPaused = false
            for continuation in waiting { continuation.resume() }
            waiting = []
        }
        try await body()
    }

    func waitWhilePaused() async {
        if isPaused { await withCheckedContinuation { waiting.append($0) } }
    }

    private func serve(_ socket: Socket, for member: Member) async {
        let client = client(of: socket)
        var first: [UInt8] = []
        while first.count < 2 {
            guard let bytes = await socket.read() else { return }
            first += bytes
        }
        let handshakeRecord: UInt8 = 0x16
        if first[0] == handshakeRecord {
            journal.addRemark("\(client.name) tried TLS, but the testbed serves only http://.")
        }
        await waitWhilePaused()
        guard let inner = await Socket.connect(to: member.innerClientPort.number) else {
            return socket.reset()
        }
        connectionCount += 1
        let connection = Connection(
            connectionCount, of: client, to: member, (socket, inner), in: self)
        connections.append(connection)
        journal.note("opens \(connection.name)", on: client.lane)
        let observer: any Observer =
            first.starts(with: "PR".utf8) ? GRPCObserver() : GatewayObserver()
        await connection.run(observer, first: first)
    }

    /// Finds the client process of a socket; all connections of unknown processes share one client with PID 0.
    private func client(of socket: Socket) -> Client {
        let pid =
            ProcessTable.owner(of: socket, among: clients.map { $0.pid })
            ?? ProcessTable.owner(of: socket, among: ProcessTable.all) ?? 0
        if let known = clients.first(where: { $0.pid == pid }) { return known }
        let client = Client(pid: pid, journal)
        clients.append(client)
        exited = nil
        return client
    }

    func report(_ observation: Observation) {
        journal.record(observation)
        observation.call.connection.client.observe(observation)
        onObservation(observation)
    }

    func closed(_ connection: Connection, byClient: Bool) {
        connections.removeAll { $0 === connection }
        journal.note(
            "\(byClient ? "closes" : "loses") \(connection.name)", on: connection.client.lane)
    }

    /// Runs the checks that depend on time, and forgets clients that have exited.
    func evaluate() {
        for client in clients {
            client.evaluate()
            guard !client.isAlive else { continue }
            if let expectation = client.expectation { exited = (client, expectation, .now) }
            client.abandonChecks()
            clients.removeAll { $0 === client }
        }
        guard let (client, expectation, time) = exited, journal.isOverdue(since: time) else {
            return
        }
        let evidence = [
            "At \(time.text) it exited, although it had yet to \(expectation).",
            "No new process connected within \(durationText(journal.grace)).",
        ]
        client.reporter.report(.clientExited, evidence, isSuspicion: true)
        exited = nil
    }

    func abandonChecks() {
        for client in clients { client.abandonChecks() }
        exited = nil
    }
}
