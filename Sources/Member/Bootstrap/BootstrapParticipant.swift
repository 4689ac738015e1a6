// BootstrapParticipant.swift: what a member without a cluster reports, and the one bootstrap request it accepts.
// Belongs here: the decision. Never here: files (ClusterSearch.swift), authenticating the request (JoinGate.swift).
//
// A member never bootstraps on its own, because it cannot tell its first start from a lost disk. Bootstrap requests
// cannot create two clusters either. A member accepts at most one and persists it before acknowledging, and the initial
// members start only once all of them have accepted it (`InitialMemberCheck`). Of two requests that share a member, at
// most one is accepted by all.

package import Etcd

/// A member that waits for a cluster.
package struct BootstrapParticipant: Sendable {
    package let name: String
    package let peerURLs: [String]
    /// Drawn by the process.
    package let number: UInt64
    /// Whether others have said that this member's data is gone.
    package let isLost: Bool
    /// What it founds.
    package private(set) var order: BootstrapProposal?
    /// What the others said that it asked last; nil before that.
    package var others: [ParticipantResponse]?

    package init(name: String, peerURLs: [String], number: UInt64, isLost: Bool) {
        (self.name, self.peerURLs, self.number, self.isLost) = (name, peerURLs, number, isLost)
    }

    /// What it tells whoever asks.
    package func answer(challenge: Bytes) -> ParticipantResponse {
        .with {
            $0.state = order != nil ? .founding : isLost ? .lost : .waiting
            ($0.name, $0.peerURLs, $0.seat) = (name, peerURLs, number)
            $0.clusterID =
                order.map { ClusterIdentity.clusterID(memberIDs: $0.members.map(\.id)) } ?? 0
            $0.challenge = challenge
        }
    }

    /// Takes an order; returns why not, or nil.
    ///
    /// It must be on the disk before anybody hears that it was taken.
    package mutating func take(_ order: BootstrapProposal) -> String? {
        guard self.order == nil || self.order == order else {
            return "\(name) is already bootstrapping another cluster"
        }
        guard !isLost else { return "\(name) has lost its data: it can only join" }
        guard order.seat == number else {
            return "\(name) has restarted in the meantime: try again"
        }
        guard
            order.members.contains(where: { $0.name == name && Set($0.peerURLs) == Set(peerURLs) })
        else { return "\(name) at \(peerURLs.joined(separator: ",")) is not an initial member" }
        if let refusal = refusalBySight(of: order) { return refusal }
        self.order = order
        return nil
    }

    /// Refuses to found where others have a cluster: this member may have been one of theirs, and can't know it.
    private func refusalBySight(of order: BootstrapProposal) -> String? {
        guard let others else {
            return "\(name) has just started and is still looking for the other members"
        }
        if let other = others.first(where: { $0.state == .running }) {
            return
                "\(other.name) has the data of a cluster, which \(name) should join: start its other members. Only "
                + "if you want to discard that data and bootstrap a new, empty cluster, "
                + "empty the data directory of \(other.name)"
        }
        let cluster = ClusterIdentity.clusterID(memberIDs: order.members.map(\.id))
        let other = others.first { $0.state == .founding && $0.clusterID != cluster }
        return other.map {
            "\($0.name) is bootstrapping a cluster with others: empty its data directory to cancel that"
        }
    }
}

/// The next step of `martlet bootstrap`, given the members' responses.
package enum BootstrapStep: Equatable, Sendable {
    /// What is to be given to the member at one of the places.
    package struct Letter: Equatable, Sendable {
        package let place: Int
        package let order: BootstrapProposal
    }

    /// Some can't be asked yet.
    case wait(String)
    case order([Letter])
    /// There is a cluster, and it has a leader.
    case done
    /// There is a cluster's data, but no member that has it knows a leader.
    case noQuorum(String)
    case refuse(String)

    /// Decides.
    ///
    /// - Parameters:
    ///   - answers: one of each place; nil if there was none.
    ///   - token: `--initial-cluster-token`.
    ///   - faults: why there was no answer, by place.
    package init(
        _ answers: [(place: String, answer: ParticipantResponse?)], token: String,
        faults: [String: String] = [:]
    ) {
        let known = answers.compactMap(\.answer)
        if let running = known.first(where: { $0.state == .running }) {
            // Those that wait will join it by themselves.
            let other = known.first { $0.clusterID != 0 && $0.clusterID != running.clusterID }
            if let other {
                self = .refuse(
                    "\(running.name) and \(other.name) are members of different clusters")
            } else if known.contains(where: { $0.state == .running && !$0.hasNoLeader }) {
                self = .done
            } else {
                self = .noQuorum(
                    "\(running.name) has the data of cluster \(running.clusterID.idText), which has no quorum, so no "
                        + "new cluster is bootstrapped. Start its other members on their data; if a majority is lost, "
                        + "run \"martlet recover\" on \(running.name)")
            }
            return
        }
        if let lost = known.first(where: { $0.state == .lost }) {
            self = .refuse(
                "\(lost.name) has lost its data: a cluster existed. Start its other members, and it will rejoin. "
                    + "To bootstrap a new, empty cluster instead, empty its data directory")
            return
        }
        let silent = answers.filter { $0.answer == nil }.map(\.place)
        guard silent.isEmpty else {
            self = .wait(
                silent.map { faults[$0] ?? "no response from \($0)" }.joined(separator: "; "))
            return
        }
        for (place, answer) in known.enumerated() {
            let others = known[..<place]
            let twin = others.first {
                $0.name == answer.name || !Set($0.peerURLs).isDisjoint(with: answer.peerURLs)
            }
            if let twin {
                self = .refuse(
                    "\(answers[place].place) and another address both reach \(answer.name), or \(twin.name) has "
                        + "the same --name or --initial-advertise-peer-urls")
                return
            }
        }
        let initialMembers = known.map { seat in
            WireMember.with {
                $0.id = ClusterIdentity.memberID(
                    peerURLs: seat.peerURLs.compactMap { EndpointURL(valid: $0) }, token: token)
                ($0.name, $0.peerURLs) = (seat.name, seat.peerURLs)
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
        self = .order(
            waiting.map { place in
                Letter(
                    place: place,
                    order: .with { ($0.seat, $0.members) = (known[place].seat, initialMembers) })
            })
    }
}
