// World+Phases.swift: the phases of a run: fault injection, liveness, convergence and final checks.
// Belongs here: the order of the phases. Never here: faults (Faults/), clients (Clients/).
// Source: TigerBeetle's two phases: safety under all faults, then liveness of a healed quorum while the remaining
// machines stay faulty.

import Raft
import Storage

@testable import Etcd
@testable import Member

extension World {
    private static func initialMemberID(_ machine: Int) -> UInt64 { 0xa1 + UInt64(machine) }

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

    /// Runs all phases; the result is in `failure`.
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

    /// Heals a quorum, and checks that it accepts a new write and serves all acknowledged writes.
    ///
    /// The other machines get lasting faults, and must serve or get out of the way.
    private func checkLiveness() {
        note(.phase, -1, 1, 0, "liveness")
        plan.heal()
        clients.operators.raiseQuota()
        plan.keepDisksSlow()
        // Use a new stream, so that the choice of quorum does not depend on the number of earlier faults.
        faultRandom = RandomStream(seed: setup.seed, .faults, number: 2)
        let quorum = chooseQuorum()
        var random = RandomStream(seed: setup.seed, .faults, number: 1)
        let sick = activeNodes.filter { !quorum.contains($0.machine) }.map {
            (node: $0, fault: plan.breakPermanently($0, by: &random))
        }
        for machine in quorum { start(nodes[machine]) }
        var isServed = false
        writeUntilSuccess(quorum) { isServed = true }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { isServed }
        guard failure == nil else { return }
        guard isServed else { return failLiveness("no write succeeded", quorum) }
        // Stop the clients before reading: a member that is far behind might never catch up while they keep writing.
        clients.stop()
        checkReadable(quorum)
        if failure == nil { checkSickMembers(sick, beside: quorum) }
    }

    /// Checks that each healed voter responds to a read of all keys; the history checkers verify the results.
    private func checkReadable(_ quorum: [Int]) {
        var unresponsive = quorum
        for machine in quorum {
            readUntilSuccess(machine) { unresponsive.removeAll { $0 == machine } }
        }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { unresponsive.isEmpty }
        guard failure == nil, !unresponsive.isEmpty else { return }
        failLiveness("machines \(unresponsive) did not respond to a read", quorum)
    }

    /// Retries a read of all keys on a machine until it succeeds, unless the member is no voter or is stranded.
    private func readUntilSuccess(_ machine: Int, _ done: @escaping () -> Void) {
        let node = nodes[machine]
        let own = node.identity.member
        let hasVote = node.process?.replica.node.membership.isVoter(own) ?? true
        guard hasVote, !node.isRetired, !node.isWiped, !isStranded(machine) else { return done() }
        let read = Request.range(RangeRead(.everything))
        clients.run(ClientGroup.prober, machine, read, timeout: .seconds(5)) { [self] outcome in
            if case .answered = outcome { return done() }
            schedule(after: .milliseconds(200)) { [self] in readUntilSuccess(machine, done) }
        }
    }

    /// Reports a liveness failure, unless a pending membership change left the healed machines without a quorum.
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

    /// The membership in the most up-to-date log.
    private var newestMembership: Membership? {
        var newest: (last: EntryID, membership: Membership)?
        for node in nodes {
            guard let raft = node.process?.replica.node else { continue }
            if let newest, newest.last.isAtLeastAsUpToDate(as: raft.last) { continue }
            newest = (raft.last, raft.membership)
        }
        return newest?.membership
    }

    /// Chooses the machines to heal: a random quorum of the newest membership, or all machines if that is unsafe.
    func chooseQuorum() -> [Int] {
        guard let membership = newestMembership, setup.members > 2 else {
            return nodes.filter { !$0.isRetired }.map(\.machine)
        }
        let voters = membership.voters.compactMap { machine(of: $0.rawValue) }
        // The membership is disputed if a running member has a different one, or if it has changed since the bootstrap
        // and a machine is down. An uncommitted change may then be known only to machines that would be left faulty.
        let initialMembers = Membership(
            voters: (0..<setup.members).map { MemberID(Self.initialMemberID($0)) })
        let isDisputed = nodes.contains { node in
            guard !node.isRetired else { return false }
            guard let process = node.process else { return membership != initialMembers }
            return process.replica.node.membership != membership
        }
        // Heal all machines during a membership change or a bootstrap, or while a machine has corrupt or lost data.
        let isChanging =
            membership.isJoint || isDisputed || isBootstrapUndecided
            || membershipOperator?.hasDesiredMembership == false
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

    /// Whether an initial member without data may still need confirmation from a machine that would be left faulty.
    ///
    /// While some peers cannot tell whether the cluster exists, such a member needs a response from all of them. Once
    /// the cluster exists, it needs a response from the leader.
    private var isBootstrapUndecided: Bool {
        let involved = nodes.filter { !$0.isRetired }
        let needsConfirmation = involved.contains {
            $0.initialMembers.count > 1 && !$0.hasParticipated
        }
        guard needsConfirmation else { return false }
        return involved.contains { node in
            let response = node.process?.directory.respond(
                to: BootstrapRequest(memberID: 0), by: node.identity)
            guard let response else { return true }
            return response.isUndecided || !response.isBootstrapping
        }
    }

    /// Retries a write, each time on a random machine of `quorum`, until it succeeds.
    func writeUntilSuccess(_ quorum: [Int], _ done: @escaping () -> Void) {
        guard let machine = faultRandom.pick(quorum) else { return }
        let put = Put(Array("alive".utf8), Array("\(now.microseconds)".utf8))
        clients.run(ClientGroup.prober, machine, .put(put), timeout: .seconds(5)) {
            [self] outcome in
            if case .answered = outcome { return done() }
            schedule(after: .milliseconds(200)) { [self] in writeUntilSuccess(quorum, done) }
        }
    }

    // MARK: convergence

    /// Heals all machines and waits for the members to converge on identical databases.
    private func converge() {
        note(.phase, -1, 2, 0, "convergence")
        clients.stop()
        plan.healPermanentFaults()
        nodes.forEach(start)
        membershipOperator?.redeclareCount()
        awaitQuotaCounts()
        let end = now.after(microseconds: setup.livenessMicroseconds)
        while now < end, failure == nil {
            run(until: now.after(microseconds: .seconds(1)))
            let hasDesiredMembership = membershipOperator?.hasDesiredMembership ?? true
            if !clients.isBusy, hasDesiredMembership, isConverged, areFilesIntact {
                return runFinalChecks()
            }
        }
        guard failure == nil else { return }
        // Diverged members never converge, so let the harness check their current contents.
        guard checkScope != .ownChecks else { return runFinalChecks() }
        if let membershipOperator, !membershipOperator.hasDesiredMembership {
            return fail("declared number", membershipOperator.state)
        }
        let states = nodes.filter { !$0.isRetired }.map { node in
            "\(node.name) at \(node.process?.status.published.applied.rawValue ?? 0)"
                + (node.process?.replica.corruption.map { ", damaged: \($0)" } ?? "")
        }
        fail(
            "convergence", "members did not reach the same entry: \(states.joined(separator: ", "))"
        )
    }

    // MARK: final checks

    /// Corrupts many pages on every replica, and checks only that corrupt data is never served.
    private func endWithUnrepairableCorruption() {
        plan.corruptAllReplicas()
        hasUnrepairableCorruption = true
        // Keep this short: requests fail immediately, and each unknown outcome enlarges the checker's search.
        run(until: now.after(microseconds: .seconds(3)))
        guard failure == nil, checkScope == .all else { return }
        let terms = LeaseTerms(
            driftPerMillion: 2 * setup.clockDriftPerMillion, lateMax: lateMax,
            earliestResponseTimes: clients.earliestResponseTimes)
        // Without the store's final contents, the checker may be unable to resolve requests with unknown outcomes.
        let violation = HistoryChecker.check(clients.history, terms: terms, shortage: shortage)
            .first {
                $0.rule != .undecided
            }
        if let violation {
            fail(violation.rule.rawValue, "\(violation)", at: moment(of: violation))
        }
    }

    /// Checks service, failover, lease expiry and watches, and then the client history and the members' final contents.
    private func runFinalChecks() {
        guard checkScope != .ownChecks else { return runHarnessChecks(readableContents) }
        probeEveryMember()
        guard failure == nil else { return }
        checkFailover()
        if failure == nil { checkPriorities() }
        if failure == nil { checkSpares() }
        guard failure == nil else { return }
        let healed = now
        awaitLeaseExpiry(since: healed)
        // Let in-flight watch events arrive. Leases keep expiring meanwhile, so repeat until the revision is stable.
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
        // The leader's background work may have added entries meanwhile.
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

    /// Returns the lease checker's parameters: leases must expire on time once the healed cluster has a stable leader.
    private func leaseTerms(since healed: Moment) -> LeaseTerms {
        let began = max(healed, lastElectionTime)
        return LeaseTerms(
            driftPerMillion: 2 * setup.clockDriftPerMillion, lateMax: lateMax,
            leaderPeriods: [
                LeaseTerms.LeaderPeriod(from: began.microseconds, until: Moment.never.microseconds)
            ], earliestResponseTimes: clients.earliestResponseTimes)
    }

    /// How late a lease may expire: a new leader's grace period, the 500 ms expiry poll, and network delay.
    private var lateMax: UInt64 { .seconds(3) + delayMax }

    /// Waits until all leases of the workloads must have expired, then queries each lease.
    private func awaitLeaseExpiry(since healed: Moment) {
        let longest = setup.workloads.filter { $0.kind == .lease }.map { $0["ttl"] }.max()
        guard let longest else { return }
        // Wait 3 s longer than necessary, so that no lease is queried just as it expires.
        let timeout: UInt64 = .seconds(longest + 3) + lateMax
        checkLeaseExpiry(until: max(healed, lastElectionTime).after(microseconds: timeout))
    }

    var finalRevision: Int64 {
        activeNodes.first?.process?.store.pages.committedState.header.revision ?? 0
    }

    var activeNodes: [SimulatedNode] {
        nodes.filter { !$0.isRetired }
    }

    /// Whether all pages of all database files are intact; as a side effect, members learn of their corrupt pages.
    private var areFilesIntact: Bool {
        // Do not short-circuit: each member must scan its file, so that it can start a repair.
        activeNodes.map { $0.process?.isFileIntact ?? false }.allSatisfy { $0 }
    }

    /// Compares the databases' actual contents, without relying on the checksums that members maintain.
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
        guard let first = activeNodes.first?.process?.store.pages.committedState else {
            return false
        }
        return activeNodes.allSatisfy { node in
            guard let process = node.process else { return false }
            return process.store.pages.committedState == first
                && process.replica.node.commit == process.replica.node.last.index
        }
    }
}
