// ServerTrial+Clients.swift: who writes, reads, watches and keeps a lease alive in a trial of whole members.
// Belongs here: clients that ask again and again. Never here: what is made of the answers (ClientLog.swift).
// As in world `core` they sit beside members that the fault leaves alone.

import Lab

@testable import EtcdResponses
@testable import Etcd
@testable import Member

/// One client: one request at a time.
struct LabClient {
    var kind: Column
    var place: Int
    var began = Moment.beginning
    /// Counts its requests: answers to those that it has given up come too late.
    var number = 0
    var waits = false
}

extension ServerTrial {
    private static let retryMicroseconds: UInt64 = .milliseconds(1)
    private static let patience: UInt64 = .seconds(5)
    private static let leaseSeconds: Int64 = 3600

    /// Lets them begin: writers first, as many readers, one that keeps a lease, and a watch.
    func beginClients() {
        guard clientCount > 0 else { return }
        for kind in [Column.write, .read] {
            for number in 0..<clientCount {
                clients.append(LabClient(kind: kind, place: number % world.nodes.count))
            }
        }
        for client in clients.indices {
            let start = world.clientDice.within(0...UInt64(settings.pace.microseconds))
            world.schedule(after: start) { [self] in ask(client) }
        }
        grant()
        watch()
    }

    private func grant() {
        world.clients.run(
            ClientGroup.prober, reachable[0].place, .leaseGrant(id: 0, ttl: Self.leaseSeconds),
            timeout: Self.patience
        ) { [self] outcome in
            guard case .answered(_, let response) = outcome,
                case .leaseGrant(let id, _) = response.body
            else { return world.schedule(after: Self.retryMicroseconds) { [self] in grant() } }
            lease = id
            clients.append(LabClient(kind: .keepalive, place: reachable[0].place))
            ask(clients.count - 1)
        }
    }

    /// Clients whose member is gone or hit go on elsewhere at once.
    func moveClients() {
        let places = reachable.map(\.place)
        for client in clients.indices
        where clients[client].waits && !places.contains(clients[client].place) {
            ask(client)
        }
        if let watched, !places.contains(watched) { watch() }
    }

    private func ask(_ client: Int) {
        let places = reachable.map(\.place)
        if !places.contains(clients[client].place) {
            clients[client].place = places[client % places.count]
        }
        clients[client].number += 1
        clients[client].waits = true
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
            ClientGroup.prober, clients[client].place, request, timeout: Self.patience
        ) { [self] outcome in
            guard clients[client].number == number else { return }
            clients[client].waits = false
            guard case .answered = outcome else {
                return world.schedule(after: Self.retryMicroseconds) { [self] in
                    if clients[client].number == number { ask(client) }
                }
            }
            let began = clients[client].began
            log.note(
                client: client, clients[client].kind, began: Int(began.microseconds),
                ended: Int(world.now.microseconds))
            let next = began.after(microseconds: UInt64(settings.pace.microseconds))
            world.schedule(at: max(next, world.now)) { [self] in
                if clients[client].number == number { ask(client) }
            }
        }
    }

    /// Begins a new write again and again until one is answered: those of the clients may be lost for long.
    func probe() {
        guard clientCount > 0, !isProbeAnswered else { return }
        let places = reachable.map(\.place)
        let began = world.now
        probes += 1
        world.clients.run(
            ClientGroup.prober, places[probes % places.count], .put(Put(Array("probe".utf8), [])),
            timeout: Self.patience
        ) { [self] outcome in
            guard case .answered = outcome, !isProbeAnswered else { return }
            isProbeAnswered = true
            log.note(
                client: ClientGroup.prober, .write, began: Int(began.microseconds),
                ended: Int(world.now.microseconds))
        }
        world.schedule(after: UInt64(settings.pace.microseconds)) { [self] in probe() }
    }

    // MARK: the watch

    /// Watches all that the writers write, on a member that the fault leaves alone.
    private func watch() {
        let place = reachable[0].place
        watched = place
        var request = WatchCreateRequest()
        request.key = Bytes(Array("client".utf8))
        request.rangeEnd = Bytes(Array("clienu".utf8))
        _ = world.clients.call(place, .watch, WatchRequest.create(request).encoded()) {
            [self] bytes in
            if watched == place { take(bytes) }
        } onEnd: { [self] _ in
            if watched == place {
                world.schedule(after: Self.retryMicroseconds) { [self] in watch() }
            }
        }
    }

    private func take(_ bytes: [UInt8]) {
        guard let fault, !isWatchTold else { return }
        do throws(WireError) {
            for event in try DecodedWatch(decoding: bytes).events {
                let text = String(decoding: event.kv?.value.array ?? [], as: UTF8.self)
                guard let began = UInt64(text), began >= fault.time.microseconds else { continue }
                isWatchTold = true
                return log.note(
                    client: clients.count, .watch, began: Int(began),
                    ended: Int(world.now.microseconds))
            }
        } catch {
            world.fail("codec", "a watch response cannot be read: \(error)")
        }
    }
}
