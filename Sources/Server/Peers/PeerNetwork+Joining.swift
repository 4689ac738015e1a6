// PeerNetwork+Joining.swift: responses to nodes that are looking for a cluster, and to operators' commands.
// Belongs here: bootstrap-channel requests that need authentication. Never here: verifying credentials
// (JoinGate.swift), executing the requests (Executor+Joining.swift).

internal import Calls
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Storage
internal import Transport

extension PeerNetwork {
    struct Joiner {
        let number: UInt64
        let isWaiting: () -> Bool
        let respond: (RequestOutcome) -> Void
    }

    /// Handles a request from a node that is not a member yet, or from an operator's command.
    func handleBootstrapRequest(
        _ kind: PeerFrame, _ bytes: [UInt8], _ connection: PeerConnection
    ) throws(WireError) {
        switch kind {
        case .participantRequest:
            let challenge = gate.challenge(now: MonotonicClock.now)
            sendResponse(
                connection,
                directory.participantResponse(
                    of: ownIdentity, named: identity.name, challenge: challenge)?.encoded())
        case .caKeysRequest:
            sendResponse(connection, joinService?.keys(for: connection.certificate))
        case .backupSecretsRequest:
            let request = try BackupSecrets(decoding: bytes)
            sendResponse(
                connection, secrets?.response(to: request, from: connection.certificate)?.encoded())
        case .bootstrapProposal:
            let refusal = "\(identity.name) already belongs to a cluster, or is bootstrapping one"
            sendResponse(
                connection, BootstrapProposalResponse.with { $0.refusal = refusal }.encoded())
        case .joinRequest:
            let authenticated = try AuthenticatedRequest(decoding: bytes)
            var request = try MemberReplaceRequest(decoding: authenticated.content.array)
            request.pin = connection.certificate?.pin ?? ""
            guard request.oldID == 0, !request.peerURLs.isEmpty,
                ClusterLimits.allow(urls: request.peerURLs),
                request.name.utf8.count <= ClusterLimits.nameBytesMax
            else { throw .unknownKind(UInt64(kind.rawValue)) }
            guard isAllowed(authenticated, kind, connection, asOneOf: request.peerURLs) else {
                return
            }
            submit(
                .memberReplace(request, nonce: UInt64.random(in: .min ... .max)), for: connection,
                byteCount: bytes.count)
        case .declareRequest:
            let authenticated = try AuthenticatedRequest(decoding: bytes)
            var request = try DeclareMembersRequest(decoding: authenticated.content.array)
            request.isCurrent = false
            let urls = directory.members.flatMap(\.peerURLs)
            guard isAllowed(authenticated, kind, connection, asOneOf: urls) else { return }
            guard request.removedID == 0 else {
                let removal = MemberRemoveRequest.with { $0.id = request.removedID }
                return submit(
                    .memberRemove(removal), for: connection, byteCount: bytes.count, by: .member)
            }
            // A leader on an older release would close the forwarding connection, failing all requests in flight.
            guard !inbox.status.peers.hasMemberWithoutV2 else {
                return refuse(
                    connection,
                    "a member runs a release that does not support a desired cluster size: upgrade all members"
                )
            }
            submit(.declareMembers(request), for: connection, byteCount: bytes.count)
        default: throw .unknownKind(UInt64(kind.rawValue))
        }
    }

    /// Whether the requester is authorized; if not, sends it the reason.
    ///
    /// - Parameter urls: the certificate must be valid for one of these hosts, since clients may share the peers' CA.
    private func isAllowed(
        _ request: AuthenticatedRequest, _ kind: PeerFrame, _ connection: PeerConnection,
        asOneOf urls: [String]
    ) -> Bool {
        var refusal = gate.refusal(request, kind, now: MonotonicClock.now)
        if refusal == nil, connection.certificate?.isForMember(at: urls) == false {
            refusal = "its certificate is not valid for any host of \(urls.joined(separator: ", "))"
        }
        // The leader checks a joiner again; this spares it the requests of a removed host that keeps trying.
        if refusal == nil, joinService?.isAdmitted(connection.certificate) == false {
            refusal = EtcdError.hostNotAdmitted.rawValue
        }
        guard let refusal else { return true }
        refuse(connection, refusal)
        return false
    }

    func refuse(_ connection: PeerConnection, _ reason: String) {
        refusedJoinWarning.log(
            "refused a request to join or resize the cluster",
            ["address": "\(connection.address)", "reason": "\(reason)"], at: MonotonicClock.now)
        let response = ForwardedResponse(
            sequence: 0, index: .zero, content: .failure(RPCStatus(.permissionDenied, reason)))
        sendResponse(connection, ForwardedResponseFields(response).encoded())
    }

    /// Sends the outcome of a request that `submit` passed to the replica.
    func respond(_ content: RequestOutcome, toJoiner number: UInt64) {
        guard let index = joiners.firstIndex(where: { $0.number == number }) else { return }
        joiners.remove(at: index).respond(content)
    }

    var ownIdentity: Identity {
        Identity(clusterID: identity.clusterID, memberID: identity.memberID)
    }

    /// Sends a response on the bootstrap channel; nil closes the connection.
    func sendResponse(_ connection: PeerConnection, _ response: [UInt8]?) {
        guard let response else { return connection.close() }
        _ = connection.send(kind: PeerFrame.bootstrapResponse.rawValue, response)
    }

    func replace(_ connection: PeerConnection, _ bytes: [UInt8]) throws(WireError) {
        var request = try MemberReplaceRequest(decoding: bytes)
        request.pin = connection.certificate?.pin ?? ""
        // A node that was never a member must authenticate with a `joinRequest` instead.
        guard request.oldID != 0 else { return connection.close() }
        guard !gate.needsSecret else {
            return refuse(
                connection, "no join token was presented: start this member with --martlet-members")
        }
        // Replacing a member requires a certificate for that member's peer URL.
        guard directory.mayReplace(MemberID(request.oldID), presenting: connection.certificate)
        else {
            logger.error(
                "refused to replace a member: the requester has no certificate for that member's peer URL",
                metadata: ["member": "\(request.oldID.idText)", "address": "\(connection.address)"])
            return connection.close()
        }
        submit(
            .memberReplace(request, nonce: UInt64.random(in: .min ... .max)), for: connection,
            byteCount: bytes.count)
    }

    /// Queues a bootstrap-channel request for the replica; `respond(_:toJoiner:)` sends the outcome.
    func submit(
        _ body: ReplicaRequest.Body, for connection: PeerConnection, byteCount: Int,
        by authority: Principal = .anonymous
    ) {
        submit(body, byteCount: byteCount, by: authority, while: { connection.isOpen }) { content in
            let fields = ForwardedResponseFields(
                ForwardedResponse(sequence: 0, index: .zero, content: content))
            _ = connection.send(kind: PeerFrame.bootstrapResponse.rawValue, fields.encoded())
        }
    }

    /// Queues a request for the replica, and passes its outcome to `completion` on this event loop.
    func submit(
        _ body: ReplicaRequest.Body, byteCount: Int, by authority: Principal = .anonymous,
        while isWaiting: @escaping () -> Bool, _ completion: @escaping (RequestOutcome) -> Void
    ) {
        joiners.removeAll { !$0.isWaiting() }
        joinerCount += 1
        let number = joinerCount
        joiners.append(Joiner(number: number, isWaiting: isWaiting, respond: completion))
        var requests = [
            ReplicaRequest(
                origin: .joiner(number), body: body, byteCount: byteCount, principal: authority)
        ]
        inbox.add(&requests)
        if !requests.isEmpty {
            respond(.failure(EtcdError.tooManyRequests.status), toJoiner: number)
        }
    }
}

extension PeerCertificate: HostCertificate {}
