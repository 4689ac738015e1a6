// HealthMonitor.swift: determines this member's `ServiceState`, and exchanges beacons with the other members.
// Belongs here: the symptoms of each state. Never here: choosing leaders (Leadership/) or voters (Spares/).
// Source: Replication.md, "Member health".

internal import Etcd
internal import Raft
internal import Storage

/// Owns what is known about the health of this member and its peers.
final class HealthMonitor: ReplicaPart {
    let context: ReplicaContext
    private let saver: LogSaver
    private let resources: ResourceMonitor
    private let admission: AppendAdmission
    private(set) var health = MemberHealth()
    private(set) var peers: [PeerHealth] = []
    private var diversion: DiversionPolicy
    private var lag = LagDetector()
    /// Whether a quorum has confirmed the state since the start, which is when the client ports open.
    private var hasCaughtUp = false
    /// The newest index that a leader is known to have applied.
    private var leaderApplied = LogIndex.zero
    private var lastBeacon = (content: HealthBeacon(), time: Tick(milliseconds: 0))
    /// The replica's time and `time` at the last check.
    private var lastCheck: (now: Tick, time: Tick)?
    private var leaderContact = Tick(milliseconds: 0)
    /// The commit index, and when it last advanced or had nothing to wait for.
    private var commitProgress = (index: LogIndex.zero, time: Tick(milliseconds: 0))
    /// The end of the log, and when it last moved.
    private var logProgress = (index: LogIndex.zero, time: Tick(milliseconds: 0))

    init(
        _ context: ReplicaContext, saver: LogSaver, resources: ResourceMonitor,
        admission: AppendAdmission
    ) {
        self.context = context
        self.saver = saver
        self.resources = resources
        self.admission = admission
        diversion = DiversionPolicy(closesWhenIsolated: context.settings.closesWhenIsolated)
    }

    /// The time that this member has observed; in a pause or a long turn it hears nobody, and must blame nobody.
    var time: Tick {
        guard let lastCheck else { return Tick(milliseconds: 0) }
        return lastCheck.time.advanced(
            milliseconds: min(now.since(lastCheck.now), HealthLimits.beacon))
    }

    /// When the next check needs a turn of its own; heartbeats usually cause one earlier.
    var nextWake: Tick? {
        guard !peers.isEmpty || health != MemberHealth() || !saver.saves.isEmpty else { return nil }
        return lastCheck?.now.advanced(milliseconds: HealthLimits.beacon / 2)
    }

    // MARK: peers

    subscript(member: MemberID) -> PeerHealth? { peers.first { $0.id == member } }

    func note(_ message: Message, stamp: SenderStamp?) {
        if case .snapshotOffer(let last) = message.body, message.from == node.leader {
            leaderApplied = max(leaderApplied, last.index)
        }
        guard let index = peers.firstIndex(where: { $0.id == message.from }) else { return }
        peers[index].lastHeard = time
        if case .heartbeatAnswer = message.body { peers[index].voting = stamp?.candidacy.voting }
    }

    func note(_ beacon: HealthBeacon, of member: MemberID) {
        guard status.replica.isSameIncarnation(beacon.incarnation),
            let index = peers.firstIndex(where: { $0.id == member })
        else { return }
        let time = time
        peers[index].lastHeard = time
        peers[index].lastBeacon = (beacon, time)
        peers[index].voting = beacon.voting
    }

    func disconnected(_ member: MemberID) {
        guard let index = peers.firstIndex(where: { $0.id == member }) else { return }
        peers[index].interrupt(now: time)
    }

    /// The peers with which this member exchanges beacons in both directions.
    var reached: [MemberID] {
        let time = time
        let own = node.id
        return members { $0.hears(own, at: time) == true }
    }

    /// Unlike `filter`, this copies no beacons.
    private func members(where isIncluded: (borrowing PeerHealth) -> Bool) -> [MemberID] {
        var found: [MemberID] = []
        found.reserveCapacity(peers.count)
        for index in peers.indices where isIncluded(peers[index]) { found.append(peers[index].id) }
        return found
    }

    // MARK: this member

    func noteCaughtUp() { hasCaughtUp = true }

    /// Updates the state, and sends a beacon if one is due; a recovery is noticed in the turn in which it happens.
    func check() {
        if let lastCheck, health.state.serves, now.since(lastCheck.now) < HealthLimits.check {
            return
        }
        let time = time
        lastCheck = (now, time)
        updatePeers()
        updateProgress()
        let hasEvidence = peers.contains { $0.freshBeacon(at: time)?.takesClients == true }
        let state = assess(hasEvidence: hasEvidence)
        let before = health
        let mayDivert = hasEvidence && settings.closesWhenSick
        status.assessment.mayDivert = mayDivert
        diversion.update(state, wait: diversionWait, hasEvidence: mayDivert, now: time)
        health = MemberHealth(state: state, turnsClientsAway: diversion.turnsClientsAway)
        if health != before {
            status.assessment.health = health
            if health.unreadiness != before.unreadiness
                || health.turnsClientsAway != before.turnsClientsAway
            {
                output.report(.readinessChanged(health))
            }
        }
        sendBeaconIfDue()
    }

    private func updatePeers() {
        let others = node.membership.members.lazy.filter { [own = node.id] in $0 != own }
        if !others.elementsEqual(peers.lazy.map(\.id)) {
            peers = others.map { self[$0] ?? PeerHealth(id: $0) }
        }
        let time = time
        let recovery = settings.preferenceMilliseconds
        // An outage of this member or of the whole cluster says nothing about any one peer.
        let canJudge = health.state != .noLeader && health.state != .noCommits
        for index in peers.indices {
            peers[index].update(now: time, recovery: recovery)
            if !canJudge { peers[index].troubledSince = nil }
        }
        let known = peers.lazy.filter { $0.lastBeacon != nil }
        let published = status.assessment.contacts
        if known.contains(where: { published[$0.id.rawValue] != $0.isHeard(at: time) }) {
            status.assessment.contacts = Dictionary(
                uniqueKeysWithValues: known.map { ($0.id.rawValue, $0.isHeard(at: time)) })
        }
    }

    private func updateProgress() {
        if node.commit != commitProgress.index || node.commit == node.last.index
            || node.leader == nil
        {
            commitProgress = (node.commit, time)
        }
        if node.last.index != logProgress.index { logProgress = (node.last.index, time) }
        guard let leader = node.leader else { return }
        guard leader != node.id else {
            if hearsQuorum { leaderContact = time }
            return lag = LagDetector()
        }
        if health.state == .noLeader, health.turnsClientsAway {
            lag.noteOutage(from: leaderContact, to: time)
        }
        // A member that is far behind may not know its leader as a member yet.
        let peer = self[leader]
        if peer?.hears(node.id, at: time) != false {
            leaderContact = max(leaderContact, peer?.lastHeard ?? time)
        }
        // After an outage, only a new beacon shows how far the leader has come; an older release sends none.
        if let beacon = peer?.freshBeacon(at: time) {
            leaderApplied = beacon.applied
        } else if let outage = lag.outage, time.since(outage.end) < HealthLimits.freshness {
            return
        }
        lag.update(
            applied: status.published.applied, target: leaderApplied, now: time,
            lagMax: HealthLimits.catchUpTimeouts * settings.requestTimeoutMilliseconds)
    }

    private var hearsQuorum: Bool {
        JointQuorum(node.membership).isMet { $0 == node.id || node.isResponsive($0) }
    }

    /// How long the oldest linearizable request on this member would have waited by now.
    private var staleness: UInt64 { max(time.since(leaderContact), lag.milliseconds(at: time)) }

    /// See `DiversionPolicy.update`; it follows from the symptoms, because a state shows only one of them.
    private var diversionWait: UInt64? {
        let timeout = settings.requestTimeoutMilliseconds
        // A member that holds entries back is limited by its own disk or memory, not by its link.
        let holdsBack = admission.lastBackPressure.map { now.since($0) < timeout } ?? false
        let isCatchingUp =
            !health.turnsClientsAway && !holdsBack
            && time.since(min(logProgress.time, leaderContact)) < timeout
        let isOverdue = staleness >= (isCatchingUp ? HealthLimits.catchUpTimeouts : 1) * timeout
        if isOverdue || status.threads.isReadBlocked || isOutOfSpace { return 0 }
        // These two begin at once, and often end within moments.
        if status.relay.condition.isUnavailable { return HealthLimits.freshness }
        return status.corruption.hasLocalCorruption ? HealthLimits.tolerance : nil
    }

    private var diskWait: UInt64 { now.since(saver.saves.oldestRequestedAt ?? now) }

    private func assess(hasEvidence: Bool) -> ServiceState {
        let timeout = settings.requestTimeoutMilliseconds
        // A leader of an older release sends only heartbeats. Unless a peer serves, an election may still be due.
        let awaitsElection = !hasEvidence && !settings.fastFailover && health.state != .noLeader
        let election = awaitsElection ? 2 * settings.electionTimeoutMilliseconds : 0
        var lacksLeader =
            time.since(leaderContact)
            >= max(HealthLimits.tolerance, election + 3 * settings.heartbeatMilliseconds)
        var isLagging =
            lag.milliseconds(at: time) >= HealthLimits.tolerance || status.appends.isStalled
        #if SIMULATION
            if ServerBug.isolationUnnoticed.isPlanted { lacksLeader = false }
            if ServerBug.lagUnnoticed.isPlanted { isLagging = status.appends.isStalled }
        #endif
        if lacksLeader { return .noLeader }
        if status.corruption.hasLocalCorruption { return .corrupt }
        if isOutOfSpace { return .outOfSpace }
        if status.threads.isReadBlocked { return .hung }
        if status.threads.isStarved { return .starved }
        // A follower that applies what the others commit serves without its disk.
        let lacksCommits = time.since(commitProgress.time) >= timeout
        if diskWait >= timeout, isLagging || lacksCommits { return .diskStalled }
        if isLagging { return .lagging }
        if status.relay.condition.isUnavailable { return .cannotRelay }
        // Under NOSPACE a member stays ready, as in etcd.
        if status.resources.isDiskFull { return .diskFull }
        let awaitsQuorum = !status.published.isOutOfSpace && !status.raft.leadsAsSoleVoter
        if awaitsQuorum, lacksCommits { return .noCommits }
        return diskWait >= HealthLimits.slowDisk ? .slowDisk : .healthy
    }

    /// Whether a follower's full disk is about to stop it, while the others accept writes.
    ///
    /// Its clients leave while their requests can still complete, so that none fails.
    private var isOutOfSpace: Bool {
        guard status.resources.isDiskFull, !status.published.isOutOfSpace, node.role != .leader,
            !resources.diskSpace.isFull(node.leader ?? node.id) || health.state == .outOfSpace
        else { return false }
        return health.state == .outOfSpace
            || !log.space.canAccept(2 * ReplicaLimits.logReserveBytes)
            || pages.overlayBytes >= settings.overlayBytesMax / 4 * 3
    }

    private func sendBeaconIfDue() {
        guard !peers.isEmpty else { return }
        #if SIMULATION
            if settings.isFirstRelease { return }
        #endif
        let time = time
        let delay = max(staleness, time.since(commitProgress.time))
        var beacon = HealthBeacon(
            state: health.state,
            takesClients: health == MemberHealth() && delay <= HealthLimits.freshness
                && hasCaughtUp && !status.raft.refusesAsLearner,
            incarnation: status.replica.incarnation, applied: lastBeacon.content.applied,
            heard: members { $0.isHeard(at: time) }, reached: reached,
            voting: settings.voting, failureDomain: settings.failureDomain,
            swapsJointly: settings.swapsJointly, version: .current)
        guard beacon != lastBeacon.content || now.since(lastBeacon.time) >= HealthLimits.beacon
        else { return }
        beacon.applied = status.published.applied
        lastBeacon = (beacon, now)
        for peer in peers { output.send(beacon, to: peer.id) }
    }
}
