// ClusterSearch.swift: a member without data, started with --martlet-members, until it belongs to a cluster.
// Belongs here: what it answers, whom it asks for a place, the order that it writes down. Never here: when it asks and
// over which connection (AutomaticJoin.swift), which order it takes (BootstrapParticipant.swift), how members are added
// (Executor+Joining.swift).
// Why it waits: an empty directory is that of a first start, or of a member whose disk was lost. So it never founds by
// itself, however long it sees nobody.

package import Etcd
package import Storage

/// A member that looks for its cluster.
package struct ClusterSearch: Sendable {
    private var participant: BootstrapParticipant
    private let directory: DataDirectory
    /// The directory is that of a member of a cluster that runs.
    private var hasJoined = false
    /// Why nothing can be promised any more.
    package private(set) var failure: StorageError?

    /// Nil for a member that has its cluster, and for data without an owner, which the next step refuses.
    ///
    /// - Parameter processNonce: drawn by the process.
    package init?(
        name: String, peerURLs: [String], processNonce: UInt64, in directory: DataDirectory
    ) throws(StorageError) {
        let wasRemoved = try directory.wasRemoved()
        let isOwned = try directory.identity() != nil
        let hasData = try isOwned ? true : directory.hasData()
        guard wasRemoved || !hasData else { return nil }
        let hasLostData = try wasRemoved ? true : directory.wasRefused()
        participant = BootstrapParticipant(name: name, peerURLs: peerURLs, processNonce: processNonce, hasLostData: hasLostData)
        self.directory = directory
    }

    // MARK: being asked

    /// What it tells whoever asks who is there; nil for what only a member of a cluster can answer.
    package func response(challenge: Bytes) -> ParticipantResponse? {
        hasJoined ? nil : participant.response(challenge: challenge)
    }

    /// Takes an order to found and writes it down, before anybody can hear of it; returns why not, or nil.
    package mutating func accept(_ proposal: BootstrapProposal) -> String? {
        guard !hasJoined else { return "\(participant.name) belongs to a cluster" }
        guard failure == nil else { return "the disk of \(participant.name) has failed" }
        let isRepeated = participant.proposal == proposal
        if let refusal = participant.accept(proposal) { return refusal }
        guard !isRepeated, let own = proposal.members.first(where: { $0.name == participant.name }) else {
            return nil
        }
        return bootstrap(with: proposal.members, as: own.id)
    }

    private mutating func bootstrap(with members: [WireMember], as own: UInt64) -> String? {
        let initialMembers = members.map(MemberRow.init).sorted { $0.id < $1.id }
        let identity = Identity(
            clusterID: ClusterIdentity.clusterID(memberIDs: initialMembers.map(\.id)), memberID: own
        )
        do throws(StorageError) {
            try directory.setIdentity(StoredIdentity(identity, initialMembers: initialMembers))
            return nil
        } catch {
            failure = error
            return "\(error)"
        }
    }

    // MARK: asking

    /// Whether it founds a cluster: then it looks no further.
    package var isInitialMember: Bool { participant.proposal != nil }

    /// What a look at all places has shown.
    package struct ProbeResult {
        /// Which of the places have a member of a cluster: these can be asked for a place in it, one after the other.
        package var running: [Int] = []
        /// Why none of the others helps.
        package var reasons: [String] = []
    }

    /// Takes what was found at the places that the settings lead to; nil where nobody answers.
    ///
    /// - Parameter errors: why there was no response, by place.
    package mutating func evaluate(
        at probes: [(address: String, response: ParticipantResponse?)], errors: [String: String] = [:]
    ) -> ProbeResult {
        var result = ProbeResult()
        var others: [ParticipantResponse] = []
        for (index, (address, response)) in probes.enumerated() {
            guard let response else {
                result.reasons.append(errors[address] ?? "\(address) does not respond")
                continue
            }
            let isOther = response.sessionID != participant.processNonce || response.state == .running
            if isOther { others.append(response) }
            switch response.state {
            case .running: result.running.append(index)
            case .bootstrapping:
                result.reasons.append("\(response.name) is waiting for the other initial members")
            case .waiting, .lost:
                if isOther { result.reasons.append("\(response.name) is also waiting") }
            default: result.reasons.append("\(address) runs a newer release")
            }
        }
        participant.peerResponses = others
        if Set(result.running.compactMap { probes[$0].response?.clusterID }).count > 1 {
            result.running = []
            result.reasons.append("--martlet-members leads to members of different clusters")
        }
        #if SIMULATION
            if ServerBug.foundsAlone.isPlanted, others.isEmpty {
                let own = WireMember.with {
                    ($0.id, $0.name, $0.peerURLs) = (participant.processNonce, participant.name, participant.peerURLs)
                }
                _ = accept(.with { ($0.sessionID, $0.members) = (participant.processNonce, [own]) })
            }
        #endif
        return result
    }

    /// What it asks a member of a cluster for.
    package var request: MemberReplaceRequest {
        .with { ($0.name, $0.peerURLs) = (participant.name, participant.peerURLs) }
    }

    /// What a member's answer to that means.
    package enum JoinOutcome: Equatable, Sendable {
        case joined(StoredIdentity)
        /// There are as many members as were declared: that is the word of the whole cluster.
        case full
        /// Others may do better.
        case refused(String)

        /// - Parameter member: who answers.
        package init(_ outcome: RequestOutcome, of member: ParticipantResponse) {
            guard case .message(let bytes) = outcome else {
                let reason = outcome.refusal ?? ""
                let isFull = reason == EtcdError.notCapable.rawValue
                self = isFull ? .full : .refused(member.refusal(reason))
                return
            }
            guard let response = MemberAddResponse(valid: bytes) else {
                self = .refused("the response of \(member.name) cannot be parsed")
                return
            }
            let identity = Identity(clusterID: member.clusterID, memberID: response.added.id)
            self = .joined(StoredIdentity(identity, peers: response.members.map(MemberRow.init)))
        }
    }

    /// Ends the search with a place in a running cluster: no order is taken any more.
    ///
    /// An order that came meanwhile is void: its initial members can't begin without this one.
    ///
    /// - Returns: the directory, where nobody else writes from here on: `begin(anew:)` may take seconds.
    package mutating func end() -> DataDirectory {
        hasJoined = true
        return directory
    }
}

extension ParticipantResponse {
    /// Why this member did not get a request through the log, given the error that it or its connection gave.
    package func refusal(_ reason: String) -> String {
        guard hasNoLeader else { return "\(name): \(reason)" }
        return
            "\(name) has data but no quorum: start the other members on their data, or, if a majority is lost, "
            + "run \"martlet recover --data-dir=DIR\" on \(name)"
    }
}
