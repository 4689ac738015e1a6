// PeerNetwork+Joining.swift: what a member of a cluster tells those that look for one, and operators' commands.
// Belongs here: the questions of the bootstrap channel that need a proof. Never here: proofs (JoinGate.swift), what the
// log makes of them (Executor+Joining.swift).

internal import Calls
internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Storage
internal import Transport

extension PeerNetwork {
    /// Answers a question of somebody who is no member yet.
    func handleBootstrapRequest(
        _ kind: PeerFrame, _ bytes: [UInt8], _ connection: PeerConnection
    ) throws(WireError) {
        switch kind {
        case .participantRequest:
            let challenge = gate.challenge(now: MonotonicClock.now)
            sendResponse(
                connection,
                directory.participantResponse(of: ownIdentity, named: identity.name, challenge: challenge)?.encoded())
        case .bootstrapProposal:
            let refusal = "\(identity.name) already belongs to a cluster, or is bootstrapping one"
            sendResponse(connection, BootstrapProposalResponse.with { $0.refusal = refusal }.encoded())
        case .joinRequest:
            let authenticated = try AuthenticatedRequest(decoding: bytes)
            let request = try MemberReplaceRequest(decoding: authenticated.content.array)
            guard request.oldID == 0, !request.peerURLs.isEmpty,
                ClusterLimits.allow(urls: request.peerURLs),
                request.name.utf8.count <= ClusterLimits.nameBytesMax
            else { throw .unknownKind(UInt64(kind.rawValue)) }
            guard isAllowed(authenticated, kind, connection, asOneOf: request.peerURLs) else { return }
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
            // A leader of a release without this would end the connection, with all that is under way on it.
            guard !inbox.status.hasMemberWithoutV2Users else {
                return refuse(
                    connection,
                    "a member runs a release that does not support a desired cluster size: upgrade all members"
                )
            }
            submit(.declareMembers(request), for: connection, byteCount: bytes.count)
        default: throw .unknownKind(UInt64(kind.rawValue))
        }
    }

    /// Whether whoever asks has proven that he may; else he is told why not.
    ///
    /// - Parameter urls: his certificate has to be for a host of these; clients may have some of the same authority.
    private func isAllowed(
        _ request: AuthenticatedRequest, _ kind: PeerFrame, _ connection: PeerConnection,
        asOneOf urls: [String]
    ) -> Bool {
        var refusal = gate.refusal(request, kind, now: MonotonicClock.now)
        if refusal == nil, connection.certificate?.isForMember(at: urls) == false {
            refusal = "its certificate is not valid for any host of \(urls.joined(separator: ", "))"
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
            sequence: 0, index: 0, content: .failure(RPCStatus(.permissionDenied, reason)))
        sendResponse(connection, ForwardedResponseFields(response).encoded())
    }

    /// Answers a question that needed the log.
    func respond(_ content: RequestOutcome, toJoiner number: UInt64) {
        guard let index = joiners.firstIndex(where: { $0.number == number }) else { return }
        let fields = ForwardedResponseFields(
            ForwardedResponse(sequence: 0, index: 0, content: content))
        _ = joiners.remove(at: index).connection.send(
            kind: PeerFrame.bootstrapResponse.rawValue, fields.encoded())
    }

    var ownIdentity: Identity {
        Identity(clusterID: identity.clusterID, memberID: identity.memberID)
    }

    /// Answers a member that is about to join; nil ends its connection.
    func sendResponse(_ connection: PeerConnection, _ response: [UInt8]?) {
        guard let response else { return connection.close() }
        _ = connection.send(kind: PeerFrame.bootstrapResponse.rawValue, response)
    }

    func replace(_ connection: PeerConnection, _ bytes: [UInt8]) throws(WireError) {
        let request = try MemberReplaceRequest(decoding: bytes)
        // Who was no member has to prove that he may be one (`joinRequest`).
        guard request.oldID != 0 else { return connection.close() }
        guard !gate.needsSecret else {
            return refuse(
                connection, "no join token was presented: start this member with --martlet-members")
        }
        // Whoever takes a member's place has to have its certificate.
        guard directory.isMember(request.oldID, presenting: connection.certificate) else {
            logger.error(
                "refused to replace a member: the requester has no certificate for that member's peer URL",
                metadata: ["member": "\(request.oldID.idText)", "address": "\(connection.address)"])
            return connection.close()
        }
        submit(
            .memberReplace(request, nonce: UInt64.random(in: .min ... .max)), for: connection,
            byteCount: bytes.count)
    }

    /// Has the replica answer a member that is about to join.
    func submit(
        _ body: ReplicaRequest.Body, for connection: PeerConnection, byteCount: Int,
        by authority: Principal = .anonymous
    ) {
        joiners.removeAll { !$0.connection.isOpen }
        joinerCount += 1
        let number = joinerCount
        joiners.append((number, connection))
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
