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
    func takeQuestion(
        _ kind: PeerFrame, _ bytes: [UInt8], _ connection: PeerConnection
    ) throws(WireError) {
        switch kind {
        case .seatQuestion:
            let challenge = gate.challenge(now: MonotonicClock.now)
            tell(
                connection,
                directory.seat(of: own, named: identity.name, challenge: challenge)?.encoded())
        case .foundOrder:
            let refusal = "\(identity.name) already belongs to a cluster, or is bootstrapping one"
            tell(connection, BootstrapProposalResponse.with { $0.refusal = refusal }.encoded())
        case .joinQuestion:
            let question = try AuthenticatedRequest(decoding: bytes)
            let request = try MemberReplaceRequest(decoding: question.content.array)
            guard request.oldID == 0, !request.peerURLs.isEmpty,
                ClusterLimits.allow(urls: request.peerURLs),
                request.name.utf8.count <= ClusterLimits.nameBytesMax
            else { throw .unknownKind(UInt64(kind.rawValue)) }
            guard isAllowed(question, kind, connection, asOneOf: request.peerURLs) else { return }
            ask(
                .memberReplace(request, nonce: UInt64.random(in: .min ... .max)), for: connection,
                byteCount: bytes.count)
        case .declareQuestion:
            let question = try AuthenticatedRequest(decoding: bytes)
            var request = try DeclareMembersRequest(decoding: question.content.array)
            request.isCurrent = false
            let urls = directory.members.flatMap(\.peerURLs)
            guard isAllowed(question, kind, connection, asOneOf: urls) else { return }
            guard request.removedID == 0 else {
                let removal = MemberRemoveRequest.with { $0.id = request.removedID }
                return ask(
                    .memberRemove(removal), for: connection, byteCount: bytes.count, by: .member)
            }
            // A leader of a release without this would end the connection, with all that is under way on it.
            guard !inbox.status.hasMemberWithoutV2Users else {
                return refuse(
                    connection,
                    "a member runs a release that does not support a desired cluster size: upgrade all members"
                )
            }
            ask(.declareMembers(request), for: connection, byteCount: bytes.count)
        default: throw .unknownKind(UInt64(kind.rawValue))
        }
    }

    /// Whether whoever asks has proven that he may; else he is told why not.
    ///
    /// - Parameter urls: his certificate has to be for a host of these; clients may have some of the same authority.
    private func isAllowed(
        _ question: AuthenticatedRequest, _ kind: PeerFrame, _ connection: PeerConnection,
        asOneOf urls: [String]
    ) -> Bool {
        var refusal = gate.refusal(question, kind, now: MonotonicClock.now)
        if refusal == nil, connection.certificate?.isForMember(at: urls) == false {
            refusal = "its certificate is not valid for any host of \(urls.joined(separator: ", "))"
        }
        guard let refusal else { return true }
        refuse(connection, refusal)
        return false
    }

    func refuse(_ connection: PeerConnection, _ reason: String) {
        strangers.log(
            "refused a request to join or resize the cluster",
            ["address": "\(connection.address)", "reason": "\(reason)"], at: MonotonicClock.now)
        let answer = ForwardedAnswer(
            sequence: 0, index: 0, content: .failure(RPCStatus(.permissionDenied, reason)))
        tell(connection, ForwardedAnswerFields(answer).encoded())
    }

    /// Answers a question that needed the log.
    func answer(_ content: RequestOutcome, toNewcomer number: UInt64) {
        guard let place = newcomers.firstIndex(where: { $0.number == number }) else { return }
        let fields = ForwardedAnswerFields(
            ForwardedAnswer(sequence: 0, index: 0, content: content))
        _ = newcomers.remove(at: place).connection.send(
            kind: PeerFrame.bootstrapAnswer.rawValue, fields.encoded())
    }

    var own: Identity {
        Identity(clusterID: identity.clusterID, memberID: identity.memberID)
    }

    /// Answers a member that is about to join; nil ends its connection.
    func tell(_ connection: PeerConnection, _ answer: [UInt8]?) {
        guard let answer else { return connection.close() }
        _ = connection.send(kind: PeerFrame.bootstrapAnswer.rawValue, answer)
    }

    func replace(_ connection: PeerConnection, _ bytes: [UInt8]) throws(WireError) {
        let request = try MemberReplaceRequest(decoding: bytes)
        // Who was no member has to prove that he may be one (`joinQuestion`).
        guard request.oldID != 0 else { return connection.close() }
        guard !gate.needsSecret else {
            return refuse(
                connection, "no join token was presented: start this member with --martlet-members")
        }
        // Whoever takes a member's place has to have its certificate.
        guard directory.isMember(request.oldID, showing: connection.certificate) else {
            logger.error(
                "refused to replace a member: the requester has no certificate for that member's peer URL",
                metadata: ["member": "\(request.oldID.idText)", "address": "\(connection.address)"])
            return connection.close()
        }
        ask(
            .memberReplace(request, nonce: UInt64.random(in: .min ... .max)), for: connection,
            byteCount: bytes.count)
    }

    /// Has the replica answer a member that is about to join.
    func ask(
        _ body: ReplicaRequest.Body, for connection: PeerConnection, byteCount: Int,
        by authority: Authority = .nobody
    ) {
        newcomers.removeAll { !$0.connection.isOpen }
        newcomerCount += 1
        let number = newcomerCount
        newcomers.append((number, connection))
        var question = [
            ReplicaRequest(
                origin: .newcomer(number), body: body, byteCount: byteCount, authority: authority)
        ]
        inbox.add(&question)
        if !question.isEmpty {
            answer(.failure(EtcdError.tooManyRequests.status), toNewcomer: number)
        }
    }
}
