// ClusterWorld.swift: several members stepped by hand, with a network of the test's own between them.
// Belongs here: delivery, cuts, time, crashes. Never here: expectations; the simulator's world (Simulation/).
// What members send passes the codec that real connections use.

import Raft
import SimulationDisk
import Storage

@testable import Etcd
@testable import Member

/// Members that share a clock and a network.
final class ClusterWorld {
    /// A one-way link between two members.
    struct Link: Hashable {
        let from: Int
        let to: Int
    }

    private(set) var rigs: [ReplicaRig?]
    private var disks: [SimulatedDisk]
    private(set) var now: UInt64 = 1000
    /// Links that drop all messages.
    var cuts: Set<Link> = []
    /// How long appends take to reach these members, in milliseconds; they stay in order.
    var appendMilliseconds: [Int: UInt64] = [:]
    private var delayed: [(to: Int, sent: UInt64, message: Message, stamp: SenderStamp?)] = []
    private let adjust: (inout ReplicaSettings) -> Void
    private var starts = 0
    private let clusterID: UInt64
    private let segmentBytes: Int
    private(set) var ids: [UInt64] = []
    private(set) var snapshotFetches: [(member: Int, from: UInt64)] = []
    /// Nothing is forwarded: the forwarding connections are down.
    var refusesRequests = false
    private var clientURLs: [Int: String] = [:]
    /// How long each write takes on disks that are slow, in milliseconds.
    var writeMilliseconds: [Int: UInt64] = [:]
    /// What slow disks are writing, and when that ends.
    private var writes: [Int: (ticket: LogTicket, end: UInt64)] = [:]

    static func id(_ place: Int) -> UInt64 { 0xa1 + UInt64(place) }
    static func member(_ place: Int) -> MemberID { MemberID(id(place)) }

    static func row(_ place: Int, role: MemberRow.Role = .voter) -> MemberRow {
        MemberRow(
            id: id(place), name: "m\(place)", peerURLs: ["http://127.0.0.1:\(2380 + place)"],
            clientURLs: [], role: role)
    }

    /// - Parameters:
    ///   - stored: the disks of the members, if they have data already.
    ///   - ids: their IDs, if a member has been replaced.
    init(
        _ count: Int, stored: [SimulatedDisk] = [], ids: [UInt64]? = nil, clusterID: UInt64 = 0xc1,
        segmentBytes: Int = Storage.LogLimits.segmentBytes,
        _ adjust: @escaping (inout ReplicaSettings) -> Void = { _ in }
    ) throws {
        self.adjust = adjust
        self.clusterID = clusterID
        self.segmentBytes = segmentBytes
        rigs = Array(repeating: nil, count: count)
        disks = stored
        for _ in stored.count..<count { try addDisk() }
        self.ids = ids ?? (0..<count).map(Self.id)
        for place in 0..<count { try start(place, initialMembers: count) }
    }

    private func addDisk() throws {
        let disk = SimulatedDisk()
        try ReplicaRig.prepareLog(disk, segmentBytes: 256 << 10)
        disks.append(disk)
    }

    /// Opens a member's store and lets it run; `initial members` of 0 is one that is about to join.
    func start(_ place: Int, initialMembers: Int) throws {
        starts += 1
        let rig = try ReplicaRig(
            disk: disks[place], now: now, seed: UInt64(place + 1 + 100 * starts),
            identity: Identity(clusterID: clusterID, memberID: ids[place]),
            initialMembers: (0..<initialMembers).map { Self.row($0) }, segmentBytes: segmentBytes
        ) { settings in
            settings.member = Self.row(place)
            settings.member.id = self.ids[place]
            settings.member.clientURLs = [
                self.clientURLs[place] ?? "http://127.0.0.1:\(3380 + place)"
            ]
            self.adjust(&settings)
        }
        rigs[place] = rig
        rig.start()
        for other in rigs.indices where other != place {
            guard let there = rigs[other] else { continue }
            there.replica.connected(MemberID(ids[place]))
            there.replica.forwardReady(to: MemberID(ids[place]), checksTerm: true)
            rig.replica.connected(MemberID(ids[other]))
            rig.replica.forwardReady(to: MemberID(ids[other]), checksTerm: true)
        }
    }

    /// The client URL that a member advertises after its next start.
    func advertise(_ place: Int, _ url: String) { clientURLs[place] = url }

    /// Starts a member that was added under an id on an empty disk; returns its index.
    func join(id: UInt64) throws -> Int {
        rigs.append(nil)
        ids.append(id)
        try addDisk()
        try start(rigs.count - 1, initialMembers: 0)
        return rigs.count - 1
    }

    /// Cuts the power: what was not synced may be lost, and the others see its connections close.
    func kill(_ place: Int, _ survival: Survival = .nothing) {
        endProcess(place)
        disks[place] = disks[place].afterCrash(survival)
    }

    /// Ends a member's process; what it did not sync stays in the page cache.
    func endProcess(_ place: Int) {
        rigs[place] = nil
        writes[place] = nil
        disks[place].processEnded()
        for other in rigs.compactMap({ $0 }) {
            other.replica.disconnected(MemberID(ids[place]))
            other.replica.forwardLost(to: MemberID(ids[place]))
        }
    }

    /// Cuts the power and discards the disk.
    func lose(_ place: Int) throws {
        kill(place)
        try addDisk()
        disks[place] = disks.removeLast()
    }

    /// Starts a member that was added under a new ID in the place of a lost one.
    func join(id: UInt64, replacing place: Int) throws {
        ids[place] = id
        try start(place, initialMembers: 0)
    }

    /// A member by its index; traps if it is down.
    subscript(place: Int) -> ReplicaRig {
        guard let rig = rigs[place] else { preconditionFailure("member \(place) is down") }
        return rig
    }

    /// A member's disk.
    func disk(of place: Int) -> SimulatedDisk { disks[place] }

    /// Cuts a member off in both directions, or joins it again.
    func isolate(_ place: Int, _ isCut: Bool = true) {
        for other in rigs.indices where other != place {
            for link in [Link(from: place, to: other), Link(from: other, to: place)] {
                if isCut { cuts.insert(link) } else { cuts.remove(link) }
            }
        }
    }

    // MARK: running

    /// Lets everybody run until idle; time stands still.
    func settle() {
        var rounds = 0
        while rounds < 1000, exchange() { rounds += 1 }
    }

    /// Passes time in steps of a tick, 25 ms.
    func run(milliseconds: UInt64) {
        let end = now + milliseconds
        settle()
        while now < end {
            now += 25
            settle()
        }
    }

    private func exchange() -> Bool {
        var moved = false
        while let next = delayed.first, now - next.sent >= appendMilliseconds[next.to] ?? 0 {
            delayed.removeFirst()
            rigs[next.to]?.replica.received(next.message, stamp: next.stamp)
        }
        for (place, rig) in rigs.enumerated() {
            guard let rig else { continue }
            rig.turn(at: now)
            if save(rig, at: place) { moved = true }
            for (member, traffic) in rig.output.takeTraffic() {
                moved = true
                deliver(traffic, from: place, to: ids.firstIndex(of: member) ?? rigs.count)
            }
            deliverBeacons(of: rig, at: place)
            for source in rig.output.takeFetches() { snapshotFetches.append((place, source)) }
        }
        return moved
    }

    private func deliverBeacons(of rig: ReplicaRig, at from: Int) {
        guard !rig.output.beacons.isEmpty else { return }
        for to in rigs.indices where !cuts.contains(Link(from: from, to: to)) {
            guard let bytes = rig.output.beacons[ids[to]], let beacon = HealthBeacon(valid: bytes)
            else { continue }
            rigs[to]?.replica.monitor.note(beacon, of: MemberID(ids[from]))
        }
        rig.output.beacons = [:]
    }

    /// One turn of a member's log writer; false if nothing was finished.
    private func save(_ rig: ReplicaRig, at place: Int) -> Bool {
        if let write = writes[place] {
            guard now >= write.end else { return false }
            writes[place] = nil
            rig.replica.saved(through: write.ticket)
            return true
        }
        guard let duration = writeMilliseconds[place] else { return rig.save() }
        do throws(StorageError) {
            if let ticket = try rig.log.flush() { writes[place] = (ticket, now + duration) }
        } catch {
            preconditionFailure("a slow disk fails: \(error)")
        }
        return false
    }

    private func deliver(_ traffic: RigTraffic, from: Int, to: Int) {
        guard to < rigs.count, let rig = rigs[to], !cuts.contains(Link(from: from, to: to)) else {
            if case .requests(let bytes) = traffic { refuse(bytes, of: from) }
            return
        }
        do {
            switch traffic {
            case .message(let bytes):
                let fields = try RaftMessageFields(decoding: bytes)
                guard let message = fields.message else {
                    preconditionFailure("a message can't be read back")
                }
                if appendMilliseconds[to] != nil, case .append = message.body {
                    delayed.append((to, now, message, fields.stamp))
                } else {
                    rig.replica.received(message, stamp: fields.stamp)
                }
            case .requests(let bytes) where refusesRequests: refuse(bytes, of: from)
            case .requests(let bytes):
                let list = try WireList<ForwardedRequestFields>(decoding: bytes)
                for fields in list.elements {
                    rig.take(try fields.request(from: MemberID(ids[from])))
                }
            case .responses(let bytes):
                let list = try WireList<ForwardedResponseFields>(decoding: bytes)
                list.elements.compactMap(\.response).forEach(rig.replica.receivedResponse)
            }
        } catch {
            preconditionFailure("what was encoded can't be decoded: \(error)")
        }
    }

    private func refuse(_ bytes: [UInt8], of place: Int) {
        guard let list = WireList<ForwardedRequestFields>(valid: bytes) else { return }
        rigs[place]?.replica.forwardRefused(list.elements.map(\.sequence))
    }

    /// Has a leader take what another member forwards now; returns its responses, which that member has yet to get.
    func holdResponses(of leader: Int, to place: Int) throws -> [ForwardedResponse] {
        self[place].turn(at: now)
        for case (_, .requests(let bytes)) in self[place].output.takeTraffic() {
            for fields in try WireList<ForwardedRequestFields>(decoding: bytes).elements {
                self[leader].take(try fields.request(from: MemberID(ids[place])))
            }
        }
        self[leader].turn(at: now)
        return try self[leader].output.takeResponses()
    }

    // MARK: inspection

    /// The member that leads in the highest term.
    var leader: Int? {
        var found: (place: Int, term: Term)?
        for (place, rig) in rigs.enumerated() {
            guard let node = rig?.replica.node, node.role == .leader else { continue }
            if let known = found, known.term >= node.term { continue }
            found = (place, node.term)
        }
        return found?.place
    }

    /// Runs until a member other than `excluded` leads and has committed in its term.
    func awaitLeader(not excluded: Int? = nil) -> Int? {
        for _ in 0..<400 {
            run(milliseconds: 25)
            if let place = leader, place != excluded {
                if self[place].replica.hasCommittedInTerm { return place }
            }
        }
        return nil
    }

    /// Sends a request to a member and runs until it has ended, or `milliseconds` have passed.
    func ask(
        _ place: Int, _ body: ReplicaRequest.Body, within milliseconds: UInt64 = 3000,
        by authority: Principal = .anonymous
    ) -> Outcome? {
        let ticket = self[place].send(body, by: authority)
        let end = now + milliseconds
        settle()
        while now < end {
            if let outcome = self[place].output.outcome(of: ticket) { return outcome }
            run(milliseconds: 25)
        }
        return self[place].output.outcome(of: ticket)
    }
}

extension RecordedOutput {
    /// The member's responses to peers since the last time; all else that it sent them is lost.
    func takeResponses() throws -> [ForwardedResponse] {
        var responses: [ForwardedResponse] = []
        for case (_, .responses(let bytes)) in takeTraffic() {
            let list = try WireList<ForwardedResponseFields>(decoding: bytes)
            responses += list.elements.compactMap(\.response)
        }
        return responses
    }
}
