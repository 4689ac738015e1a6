// CAModelTests.swift: the rules of a managed CA, under seeded orders of joins, removals, rotations and restores.
// Belongs here: a model of the hosts' files, and what must always hold. Never here: TLS and processes
// (test_managed_ca.py).

import Calls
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
        var key: String
        var next: NextKey?
        var copy = CARecord.empty
        var endorsements: [Endorsement] = []

        var presented: PresentedKey {
            var presented = PresentedKey(pin: key, name: name, issuer: "ca")
            presented.endorsements = endorsements
            return presented
        }
    }

    private var random: SeededGenerator
    private var record = CARecord.empty
    private var now = Int64(0)
    private var counter = 0
    private var members = [Files(name: "h0", trusted: ["ca"], issuer: "ca", key: "h0")]
    private var admitted: [Files] = []
    private var clients: [Files] = []
    private var removed: [Files] = []
    /// Reports of hosts that are still on their way.
    private var reports: [CARecord.Host] = []
    /// Every token so far, with what it may still allow.
    private var tokens: [(digest: String, expires: Int64, users: [String], usesMax: Int)] = []
    /// The hosts' keys when the last rotation was begun or prepared.
    private var leaked: [String] = []
    private var lockedOut: [String] = []
    private(set) var rotations = 0

    init(seed: UInt64) {
        random = SeededGenerator(seed: seed)
        record.generation = 1
        record.timeline = 1
        record.listing = .confirmed
        record.authorities = [.with { $0.pin = "ca" }]
        record.hosts = [
            .with {
                $0.name = "h0"
                $0.pin = "h0"
                $0.administrators = ["h0 admin"]
            }
        ]
        members[0].copy = record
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
        if changed.keyRound > record.keyRound, action != .seed { leaked = members.map(\.key) }
        record = changed
        return true
    }

    private func files(of name: String, by issuer: CARecord.Authority?) -> Files {
        Files(
            name: name, trusted: record.authorities.map(\.pin), issuer: issuer?.pin ?? "",
            key: name,
            copy: record)
    }

    mutating func step() throws {
        now = now + 1
        counter = counter + 1
        switch below(45) {
        case 0: createToken()
        case 1, 2: try admit()
        case 3, 4:
            guard let host = admitted.popLast(),
                record.hosts.contains(where: { $0.name == host.name })
            else { break }
            members.append(host)
        case 5 where members.count > 2:
            removed.append(members.remove(at: below(members.count)))
            record.remove(removed[removed.count - 1].name, leaving: members.map(\.name))
        case 6:
            let old = record.authorities[0].pin
            let new = "ca\(counter)"
            let hasNewKeys = record.keyRound > 0 && below(2) == 0
            send(.rotate) {
                $0.hasNewKeys = hasNewKeys
                $0.name = old
                $0.authority.pin = new
            }
        case 7, 8: send(.confirmClients) { _ in }
        case 9, 10, 11: certify()
        case 12 where below(5) == 0: try restore()
        case 13 where record.phase == .steady && below(3) == 0: send(.replaceKeys) { _ in }
        case 14 where below(5) == 0: lockOut()
        case 15...29 where !reports.isEmpty:
            let report = reports.remove(at: below(reports.count))
            send(.acknowledge) { $0.host = report }
        case 30: send(.confirmKeys) { _ in }
        // For long periods the first member is down, and misses joins.
        default:
            try follow(
                max(below(members.count), now / 150 % 3 == 2 ? min(1, members.count - 1) : 0))
        }
        try check()
        try checkAdmission()
    }

    /// One step of a member's `CAKeeper`.
    private mutating func follow(_ index: Int) throws {
        var own = files(of: members[index].name, by: record.memberIssuer)
        own.key = members[index].key
        own.next = members[index].next
        switch record.step(withKey: own.key, next: own.next) {
        case .none: break
        case .create: own.next = NextKey(pin: "k\(counter)", round: record.keyRound)
        case .adopt: own.key = own.next.take()?.pin ?? ""
        case .stranger: throw Violation(text: "the record has forgotten the key of \(own.name)")
        }
        if own.key == members[index].key { own.endorsements = members[index].endorsements }
        members[index] = own
        let report = record.report(
            of: own.name, withKey: own.key, next: own.next, administrators: ["\(own.key) admin"])
        reports = reports.suffix(3) + [report]
    }

    private mutating func lockOut() {
        guard let client = clients.popLast(), send(.lockOut, { $0.name = client.name }) else {
            return
        }
        lockedOut.append(client.key)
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
                    $0.host.administrators = ["\(name) admin"]
                })
        else {
            return
        }
        if !token.users.contains(name) { tokens[index].users.append(name) }
        guard now < token.expires, tokens[index].users.count <= token.usesMax else {
            throw Violation(text: "\(name) was admitted with a void token")
        }
        var host = files(of: name, by: record.memberIssuer)
        let signer = members[below(members.count)]
        host.endorsements =
            signer.endorsements
            + [Endorsement(signer: signer.key, subject: name, generation: record.generation)]
        admitted = admitted.filter { $0.name != name } + [host]
    }

    private mutating func certify() {
        var own = files(of: "c\(below(2))", by: record.clientIssuer)
        let known = clients.first { $0.name == own.name }
        own.key = known?.key ?? "k\(counter)"
        let client = CARecord.Client.with {
            $0.name = own.name
            $0.pin = own.key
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

    private mutating func restore() throws {
        let copy = record
        record = .with { $0.timeline = copy.timeline + 1 }
        // The first host to start may have missed the last lock-outs, and the record changes before the next one does.
        var first = copy
        first.withdrawn = members[below(members.count)].copy.withdrawn
        for seed in [first, copy] { send(.seed) { $0.record = seed } }
        for index in tokens.indices { tokens[index].expires = 0 }
        let unlisted = PresentedKey(pin: "issued after the backup", name: "c", issuer: "ca")
        guard policy(of: record).rights(of: unlisted) != nil else {
            throw Violation(text: "a restore has locked out an application that the record lacks")
        }
    }

    private func policy(of record: CARecord) -> KeyPolicy {
        var policy = record.policy(hasUsers: false, own: [])
        policy.authorities = ["ca"]
        return policy
    }

    /// Members admit each other however stale their copies are, and the present record admits no former host.
    private func checkAdmission() throws {
        for member in members {
            let policy = policy(of: member.copy)
            if let other = members.first(where: { !policy.admitsPeer($0.presented) }) {
                throw Violation(text: "\(member.name) refuses its peer \(other.name)")
            }
        }
        let policy = policy(of: record)
        for host in removed.suffix(3) {
            var keys = [host.presented]
            if record.listing == .confirmed {
                var forged = PresentedKey(pin: "forged", name: "root", issuer: "ca")
                forged.endorsements =
                    host.endorsements + [
                        Endorsement(signer: host.key, subject: "forged", generation: .max)
                    ]
                keys += [
                    forged, PresentedKey(pin: "\(host.key) admin", name: "root", issuer: "ca"),
                ]
            }
            if keys.contains(where: { policy.admitsPeer($0) || policy.rights(of: $0) != nil }) {
                throw Violation(text: "a key of the removed \(host.name) is admitted")
            }
        }
    }

    private func check() throws {
        for member in members {
            for other in members + clients
            where !member.trusted.contains(other.issuer) || !other.trusted.contains(member.issuer) {
                throw Violation(text: "\(member.name) and \(other.name) cannot connect")
            }
        }
        if let host = record.hosts.first(where: { removed.map(\.name).contains($0.name) }) {
            throw Violation(text: "the removed \(host.name) may fetch keys")
        }
        for member in members {
            for other in members where other.copy.hosts.contains(where: { $0.name == member.name })
            {
                guard other.copy.host(withKey: member.key) == nil else { continue }
                throw Violation(text: "a restore on \(other.name) would lock \(member.name) out")
            }
        }
        if record.awaited(members: members.map(\.name)).isEmpty,
            let key = leaked.first(where: { record.host(withKey: $0) != nil })
        {
            throw Violation(text: "the former key \(key) still identifies a host")
        }
        guard lockedOut.allSatisfy(record.refusedKeys(hasUsers: false).contains) else {
            throw Violation(text: "a key that was locked out has returned")
        }
    }
}

@Suite struct CAModelTests {
    /// Returns the number of complete rotations.
    @discardableResult
    private static func run(seed: UInt64) throws -> Int {
        var model = CAModel(seed: seed)
        for _ in 0..<1200 { try model.step() }
        return model.rotations
    }

    @Test(
        "managed CA: only withdrawn and replaced keys are locked out, and only valid tokens admit")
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
