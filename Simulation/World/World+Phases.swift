// World+Phases.swift: a run from end to end: faults, then healing and the proof that the cluster lives.
// Belongs here: the order. Never here: faults (Faults/), clients (Clients/).
// Source: TigerBeetle's idea of two phases: safety under all faults; liveness of a healed core while all else
// stays broken for ever.

import Raft
import Storage

@testable import Etcd
@testable import Member

extension World {
    private static func initialMemberID(_ machine: Int) -> UInt64 { 0xa1 + UInt64(machine) }

    /// Founds the cluster.
    func bootstrap() {
        guard !setup.hasAutomaticMembership else { return startAutomaticMembership() }
        let rows = (0..<setup.members).map { machine in
            MemberRow(
                id: Self.initialMemberID(machine), name: "n\(machine)",
                peerURLs: [SimulatedNode.peerURL(machine)], clientURLs: [], role: .voter)
        }
        for row in rows {
            _ = addNode(
                identity: Identity(clusterID: 0xc1, memberID: row.id),
                initialMembers: setup.comesFromEtcd ? [] : rows,
                peers: setup.comesFromEtcd ? rows : [])
        }
        if setup.comesFromEtcd { seedEtcdData(rows) }
        nodes.forEach(start)
    }

    /// Runs all of it; `failure` says what came out.
    func runAll() {
        defer { release() }
        shortage.ofMemory = setup.memoryLimits != nil
        clients.begin()
        plan.begin()
        run(until: now.after(microseconds: setup.safetyMicroseconds))
        guard failure == nil else { return }
        guard !setup.endsWithUnrepairableCorruption else { return endWithUnrepairableCorruption() }
        checkLiveness()
        guard failure == nil else { return }
        converge()
    }

    // MARK: liveness

    /// Heals a quorum, and wants it to take a new write and to show all that was acknowledged.
    private func checkLiveness() {
        note(.phase, -1, 1, 0, "liveness")
        plan.heal()
        clients.operators.raiseQuota()
        plan.keepDisksSlow()
        // Which machines are healed does not depend on how many faults there were.
        faultRandom = RandomStream(seed: setup.seed, .faults, number: 2)
        let quorum = chooseQuorum()
        var random = RandomStream(seed: setup.seed, .faults, number: 1)
        for node in nodes where !quorum.contains(node.machine) && !node.isRetired {
            plan.breakPermanently(node, by: &random)
        }
        for machine in quorum { start(nodes[machine]) }
        var isServed = false
        writeUntilSuccess(quorum) { isServed = true }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { isServed }
        guard failure == nil else { return }
        guard isServed else { return failLiveness("no write succeeded", quorum) }
        // Who is far behind might lag for as long as clients write.
        clients.stop()
        checkReadable(quorum)
    }

    /// Wants each healed voter to answer a read of all keys; the checkers judge what it says.
    private func checkReadable(_ quorum: [Int]) {
        var unresponsive = quorum
        for machine in quorum { readUntilSuccess(machine) { unresponsive.removeAll { $0 == machine } } }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { unresponsive.isEmpty }
        guard failure == nil, !unresponsive.isEmpty else { return }
        failLiveness("machines \(unresponsive) did not respond to a read", quorum)
    }

    /// Reads all keys on a machine, again and again until it answers or turns out to have no vote.
    private func readUntilSuccess(_ machine: Int, _ done: @escaping () -> Void) {
        let node = nodes[machine]
        let own = MemberID(node.identity.memberID)
        let hasVote = node.process?.replica.node.membership.isVoter(own) ?? true
        guard hasVote, !node.isRetired, !node.isWiped else { return done() }
        let read = Request.range(RangeRead(.everything))
        clients.run(ClientGroup.prober, machine, read, timeout: .seconds(5)) { [self] outcome in
            if case .answered = outcome { return done() }
            schedule(after: .milliseconds(200)) { [self] in readUntilSuccess(machine, done) }
        }
    }

    /// Ends the run, for healed machines do not serve; unless they are no quorum any more, by a change of the members
    /// that was under way.
    private func failLiveness(_ what: String, _ quorum: [Int]) {
        if let membership = newestMembership {
            let isQuorum = JointQuorum(membership).isMet { voter in
                machine(of: voter.rawValue).map { quorum.contains($0) } ?? false
            }
            guard isQuorum else { return }
        }
        fail(
            "liveness",
            "\(what) in \(setup.livenessMicroseconds / 1_000_000) s after machines \(quorum) "
                + "were healed")
    }

    /// The members as the newest log has them.
    private var newestMembership: Membership? {
        var newest: (last: EntryID, membership: Membership)?
        for node in nodes {
            guard let raft = node.process?.replica.node else { continue }
            if let newest, newest.last.isAtLeastAsUpToDate(as: raft.last) { continue }
            newest = (raft.last, raft.membership)
        }
        return newest?.membership
    }

    /// A quorum of the members as the newest log has them.
    func chooseQuorum() -> [Int] {
        guard let membership = newestMembership, setup.members > 2 else {
            return nodes.filter { !$0.isRetired }.map(\.machine)
        }
        // While a change is under way, or a machine is damaged, nobody may be missing.
        let voters = membership.voters.compactMap { machine(of: $0.rawValue) }
        // A change that is not committed may be known to those only that are about to be broken.
        let initialMembers = Membership(
            voters: (0..<setup.members).map { MemberID(Self.initialMemberID($0)) })
        let isDisputed = nodes.contains { node in
            guard !node.isRetired else { return false }
            guard let process = node.process else { return membership != initialMembers }
            return process.replica.node.membership != membership
        }
        let isChanging =
            membership.isJoint || isDisputed || isBootstrapUndecided || membershipOperator?.hasDesiredMembership == false
            || voters.count != membership.voters.count
            || nodes.contains {
                !$0.isRetired
                    && (!$0.disk.corruptFiles.isEmpty || $0.process?.replica.corruption != nil
                        || $0.isWiped)
            }
            || voters.contains { nodes[$0].isRetired }
        guard !isChanging else { return nodes.filter { !$0.isRetired }.map(\.machine) }
        return faultRandom.reordered(voters).prefix(voters.count / 2 + 1).sorted()
    }

    /// Whether a founder without data may need the word of one that is about to be broken: of all others, as some can't
    /// say yet if there is a cluster, or of its leader.
    private var isBootstrapUndecided: Bool {
        let involved = nodes.filter { !$0.isRetired }
        let needsConfirmation = involved.contains { $0.initialMembers.count > 1 && !$0.hasParticipated }
        guard needsConfirmation else { return false }
        return involved.contains { node in
            let response = node.process?.directory.respond(
                to: BootstrapRequest(memberID: 0), by: node.identity)
            guard let response else { return true }
            return response.isUndecided || !response.isBootstrapping
        }
    }

    /// Writes by one of some members, again and again until it is done.
    func writeUntilSuccess(_ quorum: [Int], _ done: @escaping () -> Void) {
        guard let machine = faultRandom.pick(quorum) else { return }
        let put = Put(Array("alive".utf8), Array("\(now.microseconds)".utf8))
        clients.run(ClientGroup.prober, machine, .put(put), timeout: .seconds(5)) { [self] outcome in
            if case .answered = outcome { return done() }
            schedule(after: .milliseconds(200)) { [self] in writeUntilSuccess(quorum, done) }
        }
    }

    // MARK: convergence

    /// Heals everything and wants all members to hold the same bytes.
    private func converge() {
        note(.phase, -1, 2, 0, "convergence")
        clients.stop()
        plan.healPermanentFaults()
        nodes.forEach(start)
        membershipOperator?.redeclareCount()
        let end = now.after(microseconds: setup.livenessMicroseconds)
        while now < end, failure == nil {
            run(until: now.after(microseconds: .seconds(1)))
            let hasDesiredMembership = membershipOperator?.hasDesiredMembership ?? true
            if !clients.isBusy, hasDesiredMembership, isConverged, areFilesIntact { return runFinalChecks() }
        }
        guard failure == nil else { return }
        // Members that contradict each other never agree: what each of them holds is judged.
        guard checkScope != .ownChecks else { return runFinalChecks() }
        if let membershipOperator, !membershipOperator.hasDesiredMembership {
            return fail("declared number", membershipOperator.state)
        }
        let states = nodes.filter { !$0.isRetired }.map { node in
            "\(node.name) at \(node.process?.status.applied ?? 0)"
                + (node.process?.replica.corruption.map { ", damaged: \($0)" } ?? "")
        }
        fail(
            "convergence", "members did not reach the same entry: \(states.joined(separator: ", "))"
        )
    }

    // MARK: judgement

    /// Leaves no good copy of many pages: what has changed must not be served, and more is not promised.
    private func endWithUnrepairableCorruption() {
        plan.corruptAllReplicas()
        hasUnrepairableCorruption = true
        // Not for long: each call fails at once, and whether it was carried out has to be searched for.
        run(until: now.after(microseconds: .seconds(3)))
        guard failure == nil, checkScope == .all else { return }
        let terms = LeaseTerms(
            driftPerMillion: 2 * setup.clockDriftPerMillion, lateMax: lateMax,
            earliestResponseTimes: clients.earliestResponseTimes)
        // With no last look at the store the search for what lost calls did may have to be given up.
        let violation = HistoryChecker.check(clients.history, terms: terms, shortage: shortage).first {
            $0.rule != .undecided
        }
        if let violation { fail(violation.rule.rawValue, "\(violation)", at: moment(of: violation)) }
    }

    /// Lets what clients did and saw, and what members hold, be judged.
    private func runFinalChecks() {
        guard checkScope != .ownChecks else { return runHarnessChecks(readableContents) }
        probeEveryMember()
        guard failure == nil else { return }
        checkFailover()
        guard failure == nil else { return }
        let healed = now
        awaitLeaseExpiry(since: healed)
        // What is on its way to watches arrives; leases go on ending meanwhile, so this is repeated.
        var revision: Int64 = -1
        let limit = now.after(microseconds: setup.livenessMicroseconds)
        while failure == nil, revision != finalRevision || !isConverged {
            guard now < limit else {
                return fail(
                    "convergence",
                    "\(setup.livenessMicroseconds / 1_000_000) s after the last request the store still changes, "
                        + "or members differ: revision \(finalRevision) follows \(revision)")
            }
            revision = finalRevision
            run(until: now.after(microseconds: .seconds(2)))
        }
        guard failure == nil else { return }
        checkWatchProgress()
        awaitProgressNotifications()
        readEverything()
        // The leader's own work may have gone on meanwhile.
        let end = now.after(microseconds: setup.livenessMicroseconds)
        while failure == nil, now < end, !isConverged { run(until: now.after(microseconds: 500)) }
        guard failure == nil, isConverged else {
            return fail(
                "convergence", "members of an idle cluster never reach the same entry")
        }
        clients.requireRevision(revision)
        var machine = 0
        do throws(StorageError) {
            var contents: [FinalContent] = []
            for node in activeNodes {
                machine = node.machine
                if let process = node.process { contents.append(try process.content()) }
            }
            let violations =
                checkScope == .allButHistory
                ? []
                : HistoryChecker.check(
                    clients.history, terms: leaseTerms(since: healed), shortage: shortage,
                    contents: contents)
            try comparePages()
            let accesses = GrantChecker.check(clients.grants)
            let trees = TreeChecker.check(
                clients.tree, driftPerMillion: 2 * setup.clockDriftPerMillion)
            if let first = (violations + accesses + trees).first {
                fail(first.rule.rawValue, "\(first)", at: moment(of: first))
            }
            runHarnessChecks(contents)
            try invariants.checkHashes()
            clients.archive?.checkFinalRevision()
        } catch {
            fail("content", "the content of n\(machine) cannot be read at the end: \(error)")
        }
    }

    /// What leases are judged by: since all is healed and one member leads, each has to end in time.
    private func leaseTerms(since healed: Moment) -> LeaseTerms {
        let began = max(healed, lastElectionTime)
        return LeaseTerms(
            driftPerMillion: 2 * setup.clockDriftPerMillion, lateMax: lateMax,
            leaderPeriods: [
                LeaseTerms.LeaderPeriod(from: began.microseconds, until: Moment.never.microseconds)
            ], earliestResponseTimes: clients.earliestResponseTimes)
    }

    /// By how much a lease may outlive its time: a new leader's grace, its look at deadlines each half second, and the
    /// way of what it says.
    private var lateMax: UInt64 { .seconds(3) + delayMax }

    /// Waits until no lease may live any more that clients asked for, and asks for all of them.
    private func awaitLeaseExpiry(since healed: Moment) {
        let longest = setup.workloads.filter { $0.kind == .lease }.map { $0["ttl"] }.max()
        guard let longest else { return }
        // A moment more: nothing may depend on the last second.
        let timeout: UInt64 = .seconds(longest + 3) + lateMax
        checkLeaseExpiry(until: max(healed, lastElectionTime).after(microseconds: timeout))
    }

    var finalRevision: Int64 {
        activeNodes.first?.process?.store.pages.committedState.header.revision ?? 0
    }

    /// The machines that should agree at the end.
    var activeNodes: [SimulatedNode] {
        nodes.filter { !$0.isRetired }
    }

    /// Whether every page of every file is what it should be; members learn of those that are not.
    private var areFilesIntact: Bool {
        // All members look, for each can then see to it.
        activeNodes.map { $0.process?.isFileIntact ?? false }.allSatisfy { $0 }
    }

    /// Compares the databases byte by byte, not by the sums that members keep themselves.
    private func comparePages() throws(StorageError) {
        var first: (name: String, pages: [UInt64])?
        for node in activeNodes {
            guard let pages = try node.process?.pageSums() else { continue }
            guard let known = first else {
                first = (node.name, pages)
                continue
            }
            guard known.pages != pages else { continue }
            let page = zip(known.pages, pages).enumerated().first { $1.0 != $1.1 }?.offset
            return fail(
                "equal bytes",
                "\(known.name) and \(node.name) differ in "
                    + (page.map { "page \($0 + 1)" } ?? "their number of pages"))
        }
    }

    var isConverged: Bool {
        guard let first = activeNodes.first?.process?.store.pages.committedState else { return false }
        return activeNodes.allSatisfy { node in
            guard let process = node.process else { return false }
            return process.store.pages.committedState == first
                && process.replica.node.commit == process.replica.node.last.index
        }
    }
}
