// BootstrapParticipant.swift: what a member without a cluster reports, and the one bootstrap request it accepts.
// Belongs here: the decision. Never here: files (ClusterSearch.swift), authenticating the request (JoinGate.swift).
//
// A member never bootstraps on its own, because it cannot tell its first start from a lost disk. It waits for a request
// that names the initial members, accepts at most one, and persists it before acknowledging. The initial members vote
// only once all of them have accepted the request (`InitialMemberCheck`). Two requests that share a member therefore
// cannot both create a cluster.

package import Etcd

/// A member that waits for a cluster.
package struct BootstrapParticipant: Sendable {
    package let name: String
    package let peerURLs: [String]
    /// A random number that identifies this process.
    package let processNonce: UInt64
    /// Whether this member may only join: it was removed, or a peer reported that it has lost its data.
    package let hasLostData: Bool
    /// The accepted bootstrap request, if any.
    package private(set) var proposal: BootstrapProposal?
    /// The other members' responses to the latest probe; nil before the first probe.
    package var peerResponses: [ParticipantResponse]?

    package init(name: String, peerURLs: [String], processNonce: UInt64, hasLostData: Bool) {
        self.name = name
        self.peerURLs = peerURLs
        self.processNonce = processNonce
        self.hasLostData = hasLostData
    }

    /// The response to a probe.
    package func response(challenge: Bytes) -> ParticipantResponse {
        .with {
            $0.state = proposal != nil ? .bootstrapping : hasLostData ? .lost : .waiting
            $0.name = name
            $0.peerURLs = peerURLs
            $0.processNonce = processNonce
            $0.clusterID =
                proposal.map { ClusterIdentity.clusterID(memberIDs: $0.members.map(\.id)) } ?? 0
            $0.challenge = challenge
        }
    }

    /// Accepts a bootstrap request and returns nil, or returns the reason for refusing it.
    ///
    /// The caller must persist the request before acknowledging it.
    package mutating func accept(_ proposal: BootstrapProposal) -> String? {
        guard self.proposal == nil || self.proposal == proposal else {
            return "\(name) is already bootstrapping another cluster"
        }
        guard !hasLostData else { return "\(name) has lost its data: it can only join" }
        guard proposal.processNonce == processNonce else {
            return "\(name) has restarted in the meantime: try again"
        }
        guard
            proposal.members.contains(where: {
                $0.name == name && Set($0.peerURLs) == Set(peerURLs)
            })
        else { return "\(name) at \(peerURLs.joined(separator: ",")) is not an initial member" }
        if let refusal = refusalFromPeerResponses(of: proposal) { return refusal }
        self.proposal = proposal
        return nil
    }

    /// Refuses if a peer belongs to another cluster: this member may have been in that cluster before a disk loss.
    private func refusalFromPeerResponses(of proposal: BootstrapProposal) -> String? {
        guard let peerResponses else {
            return "\(name) has just started and is still looking for the other members"
        }
        if let other = peerResponses.first(where: { $0.state == .running }) {
            return
                "\(other.name) has the data of a cluster, which \(name) should join: start its other members. Only "
                + "if you want to discard that data and bootstrap a new, empty cluster, "
                + "empty the data directory of \(other.name)"
        }
        let cluster = ClusterIdentity.clusterID(memberIDs: proposal.members.map(\.id))
        let other = peerResponses.first { $0.state == .bootstrapping && $0.clusterID != cluster }
        return other.map {
            "\($0.name) is bootstrapping a cluster with others: empty its data directory to cancel that"
        }
    }
}

/// The next step of `martlet bootstrap`, given the members' responses.
package enum BootstrapStep: Equatable, Sendable {
    /// A bootstrap request, and the index of the address to send it to.
    package struct Assignment: Equatable, Sendable {
        package let index: Int
        package let proposal: BootstrapProposal
    }

    /// Some members are not reachable or not ready yet.
    case wait(String)
    case propose([Assignment])
    /// A cluster exists and has a leader.
    case done
    /// A cluster's data exists, but no member that has it knows a leader.
    case noQuorum(String)
    case refuse(String)

    /// Chooses the next step.
    ///
    /// - Parameters:
    ///   - responses: one per address; the response is nil if the address did not respond.
    ///   - token: `--initial-cluster-token`.
    ///   - errors: why there was no response, by address.
    package init(
        _ responses: [(address: String, response: ParticipantResponse?)], token: String,
        errors: [String: String] = [:]
    ) {
        let known = responses.compactMap(\.response)
        if let running = known.first(where: { $0.state == .running }) {
            self = Self.step(running: running, among: known)
            return
        }
        if let lost = known.first(where: { $0.state == .lost }) {
            self = .refuse(
                "\(lost.name) has lost its data: a cluster existed. Start its other members, and it will rejoin. "
                    + "To bootstrap a new, empty cluster instead, empty its data directory")
            return
        }
        let unresponsive = responses.filter { $0.response == nil }.map(\.address)
        guard unresponsive.isEmpty else {
            self = .wait(
                unresponsive.map { errors[$0] ?? "no response from \($0)" }.joined(separator: "; "))
            return
        }
        for (index, response) in known.enumerated() {
            let others = known[..<index]
            let duplicate = others.first {
                $0.name == response.name || !Set($0.peerURLs).isDisjoint(with: response.peerURLs)
            }
            if let duplicate {
                self = .refuse(
                    "\(responses[index].address) and another address both reach "
                        + "\(response.name), or \(duplicate.name) has "
                        + "the same --name or --initial-advertise-peer-urls")
                return
            }
        }
        let initialMembers = known.map { participant in
            WireMember.with {
                $0.id = ClusterIdentity.memberID(
                    peerURLs: participant.peerURLs.compactMap { EndpointURL(valid: $0) },
                    token: token)
                $0.name = participant.name
                $0.peerURLs = participant.peerURLs
            }
        }
        let id = ClusterIdentity.clusterID(memberIDs: initialMembers.map(\.id))
        if let other = known.first(where: { $0.clusterID != 0 && $0.clusterID != id }) {
            self = .refuse("\(other.name) is bootstrapping a cluster with other members")
            return
        }
        let waiting = known.indices.filter { known[$0].state == .waiting }
        guard !waiting.isEmpty else {
            self = .wait("the initial members are starting")
            return
        }
        self = .propose(
            waiting.map { index in
                Assignment(
                    index: index,
                    proposal: .with {
                        $0.processNonce = known[index].processNonce
                        $0.members = initialMembers
                    })
            })
    }

    /// The step when one participant already runs a cluster.
    private static func step(running: ParticipantResponse, among known: [ParticipantResponse])
        -> Self
    {
        // Waiting members will join the running cluster automatically.
        let other = known.first { $0.clusterID != 0 && $0.clusterID != running.clusterID }
        if let other {
            return .refuse(
                "\(running.name) and \(other.name) are members of different clusters")
        } else if known.contains(where: { $0.state == .running && !$0.hasNoLeader }) {
            return .done
        } else {
            return .noQuorum(
                "\(running.name) has the data of cluster \(running.clusterID.idText), which has no quorum, so no "
                    + "new cluster is bootstrapped. Start its other members on their data; if a majority is lost, "
                    + "run \"martlet recover\" on \(running.name)")
        }
    }
}
