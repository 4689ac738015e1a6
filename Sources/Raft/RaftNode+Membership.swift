// RaftNode+Membership.swift: membership changes.
// Belongs here: when a change may begin, and its effects. Never here: which changes are valid (Membership/), counting
// (Quorum/).
// Source: Raft paper §6; thesis §4.1 to §4.3. Requiring a commit in the leader's term fixes the bug in single-server
// changes that D. Ongaro reported to the raft-dev list in 2015.

extension RaftNode {
    mutating func proposeMembership(_ next: Membership, payload: [UInt8]) {
        if let rejection = proposalRejection ?? rejection(of: next) {
            effects.proposal = .rejected(rejection)
            return
        }
        effects.proposal = .accepted(first: EntryID(term: term, index: log.last.index.next))
        #if SIMULATION
            let former = quorum
        #endif
        appendAsLeader(kind: .membership, payload: next.payload(with: payload))
        history.append(next, at: log.last.index)
        useNewestMembership()
        #if SIMULATION
            if RaftBug.quorumOfOldMembers.isPlanted { quorum = former }
        #endif
        trackMembers()
        sendAppendsToAll(evenIfEmpty: false)
        // Entries that lacked a quorum of the old voters may have a quorum of the new voters.
        advanceCommit()
    }

    private func rejection(of next: Membership) -> ProposalRejection? {
        // An earlier leader may have begun a change that this leader never saw. Committing an entry of the current term
        // ensures that such a change can never commit.
        guard hasCommittedInTerm else { return .leaderHasNotCommitted }
        #if SIMULATION
            if RaftBug.changeUnderway.isPlanted {
                return membership.problem(withNext: next).map { .invalidMembership($0) }
            }
        #endif
        guard membershipIndex <= hardState.commit else { return .membershipChangeUnderway }
        if membership.isJoint { return next == membership.left ? nil : .membershipChangeUnderway }
        return membership.problem(withNext: next).map { .invalidMembership($0) }
    }

    /// Applies an entry's configuration as soon as the entry is in the log, committed or not (§6).
    mutating func adoptMembership(_ entry: Entry) {
        guard let (next, _) = Membership.split(entry.payload) else {
            preconditionFailure("membership entry \(entry.id.index.rawValue) can't be read")
        }
        history.append(next, at: entry.id.index)
        useNewestMembership()
    }

    /// Derives the quorum from the newest configuration; `finishStep` reports the configuration only if it changed.
    mutating func useNewestMembership() {
        quorum = JointQuorum(membership)
        #if SIMULATION
            if RaftBug.learnerCounts.isPlanted {
                quorum = JointQuorum(Membership(voters: membership.members))
            }
        #endif
        effects.membership = membership
    }

    /// Starts tracking the progress of added members, and marks removed members.
    private mutating func trackMembers() {
        guard case .leader(var leader) = state else { return }
        state = .follower(leader: nil)
        for position in leader.peers.indices {
            let isMember = membership.contains(leader.peers[position].member)
            let removalIndex = leader.peers[position].removalIndex ?? membershipIndex
            leader.peers[position].removalIndex = isMember ? nil : removalIndex
        }
        for member in membership.members
        where member != id && leader.position(of: member) == nil {
            var peer = Progress(
                member: member, next: membershipIndex, limits: configuration.limits)
            // A new member has had no time to respond, so it counts as active in the first quorum check.
            peer.isActive = true
            peer.lastContact = leader.ticks
            leader.peers.append(peer)
        }
        leader.peers.sort { $0.member < $1.member }
        state = .leader(leader)
    }

    /// Stops replicating to removed members once they have been sent the commit of their removal.
    ///
    /// The next quorum check drops the remaining removed members, because they may be permanently down.
    mutating func dropRemovedPeers() {
        guard case .leader(var leader) = state else { return }
        leader.dropRemovedPeers(by: hardState.commit, evenIfUnnotified: false)
        state = .leader(leader)
    }

    /// Steps down once a configuration in which this leader is no voter is committed (§6).
    ///
    /// The most up-to-date voter is asked to campaign, which saves an election timeout (thesis §4.2.2).
    mutating func stepDownIfRemoved() {
        guard case .leader(let leader) = state, !isVoter, membershipIndex <= hardState.commit else {
            return
        }
        var successor: Progress?
        for peer in leader.peers
        where membership.voters.contains(peer.member) && peer.match >= membershipIndex {
            if peer.match > successor?.match ?? .zero { successor = peer }
        }
        if let successor { sendTimeoutNow(to: successor.member) }
        becomeFollower(nil, term: term)
    }

    /// Whether the joint configuration is applied, so that this leader may propose to leave it.
    var mayLeaveJoint: Bool {
        quorum.isJoint && role == .leader && membershipIndex <= applied && hasCommittedInTerm
    }
}
