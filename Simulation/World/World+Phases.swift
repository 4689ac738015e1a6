// World+Phases.swift: a run from end to end: faults, then healing and the proof that the cluster lives.
// Belongs here: the order. Never here: faults (Faults/), clients (Clients/).
// Source: TigerBeetle's idea of two phases: safety under all faults; liveness of a healed core while all else
// stays broken for ever.

import Raft
import Storage

@testable import Etcd
@testable import Member

extension World {
    private static func founderID(_ place: Int) -> UInt64 { 0xa1 + UInt64(place) }

    /// Founds the cluster.
    func found() {
        guard !setup.organisesItself else { return organise() }
        let rows = (0..<setup.members).map { place in
            MemberRow(
                id: Self.founderID(place), name: "n\(place)",
                peerURLs: [SimulatedNode.peerURL(place)], clientURLs: [], role: .voter)
        }
        for row in rows {
            _ = addNode(
                identity: Identity(clusterID: 0xc1, memberID: row.id),
                initialMembers: setup.comesFromEtcd ? [] : rows,
                peers: setup.comesFromEtcd ? rows : [])
        }
        if setup.comesFromEtcd { inherit(rows) }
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
        guard !setup.endsInRuins else { return ruin() }
        proveLiveness()
        guard failure == nil else { return }
        converge()
    }

    // MARK: liveness

    /// Heals a quorum, and wants it to take a new write and to show all that was acknowledged.
    private func proveLiveness() {
        note(.phase, -1, 1, 0, "liveness")
        plan.heal()
        clients.operators.raiseQuota()
        plan.keepDisksSlow()
        // Which machines are healed does not depend on how many faults there were.
        faultDice = RandomStream(seed: setup.seed, .faults, number: 2)
        let core = chooseCore()
        var dice = RandomStream(seed: setup.seed, .faults, number: 1)
        for node in nodes where !core.contains(node.place) && !node.isRetired {
            plan.breakForGood(node, by: &dice)
        }
        for place in core { start(nodes[place]) }
        var isServed = false
        askForWrite(core) { isServed = true }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { isServed }
        guard failure == nil else { return }
        guard isServed else { return failLiveness("no write succeeded", core) }
        // Who is far behind might lag for as long as clients write.
        clients.stop()
        proveReadable(core)
    }

    /// Wants each healed voter to answer a read of all keys; the checkers judge what it says.
    private func proveReadable(_ core: [Int]) {
        var silent = core
        for place in core { askForRead(place) { silent.removeAll { $0 == place } } }
        run(until: now.after(microseconds: setup.livenessMicroseconds)) { silent.isEmpty }
        guard failure == nil, !silent.isEmpty else { return }
        failLiveness("machines \(silent) did not respond to a read", core)
    }

    /// Reads all keys on a machine, again and again until it answers or turns out to have no vote.
    private func askForRead(_ place: Int, _ done: @escaping () -> Void) {
        let node = nodes[place]
        let own = MemberID(node.identity.memberID)
        let hasVote = node.process?.replica.node.membership.isVoter(own) ?? true
        guard hasVote, !node.isRetired, !node.isEmptied else { return done() }
        let read = Request.range(RangeRead(.everything))
        clients.run(ClientGroup.prober, place, read, timeout: .seconds(5)) { [self] outcome in
            if case .answered = outcome { return done() }
            schedule(after: .milliseconds(200)) { [self] in askForRead(place, done) }
        }
    }

    /// Ends the run, for healed machines do not serve; unless they are no quorum any more, by a change of the members
    /// that was under way.
    private func failLiveness(_ what: String, _ core: [Int]) {
        if let membership = newestMembership {
            let isQuorum = JointQuorum(membership).isMet { voter in
                place(of: voter.rawValue).map { core.contains($0) } ?? false
            }
            guard isQuorum else { return }
        }
        fail(
            "liveness",
            "\(what) in \(setup.livenessMicroseconds / 1_000_000) s after machines \(core) "
                + "were healed")
    }

    /// The members as the newest log has them.
    private var newestMembership: Membership? {
        var newest: (last: EntryID, membership: Membership)?
        for node in nodes {
            guard let core = node.process?.replica.node else { continue }
            if let newest, newest.last.isAtLeastAsUpToDate(as: core.last) { continue }
            newest = (core.last, core.membership)
        }
        return newest?.membership
    }

    /// A quorum of the members as the newest log has them.
    func chooseCore() -> [Int] {
        guard let membership = newestMembership, setup.members > 2 else {
            return nodes.filter { !$0.isRetired }.map(\.place)
        }
        // While a change is under way, or a machine is damaged, nobody may be missing.
        let voters = membership.voters.compactMap { place(of: $0.rawValue) }
        // A change that is not committed may be known to those only that are about to be broken.
        let initialMembers = Membership(
            voters: (0..<setup.members).map { MemberID(Self.founderID($0)) })
        let isDisputed = nodes.contains { node in
            guard !node.isRetired else { return false }
            guard let process = node.process else { return membership != initialMembers }
            return process.replica.node.membership != membership
        }
        let isChanging =
            membership.isJoint || isDisputed || isFoundingUnclear || organiser?.isShaped == false
            || voters.count != membership.voters.count
            || nodes.contains {
                !$0.isRetired
                    && (!$0.disk.damagedFiles.isEmpty || $0.process?.replica.damage != nil
                        || $0.isEmptied)
            }
            || voters.contains { nodes[$0].isRetired }
        guard !isChanging else { return nodes.filter { !$0.isRetired }.map(\.place) }
        return faultDice.reordered(voters).prefix(voters.count / 2 + 1).sorted()
    }

    /// Whether a founder without data may need the word of one that is about to be broken: of all others, as some can't
    /// say yet if there is a cluster, or of its leader.
    private var isFoundingUnclear: Bool {
        let involved = nodes.filter { !$0.isRetired }
        let needsWord = involved.contains { $0.initialMembers.count > 1 && !$0.hasTakenPart }
        guard needsWord else { return false }
        return involved.contains { node in
            let answer = node.process?.directory.answer(
                to: BootstrapRequest(memberID: 0), by: node.identity)
            guard let answer else { return true }
            return answer.isUndecided || !answer.isFounding
        }
    }

    /// Writes by one of some members, again and again until it is done.
    func askForWrite(_ core: [Int], _ done: @escaping () -> Void) {
        guard let place = faultDice.pick(core) else { return }
        let put = Put(Array("alive".utf8), Array("\(now.microseconds)".utf8))
        clients.run(ClientGroup.prober, place, .put(put), timeout: .seconds(5)) { [self] outcome in
            if case .answered = outcome { return done() }
            schedule(after: .milliseconds(200)) { [self] in askForWrite(core, done) }
        }
    }

    // MARK: convergence

    /// Heals everything and wants all members to hold the same bytes.
    private func converge() {
        note(.phase, -1, 2, 0, "convergence")
        clients.stop()
        plan.mend()
        nodes.forEach(start)
        organiser?.repeatNumber()
        let end = now.after(microseconds: setup.livenessMicroseconds)
        while now < end, failure == nil {
            run(until: now.after(microseconds: .seconds(1)))
            let isShaped = organiser?.isShaped ?? true
            if !clients.isBusy, isShaped, isConverged, isUndamaged { return judge() }
        }
        guard failure == nil else { return }
        // Members that contradict each other never agree: what each of them holds is judged.
        guard judges != .ownChecks else { return judge() }
        if let organiser, !organiser.isShaped {
            return fail("declared number", organiser.state)
        }
        let places = nodes.filter { !$0.isRetired }.map { node in
            "\(node.name) at \(node.process?.status.applied ?? 0)"
                + (node.process?.replica.damage.map { ", damaged: \($0)" } ?? "")
        }
        fail(
            "convergence", "members did not reach the same entry: \(places.joined(separator: ", "))"
        )
    }

    // MARK: judgement

    /// Leaves no good copy of many pages: what has changed must not be served, and more is not promised.
    private func ruin() {
        plan.ruin()
        isRuined = true
        // Not for long: each call fails at once, and whether it was carried out has to be searched for.
        run(until: now.after(microseconds: .seconds(3)))
        guard failure == nil, judges == .all else { return }
        let terms = LeaseTerms(
            driftPerMillion: 2 * setup.clockDriftPerMillion, lateMax: lateMax,
            answeredFrom: clients.answeredFrom)
        // With no last look at the store the search for what lost calls did may have to be given up.
        let found = HistoryChecker.check(clients.history, terms: terms, shortage: shortage).first {
            $0.rule != .undecided
        }
        if let found { fail(found.rule.rawValue, "\(found)", at: moment(of: found)) }
    }

    /// Lets what clients did and saw, and what members hold, be judged.
    private func judge() {
        guard judges != .ownChecks else { return askChecks(readableContents) }
        askEveryMember()
        guard failure == nil else { return }
        replaceLeader()
        guard failure == nil else { return }
        let healed = now
        letLeasesEnd(since: healed)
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
        askWatches()
        awaitNotices()
        readEverything()
        // The leader's own work may have gone on meanwhile.
        let end = now.after(microseconds: setup.livenessMicroseconds)
        while failure == nil, now < end, !isConverged { run(until: now.after(microseconds: 500)) }
        guard failure == nil, isConverged else {
            return fail(
                "convergence", "members of an idle cluster never reach the same entry")
        }
        clients.settle(revision)
        var place = 0
        do throws(StorageError) {
            var contents: [FinalContent] = []
            for node in lasting {
                place = node.place
                if let process = node.process { contents.append(try process.content()) }
            }
            let violations =
                judges == .allButHistory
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
            askChecks(contents)
            try invariants.checkHashes()
            clients.archive?.judge()
        } catch {
            fail("content", "the content of n\(place) cannot be read at the end: \(error)")
        }
    }

    /// What leases are judged by: since all is healed and one member leads, each has to end in time.
    private func leaseTerms(since healed: Moment) -> LeaseTerms {
        let began = max(healed, reignBegan)
        return LeaseTerms(
            driftPerMillion: 2 * setup.clockDriftPerMillion, lateMax: lateMax,
            reigns: [
                LeaseTerms.Reign(from: began.microseconds, until: Moment.never.microseconds)
            ], answeredFrom: clients.answeredFrom)
    }

    /// By how much a lease may outlive its time: a new leader's grace, its look at deadlines each half second, and the
    /// way of what it says.
    private var lateMax: UInt64 { .seconds(3) + delayMax }

    /// Waits until no lease may live any more that clients asked for, and asks for all of them.
    private func letLeasesEnd(since healed: Moment) {
        let longest = setup.workloads.filter { $0.kind == .lease }.map { $0["ttl"] }.max()
        guard let longest else { return }
        // A moment more: nothing may depend on the last second.
        let patience: UInt64 = .seconds(longest + 3) + lateMax
        outwaitLeases(until: max(healed, reignBegan).after(microseconds: patience))
    }

    var finalRevision: Int64 {
        lasting.first?.process?.store.pages.committedState.header.revision ?? 0
    }

    /// The machines that should agree at the end.
    var lasting: [SimulatedNode] {
        nodes.filter { !$0.isRetired }
    }

    /// Whether every page of every file is what it should be; members learn of those that are not.
    private var isUndamaged: Bool {
        // All members look, for each can then see to it.
        lasting.map { $0.process?.isFileWhole ?? false }.allSatisfy { $0 }
    }

    /// Compares the databases byte by byte, not by the sums that members keep themselves.
    private func comparePages() throws(StorageError) {
        var first: (name: String, pages: [UInt64])?
        for node in lasting {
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
        guard let first = lasting.first?.process?.store.pages.committedState else { return false }
        return lasting.allSatisfy { node in
            guard let process = node.process else { return false }
            return process.store.pages.committedState == first
                && process.replica.node.commit == process.replica.node.last.index
        }
    }
}
