// StandbySimulation.swift: a source and its standby in one deterministic run, with clients, faults and invariants.
// Belongs here: what happens at every tick. Never here: what operators do (StandbySimulation+Operator.swift).

import Calls
import Raft
import Services
import SimulationDisk
import Storage

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Settings
@testable import Standby

/// Hosts the real `SourceFollower`, whose blocking calls advance both clusters.
final class StandbySimulation: StandbyHost {
    static let sourceID: UInt64 = 0xc1
    static let standbyID: UInt64 = 0xc2
    static let lockLease: Int64 = 7
    static let lockSeconds: Int64 = 16

    var source: SimulatedSite
    let standby: SimulatedSite
    var isLinkUp = true
    /// Nil for a source without TLS.
    var sourceTLS: SourceTLS?
    /// A member of the standby that cannot reach the source.
    var cutOffMember: Int?
    /// Makes the relays find the last check of the users that much older.
    var addedUsersAgeSeconds: Int64 = 0
    var makesBackups = true
    /// The revisions of the standby's backups.
    private(set) var backups: [Int64] = []
    /// The calls that the standby has made to the source.
    var calls: [Method] = []
    var writes = true
    var writesToStandby = false
    /// A client that writes once in this many milliseconds, like the holder of a Kubernetes lock.
    var heartbeatMilliseconds: UInt64?
    var renews = true
    /// The source's members fail at random, and so do the standby's, at any step of the follower.
    var faults = (source: false, standby: true) {
        didSet {
            do {
                if !faults.source { try source.repairDisk() }
                if !faults.standby { try standby.repairDisk() }
            } catch {
                failure = failure ?? error
            }
        }
    }
    var hasDiskFaults = true
    /// The keys at each revision of the history that the standby may have; the source adds to it while `isTrusted`.
    var history: [Int64: [String: ModelKey]] = [:]
    var isTrusted = true
    /// The clients on both sides, while the standby relays.
    var clients: RelayClients?
    var faultsUnderHold = 0
    private(set) lazy var network = SourceNetwork(self)
    private(set) var now = Tick(milliseconds: 0)
    private(set) var servedReads = 0
    private(set) var kills = 0
    private(set) var diskEffects: [DiskAccident.Effect] = []

    private var generator: SeededGenerator
    /// A separate stream, so that a seed without disk faults does not depend on them.
    private var diskGenerator: SeededGenerator
    private var follower: (member: Int, rig: ReplicaRig, logic: SourceFollower)?
    private var scouts: [Int: (rig: ReplicaRig, logic: SourceScout)] = [:]
    /// The member whose scout is running.
    private var scoutingMember: Int?
    private var failure: (any Error)?
    private var checkedIndex = LogIndex.zero
    private var standbyRevision: Int64 = 0
    private var read: (call: FakeCall, minimum: Int64, sent: Tick)?

    init(seed: UInt64) throws {
        generator = SeededGenerator(seed: seed)
        diskGenerator = SeededGenerator(seed: ~seed)
        source = try SimulatedSite(clusterID: Self.sourceID)
        standby = try SimulatedSite(clusterID: Self.standbyID, standbyOf: "source")
        // A member's relay, follower and replica compare their times, and clients act at round ones.
        standby.align(to: 1000)
        now = standby.routers[0].loop.now
        source.call(
            .leaseGrant,
            LeaseGrantRequest.with {
                $0.id = Self.lockLease
                $0.ttl = Self.lockSeconds
            })
        source.call(
            .put,
            PutRequest.with {
                $0.key = "lock"
                $0.lease = Self.lockLease
            })
        for _ in 0..<100 { tick() }
    }

    /// Releases the parts that retain their host, so that the run's memory is freed.
    func end() {
        follower = nil
        scouts = [:]
        clients = nil
    }

    func random(_ count: Int) -> Int { Int(generator.next() % UInt64(count)) }

    func require(_ isTrue: Bool, _ text: @autoclosure () -> String) throws {
        guard isTrue else { throw ModelFailure("\(text()), at \(now.milliseconds) ms") }
    }

    // MARK: running

    func run(until goal: String, _ isReached: () throws -> Bool) throws {
        let deadline = now.advanced(milliseconds: 120_000)
        while try !isReached() {
            try require(now < deadline, "no \(goal): \((try? standby.record()) as Any)")
            if isStopping { startFollower() }
            let start = now
            let pause = follower?.logic.step() ?? 0
            if cutOffMember != nil || !isLinkUp { runScouts() }
            while now.since(start) <= pause { tick() }
            if let failure { throw failure }
        }
    }

    func run(milliseconds: UInt64) throws {
        let end = now.advanced(milliseconds: milliseconds)
        try run(until: "end") { now >= end }
    }

    private func startFollower() {
        follower = nil
        guard let member = standby.world.leader, standby.world[member].replica.hasCommittedInTerm
        else { return }
        let rig = standby.world[member]
        let logic = SourceFollower(
            options, term: rig.status.raft.term, pages: rig.pages, status: rig.status, host: self)
        follower = (member, rig, logic)
    }

    private func runScouts() {
        for member in 0..<3 where member != follower?.member && !isStopping {
            let rig = standby.world[member]
            if scouts[member]?.rig !== rig || scouts[member]?.logic.term != rig.status.raft.term {
                scouts[member] = (
                    rig,
                    SourceScout(
                        options, member: rig.replica.settings.identity.member,
                        term: rig.status.raft.term,
                        pages: rig.pages, status: rig.status, host: self)
                )
            }
            scoutingMember = member
            scouts[member]?.logic.step()
            scoutingMember = nil
        }
    }

    var options: StandbyOptions {
        var settings = StandbySettings()
        settings.endpoints = (0..<3).map {
            EndpointURL(scheme: sourceTLS == nil ? .http : .https, host: "source", port: $0)
        }
        settings.certFile = sourceTLS?.hasCertificate == true ? "standby.pem" : ""
        settings.compareInterval = .seconds(8)
        // With so little memory, a command has a few changes, and a watch soon overflows into a file.
        var options = StandbyOptions(
            settings, clusterID: Self.standbyID, budget: MemoryBudget(limitBytes: 256 << 10),
            spoolPath: "/tmp/martlet")
        options.backlogRevisionsMax = 10
        return options
    }

    func tick() {
        now = now.advanced(milliseconds: SimulatedSite.tickMilliseconds)
        do {
            try source.tick()
            try standby.tick()
            for site in [source, standby] { diskEffects += exchange(&site.diskEffects, with: []) }
            try network.stray?.site.tick()
            network.deliver()
            if writes, now.milliseconds % 125 == 0 { write(to: source) }
            if writesToStandby, now.milliseconds % 125 == 0 { write(to: standby) }
            if let heartbeatMilliseconds, now.milliseconds % heartbeatMilliseconds == 0 {
                source.call(.put, PutRequest.with { $0.key = "heartbeat" })
            }
            if renews, now.milliseconds % 1000 == 0 {
                source.call(.leaseKeepAlive, LeaseKeepAliveRequest.with { $0.id = Self.lockLease })
                    .work = .none
            }
            if faults.source, random(150) == 0 { try injectFault(into: source) }
            try clients?.tick()
            try injectFaultUnderHold()
            try checkKeys()
            try checkReads()
        } catch {
            failure = failure ?? error
        }
    }

    /// Called before each call and each command of the follower, and after each command was sent.
    func passStep() {
        do {
            // Without this, the follower's steps take no time, and no write could fall between them.
            if clients != nil, try isHolding() { tick() }
            try injectFaultUnderHold()
            guard faults.standby, scoutingMember == nil, random(70) == 0 else { return }
            try injectFault(into: standby)
        } catch {
            failure = error
        }
    }

    func injectFault(into site: SimulatedSite) throws {
        let member = random(3) == 0 ? random(3) : site.world.leader ?? 0
        guard random(3) > 0 else { return site.isolate(member, milliseconds: 2000) }
        if hasDiskFaults, diskGenerator.next(below: 3) > 0 {
            return try breakDisk(of: member, in: site)
        }
        kills += 1
        try site.kill(member)
    }

    private func breakDisk(of member: Int, in site: SimulatedSite) throws {
        let coin = diskGenerator.next(below: 2) == 0
        var kinds: [DiskAccident.Kind] = [
            .powerLoss(.nothing), .powerLoss(coin ? .evens : .odds), .failure(.write),
            .failure(.sync),
        ]
        // A rollback gives up, by design, if either cluster runs out of space.
        if !writesToStandby { kinds.append(.full(copiesOnWrite: coin)) }
        let kind = kinds[Int(diskGenerator.next(below: UInt64(kinds.count)))]
        try site.breakDisk(of: member, kind, milliseconds: 2000)
        guard writes, case .powerLoss = kind else { return }
        // Most other writes fit into one sector, and so cannot be torn.
        let value = (0..<40).map { _ in "\(diskGenerator.next())" }.joined()
        source.call(
            .put,
            PutRequest.with {
                $0.key = "k0"
                $0.value = Bytes(value)
            })
    }

    private func write(to site: SimulatedSite) {
        let number = random(12)
        let value = Bytes("\(now.milliseconds)")
        let lease = Int64(100 + random(3))
        func put(_ number: Int, lease: Int64 = 0) -> PutRequest {
            .with {
                $0.key = Bytes("k\(number)")
                $0.value = value
                $0.lease = lease
            }
        }
        switch now.milliseconds % 250 == 0 ? 0 : random(7) {
        case 1:
            site.call(
                .txn, TxnRequest.with { $0.success = (0..<4).map { .put(put(number + $0)) } })
        case 2:
            site.call(
                .deleteRange,
                DeleteRangeRequest.with {
                    $0.key = put(number).key
                    $0.rangeEnd = "k7"
                })
        case 3:
            site.call(
                .leaseGrant,
                LeaseGrantRequest.with {
                    $0.id = lease
                    $0.ttl = 3000
                })
            site.call(.put, put(number, lease: lease))
        case 4: site.call(.leaseRevoke, LeaseRevokeRequest.with { $0.id = lease })
        case 5...6 where site === standby:
            site.call(
                .compact, CompactionRequest.with { $0.revision = clients?.watchedRevision ?? 0 })
        case 5:
            source.call(
                .compact,
                CompactionRequest.with { $0.revision = standbyRevision - Int64(random(3)) })
        case 6:
            standby.call(
                .compact,
                CompactionRequest.with { $0.revision = standbyRevision - Int64(random(40)) })
        default: site.call(.put, put(number))
        }
    }

    // MARK: invariants

    private func checkKeys() throws {
        if isTrusted, history[source.newest.status.published.revision] == nil {
            history[source.newest.status.published.revision] = try source.newest.content().keys
        }
        let status = standby.newest.status
        guard status.published.applied > checkedIndex else { return }
        try require(
            status.published.revision >= standbyRevision, "the standby's revision went back")
        checkedIndex = status.published.applied
        standbyRevision = status.published.revision
        guard status.published.access == .readOnly,
            let expected = history[status.published.revision]
        else { return }
        try require(
            try standby.newest.content().keys == expected,
            "revision \(status.published.revision) differs")
    }

    private func checkReads() throws {
        if let (call, minimum, sent) = read {
            guard !call.isOpen || now.since(sent) > 3000 else { return }
            read = nil
            guard let message = call.messages.first else { return }
            let revision = try ReceivedHeaderResponse(decoding: message).header.revision
            try require(
                revision >= minimum,
                "a linearizable read returned revision \(revision) after \(minimum)")
            servedReads += 1
        }
        guard writes, isTrusted, random(10) == 0 else { return }
        let minimum = source.newest.status.published.revision
        read = (
            standby.call(.range, RangeRequest.with { $0.key = "k1" }, on: random(3)), minimum, now
        )
    }

    // MARK: StandbyHost

    var second: Int64 { 1_800_000_000 + Int64(now.milliseconds / 1000) }

    var isStopping: Bool {
        guard let (member, rig, logic) = follower else { return true }
        return standby.world[member] !== rig || rig.status.raft.term != logic.term
            || rig.replica.tip == nil
    }

    private var actingMember: Int { scoutingMember ?? follower?.member ?? 0 }

    func wait(milliseconds: UInt64) { tick() }

    func sleep(microseconds: UInt64) {}

    func connect(to endpoint: EndpointURL, windowBytes: Int32) -> any SourceConnection {
        SourceNetwork.Connection(self, from: actingMember, to: endpoint.port, isRelay: false)
    }

    func readQuota(at endpoint: EndpointURL) -> () -> SourceQuota { { .unknown } }

    func tryWithoutCertificate(at endpoint: EndpointURL) -> () -> AnonymousTrial {
        let end = now.advanced(milliseconds: UInt64(random(300)))
        let isLost = !isLinkUp || random(100) < sourceTLS?.lostTrialsPercent ?? 0
        let result: AnonymousTrial =
            isLost ? .unknown : sourceTLS?.requiresCertificate == true ? .refused : .admitted
        return { [unowned self] in now < end ? .pending : result }
    }

    var sourceAuthorities: [String] { [] }

    func backUp(revision: Int64) -> BackupState {
        guard makesBackups else { return .notConfigured }
        guard random(10) == 0 else { return .pending }
        backups.append(revision)
        return .done(name: "backup")
    }

    func submit(_ request: ReplicaRequest.Body) {
        standby.world[actingMember].take(
            ReplicaRequest(origin: .nobody, body: request, byteCount: 0))
        standby.world.settle()
    }

    func execute(_ command: StandbyCommand) throws(StandbyFailure) -> RequestOutcome {
        passStep()
        guard let rig = follower?.rig, !isStopping else { throw .interrupted }
        var outcome: RequestOutcome?
        let number = generator.next()
        rig.replica.standbyCommandEnded = { if $0 == number { outcome = $1 } }
        rig.take(
            ReplicaRequest(origin: .sourceFollower(number), body: .follow(command), byteCount: 0))
        standby.world.settle()
        passStep()
        while !isStopping {
            if let outcome { return outcome }
            tick()
        }
        throw .interrupted
    }

    func publish(_ progress: StandbyProgress) {}
}
