// ServerTrial+Clients.swift: the writers, readers, watch and lease keepalive of a `ServerTrial`.
// Belongs here: clients and their retries. Never here: evaluating responses (ClientLog.swift).
// As in the lab's Raft-only world `core`, clients connect to members that the fault does not affect.

import Lab

@testable import Etcd
@testable import Member

/// A client with one request in flight at a time.
struct LabClient {
    var kind: Column
    var machine: Int
    var began = Moment.zero
    /// The number of the current request; responses to abandoned requests are ignored.
    var number = 0
    var isWaiting = false
}

extension ServerTrial {
    private static let retryMicroseconds: UInt64 = .milliseconds(1)
    private static let timeout: UInt64 = .seconds(5)
    private static let leaseSeconds: Int64 = 3600

    /// Starts the writers, an equal number of readers, one keepalive client and one watch.
    func beginClients() {
        guard clientCount > 0 else { return }
        for kind in [Column.write, .read] {
            for number in 0..<clientCount {
                clients.append(LabClient(kind: kind, machine: settings.home(ofClient: number)))
            }
        }
        for client in clients.indices {
            let start = world.clientRandom.within(0...UInt64(settings.requestInterval.microseconds))
            world.schedule(after: start) { [self] in sendRequest(client) }
        }
        grant()
        watch()
    }

    private func grant() {
        world.clients.run(
            ClientGroup.prober, reachable[0].machine, .leaseGrant(id: 0, ttl: Self.leaseSeconds),
            timeout: Self.timeout
        ) { [self] outcome in
            guard case .answered(_, let response) = outcome,
                case .leaseGrant(let id, _) = response.body
            else { return world.schedule(after: Self.retryMicroseconds) { [self] in grant() } }
            lease = id
            clients.append(LabClient(kind: .keepalive, machine: reachable[0].machine))
            sendRequest(clients.count - 1)
        }
    }

    /// Immediately moves clients off members that are down or affected by the fault.
    func moveClients() {
        let machines = reachable.map(\.machine)
        for client in clients.indices
        where clients[client].isWaiting && !machines.contains(clients[client].machine) {
            sendRequest(client)
        }
        if let watched, !machines.contains(watched) { watch() }
    }

    private func sendRequest(_ client: Int) {
        let machines = reachable.map(\.machine)
        if !machines.contains(clients[client].machine) {
            clients[client].machine = machines[client % machines.count]
        }
        clients[client].number += 1
        clients[client].isWaiting = true
        clients[client].began = world.now
        let number = clients[client].number
        let key = Array("client\(client)".utf8)
        let request: Request =
            switch clients[client].kind {
            case .write: .put(Put(key, Array("\(world.now.microseconds)".utf8)))
            case .keepalive: .leaseKeepAlive(id: lease)
            default: .range(RangeRead(KeySpan(key)))
            }
        world.clients.run(
            ClientGroup.prober, clients[client].machine, request, timeout: Self.timeout
        ) { [self] outcome in
            guard clients[client].number == number else { return }
            clients[client].isWaiting = false
            guard case .answered = outcome else {
                return world.schedule(after: Self.retryMicroseconds) { [self] in
                    if clients[client].number == number { sendRequest(client) }
                }
            }
            let began = clients[client].began
            log.note(
                client: client, clients[client].kind, began: Int(began.microseconds),
                ended: Int(world.now.microseconds))
            let next = began.after(microseconds: UInt64(settings.requestInterval.microseconds))
            world.schedule(at: max(next, world.now)) { [self] in
                if clients[client].number == number { sendRequest(client) }
            }
        }
    }

    /// Starts a new write at every request interval until one succeeds, to measure when the cluster accepts writes.
    ///
    /// The clients' own writes cannot show that, because they may hang until they time out.
    func probe() {
        guard clientCount > 0, !hasProbeSucceeded else { return }
        let machines = reachable.map(\.machine)
        let began = world.now
        probes += 1
        world.clients.run(
            ClientGroup.prober, machines[probes % machines.count],
            .put(Put(Array("probe".utf8), [])),
            timeout: Self.timeout
        ) { [self] outcome in
            guard case .answered = outcome, !hasProbeSucceeded else { return }
            hasProbeSucceeded = true
            log.note(
                client: ClientGroup.prober, .write, began: Int(began.microseconds),
                ended: Int(world.now.microseconds))
        }
        world.schedule(after: UInt64(settings.requestInterval.microseconds)) { [self] in probe() }
    }

    // MARK: the watch

    /// Watches the writers' keys on a member that the fault does not affect.
    private func watch() {
        let machine = reachable[0].machine
        watched = machine
        var request = WatchCreateRequest()
        request.key = Bytes(Array("client".utf8))
        request.rangeEnd = Bytes(Array("clienu".utf8))
        _ = world.clients.call(machine, .watch, WatchRequest.create(request).encoded()) {
            [self] bytes in
            if watched == machine { receive(bytes) }
        } onEnd: { [self] _ in
            if watched == machine {
                world.schedule(after: Self.retryMicroseconds) { [self] in watch() }
            }
        }
    }

    private func receive(_ bytes: [UInt8]) {
        guard let fault, !hasWatchEvent else { return }
        do throws(WireError) {
            for event in try ReceivedWatchResponse(decoding: bytes).events {
                let text = String(decoding: event.kv.value.array, as: UTF8.self)
                guard let began = UInt64(text), began >= fault.time.microseconds else { continue }
                hasWatchEvent = true
                return log.note(
                    client: clients.count, .watch, began: Int(began),
                    ended: Int(world.now.microseconds))
            }
        } catch {
            world.fail("codec", "a watch response cannot be read: \(error)")
        }
    }
}
