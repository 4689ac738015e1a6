// ClusterSearch.swift: the state of a member without data, started with --martlet-members, until it has a cluster.
// Belongs here: its responses, where it sends its join request, persisting a bootstrap request. Never here: timing and
// connections (AutomaticJoin.swift), which request it accepts (BootstrapParticipant.swift), adding members
// (Executor+Joining.swift).
// An empty directory can mean a first start or a lost disk, so the member never bootstraps on its own.

package import Etcd
package import Storage

/// A member that is searching for its cluster.
package struct ClusterSearch: Sendable {
    private var participant: BootstrapParticipant
    private let directory: DataDirectory
    /// Whether this member has been added to a running cluster.
    private var hasJoined = false
    /// The error from persisting a bootstrap request; once it is set, all requests are refused.
    package private(set) var failure: StorageError?

    /// Returns nil if the directory has an identity or data, unless they belong to a removed member.
    ///
    /// Startup refuses a directory that has data but no identity.
    ///
    /// - Parameter processNonce: a random number that identifies this process.
    package init?(
        name: String, peerURLs: [String], processNonce: UInt64, in directory: DataDirectory
    ) throws(StorageError) {
        let wasRemoved = try directory.wasRemoved()
        let isOwned = try directory.identity() != nil
        let hasData = try isOwned ? true : directory.hasData()
        guard wasRemoved || !hasData else { return nil }
        let hasLostData = try wasRemoved ? true : directory.wasBootstrapRefused()
        participant = BootstrapParticipant(
            name: name, peerURLs: peerURLs, processNonce: processNonce, hasLostData: hasLostData)
        self.directory = directory
    }

    // MARK: incoming requests

    /// The response to a probe; nil after joining, because the started member then responds to probes itself.
    package func response(challenge: Bytes) -> ParticipantResponse? {
        hasJoined ? nil : participant.response(challenge: challenge)
    }

    /// Accepts and persists a bootstrap request before it is acknowledged; returns the reason for a refusal, or nil.
    package mutating func accept(_ proposal: BootstrapProposal) -> String? {
        guard !hasJoined else { return "\(participant.name) belongs to a cluster" }
        guard failure == nil else { return "the disk of \(participant.name) has failed" }
        let isRepeated = participant.proposal == proposal
        if let refusal = participant.accept(proposal) { return refusal }
        guard !isRepeated, let own = proposal.members.first(where: { $0.name == participant.name })
        else {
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

    // MARK: outgoing requests

    /// Whether this member has accepted a bootstrap request, which ends the search.
    package var isInitialMember: Bool { participant.proposal != nil }

    package struct ProbeResult {
        /// The indexes of the addresses with a running member; this member asks them in turn to add it.
        package var running: [Int] = []
        /// Why the other addresses cannot be used to join.
        package var reasons: [String] = []
    }

    /// Evaluates the responses from the configured addresses; a response is nil if the address did not respond.
    ///
    /// - Parameter errors: why there was no response, by address.
    package mutating func evaluate(
        at probes: [(address: String, response: ParticipantResponse?)],
        errors: [String: String] = [:]
    ) -> ProbeResult {
        var result = ProbeResult()
        var others: [ParticipantResponse] = []
        for (index, (address, response)) in probes.enumerated() {
            guard let response else {
                result.reasons.append(errors[address] ?? "\(address) does not respond")
                continue
            }
            let isOther =
                response.processNonce != participant.processNonce || response.state == .running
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
                    $0.id = participant.processNonce
                    $0.name = participant.name
                    $0.peerURLs = participant.peerURLs
                }
                _ = accept(
                    .with {
                        $0.processNonce = participant.processNonce
                        $0.members = [own]
                    })
            }
        #endif
        return result
    }

    /// The request to join a running cluster.
    package var request: MemberReplaceRequest {
        .with {
            $0.name = participant.name
            $0.peerURLs = participant.peerURLs
        }
    }

    package enum JoinOutcome: Equatable, Sendable {
        case joined(StoredIdentity)
        /// The cluster has reached its desired or its maximum size, so every other member would refuse too.
        case full
        /// The member that was asked refused or failed, but asking another member may succeed.
        case refused(String)

        /// - Parameter member: the probe response of the member that was asked.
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

    /// Ends the search after joining a running cluster; later bootstrap requests are refused.
    ///
    /// A bootstrap request accepted during the join is harmless: its initial members cannot start without this member.
    ///
    /// - Returns: the data directory, now for the caller's exclusive use, because initializing it may take seconds.
    package mutating func end() -> DataDirectory {
        hasJoined = true
        return directory
    }
}

extension ParticipantResponse {
    /// Explains why the responding member could not commit a request, given its error or that of the connection.
    package func refusal(_ reason: String) -> String {
        guard hasNoLeader else { return "\(name): \(reason)" }
        return
            "\(name) has data but no quorum: start the other members on their data, or, if a majority is lost, "
            + "run \"martlet recover --data-dir=DIR\" on \(name)"
    }
}
