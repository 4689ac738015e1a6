// CAModelTests.swift: the rules of a managed CA, under seeded orders of joins, removals, rotations and restores.
// Belongs here: a model of the hosts' files, and what must always hold. Never here: TLS and processes
// (test_managed_ca.py).

import Glibc
import Raft
import Testing

@testable import Etcd
@testable import Member

private struct Violation: Error {
    let text: String
}

private struct CAModel {
    /// The files of a host or of an application.
    private struct Files {
        let name: String
        var trusted: [String]
        var issuer: String
    }

    private var random: SeededGenerator
    private var record = CARecord.empty
    private var now = Int64(0)
    private var counter = 0
    private var members = [Files(name: "h0", trusted: ["ca"], issuer: "ca")]
    private var admitted: [Files] = []
    private var clients: [Files] = []
    private var removed: [String] = []
    /// Reports of hosts that are still on their way.
    private var reports: [CARecord.Host] = []
    /// Every token so far, with what it may still allow.
    private var tokens: [(digest: String, expires: Int64, users: [String], usesMax: Int)] = []
    private(set) var rotations = 0

    init(seed: UInt64) {
        random = SeededGenerator(seed: seed)
        record.generation = 1
        record.authorities = [.with { $0.pin = "ca" }]
        record.hosts = [
            .with {
                $0.name = "h0"
                $0.pin = "h0"
            }
        ]
    }

    private mutating func below(_ bound: Int) -> Int { Int(random.next(below: UInt64(bound))) }

    /// Returns whether the request was accepted.
    @discardableResult
    private mutating func send(_ action: CARequest.Action, _ fill: (inout CARequest) -> Void)
        -> Bool
    {
        var request = CARequest.with(fill)
        var changed = record
        request.action = action
        request.now = now
        do throws(CARefusal) { try changed.apply(request, members: members.map(\.name)) } catch {
            return false
        }
        if record.phase == .switching, changed.phase == .steady { rotations += 1 }
        record = changed
        return true
    }

    private func files(of name: String, by issuer: CARecord.Authority?) -> Files {
        Files(name: name, trusted: record.authorities.map(\.pin), issuer: issuer?.pin ?? "")
    }

    mutating func step() throws {
        now = now + 1
        counter = counter + 1
        switch below(20) {
        case 0: createToken()
        case 1, 2: try admit()
        case 3, 4:
            guard let host = admitted.popLast(),
                record.hosts.contains(where: { $0.name == host.name })
            else { break }
            members.append(host)
        case 5 where members.count > 2:
            removed.append(members.remove(at: below(members.count)).name)
            record.remove(removed[removed.count - 1], leaving: members.map(\.name))
        case 6:
            let old = record.authorities[0].pin
            let new = "ca\(counter)"
            send(.rotate) {
                $0.name = old
                $0.authority.pin = new
            }
        case 7, 8: send(.confirmClients) { _ in }
        case 9, 10, 11: certify()
        case 12 where below(5) == 0: restore()
        case 13...15 where !reports.isEmpty:
            let report = reports.remove(at: below(reports.count))
            send(.acknowledge) { $0.host = report }
        default:
            let index = below(members.count)
            let own = files(of: members[index].name, by: record.memberIssuer)
            members[index] = own
            reports.append(
                .with {
                    $0.name = own.name
                    $0.pin = own.name
                    $0.holds = own.trusted
                    $0.issuer = own.issuer
                })
            reports = reports.suffix(4)
        }
        try check()
    }

    private mutating func createToken() {
        let digest = JoinToken.digest(of: "\(counter)")
        let uses = 1 + below(2)
        send(.createToken) {
            $0.token.digest = digest
            $0.token.usesLeft = Int64(uses)
            $0.seconds = 60
        }
        tokens = tokens.suffix(2) + [(digest, now + 60, [], uses)]
    }

    private mutating func admit() throws {
        guard !tokens.isEmpty, members.count < 5 else { return }
        let index = below(tokens.count)
        let token = tokens[index]
        let name = (below(3) == 0 ? admitted.last?.name : nil) ?? "h\(counter)"
        guard
            send(
                .admit,
                {
                    $0.token.digest = token.digest
                    $0.host.name = name
                    $0.host.pin = name
                })
        else {
            return
        }
        if !token.users.contains(name) { tokens[index].users.append(name) }
        guard now < token.expires, tokens[index].users.count <= token.usesMax else {
            throw Violation(text: "\(name) was admitted with a void token")
        }
        admitted = admitted.filter { $0.name != name } + [files(of: name, by: record.memberIssuer)]
    }

    private mutating func certify() {
        let own = files(of: "c\(below(2))", by: record.clientIssuer)
        let known = clients.first { $0.name == own.name }
        let client = CARecord.Client.with {
            $0.name = own.name
            $0.pin = own.name
            $0.issuer = own.issuer
            $0.expires = .max
            $0.stored = (known ?? own).issuer
        }
        // A quarter of the renewed certificates are never stored.
        guard send(known == nil ? .issue : .renew, { $0.client = client }),
            known == nil || below(4) > 0
        else { return }
        clients = clients.filter { $0.name != own.name } + [own]
    }

    private mutating func restore() {
        let copy = record
        record = .with { $0.timeline = copy.timeline + 1 }
        send(.seed) { $0.record = copy }
        for index in tokens.indices { tokens[index].expires = 0 }
    }

    private func check() throws {
        for member in members {
            for other in members + clients
            where !member.trusted.contains(other.issuer) || !other.trusted.contains(member.issuer) {
                throw Violation(text: "\(member.name) and \(other.name) cannot connect")
            }
        }
        if let host = record.hosts.first(where: { removed.contains($0.name) }) {
            throw Violation(text: "the removed \(host.name) may fetch keys")
        }
    }
}

@Suite struct CAModelTests {
    /// Returns the number of complete rotations.
    @discardableResult
    private static func run(seed: UInt64) throws -> Int {
        var model = CAModel(seed: seed)
        for _ in 0..<500 { try model.step() }
        return model.rotations
    }

    @Test("managed CA: nobody is locked out, and only valid tokens admit")
    func seeds() throws {
        #expect(try (1...100).map { try Self.run(seed: $0) }.reduce(0, +) > 50)
    }

    @Test("managed CA: after a restore, a token does not keep a newer copy from winning")
    func seeding() throws {
        var record = CARecord.empty
        for generation: UInt64 in [3, 5] {
            let copy = CARecord.with {
                $0.generation = generation
                $0.authorities = [.empty]
            }
            try record.apply(
                .with {
                    $0.action = .seed
                    $0.record = copy
                }, members: [])
            let token = CARecord.Token.with {
                $0.digest = JoinToken.digest(of: "")
                $0.usesLeft = 1
            }
            try record.apply(
                .with {
                    $0.action = .createToken
                    $0.token = token
                    $0.seconds = 1
                }, members: [])
            #expect(record.generation == generation)
        }
    }

    @Test(
        "managed CA: a client that is withdrawn during a rotation stays listed until the next one")
    func withdrawal() throws {
        var record = CARecord.with {
            $0.authorities = [.with { $0.pin = "old" }, .with { $0.pin = "new" }]
            $0.phase = .awaitingClients
            $0.clients = [
                .with {
                    $0.name = "shop"
                    $0.pin = "key"
                    $0.issuer = "new"
                    $0.expires = 1
                }
            ]
        }
        try record.apply(
            .with {
                $0.action = .withdraw
                $0.name = "shop"
            }, members: [])
        try record.apply(.with { $0.action = .confirmClients }, members: [])
        #expect(record.phase == .steady && record.clients.map(\.pin) == [""])
        try record.apply(
            .with {
                $0.action = .rotate
                $0.name = "new"
                $0.authority.pin = "next"
            }, members: []
        )
        #expect(record.clients.isEmpty)
    }

    #if SIMULATION
        @Test(
            "managed CA: the model finds each planted bug",
            .enabled(if: getenv("MARTLET_PLANT") != nil, "a planted bug affects the whole process"))
        func plantedBugs() {
            defer { CABug.planted = nil }
            for bug in CABug.allCases {
                CABug.planted = bug
                #expect(throws: Violation.self, "\(bug)") {
                    for seed in UInt64(1)...100 { try Self.run(seed: seed) }
                }
            }
        }
    #endif
}
