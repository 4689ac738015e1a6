// Executor+CA.swift: the record of a managed CA, in the replicated state.
// Belongs here: storing it, and what its requests do to members and users. Never here: its own rules
// (CARecord+Rules.swift), who may send a request (CAService.swift).

package import Etcd
internal import Raft
package import Storage

extension CARecord {
    /// Reads the record from a database.
    ///
    /// A restored cluster ignores the record that it inherited, which may have tokens, hosts and CAs that are no longer
    /// valid, or be that of another cluster. Its members then seed the record from their own copies.
    package init(storedOn connection: Connection) throws(StorageError) {
        let timeline = try StoreTimeline(storedOn: connection)?.id ?? 0
        let stored = try MetaTable(connection: connection).bytes(.managedCA).flatMap(
            Self.init(valid:))
        self =
            stored.flatMap { $0.timeline == timeline ? $0 : nil }
            ?? .with { $0.timeline = timeline }
    }
}

extension WireMember {
    /// The name by which a `CARecord` knows a member; one that has never started has only its ID.
    package var hostName: String { name.isEmpty ? id.idText : name }
}

extension Executor {
    private var hostNames: [String] { members.map { WireMember($0).hostName } }

    /// Executes a request, and returns an encoded `CAResponse`.
    func run(_ request: CARequest) throws(RequestFailure) -> [UInt8] {
        let stored = try caRecord()
        var record = stored
        var replaced: MemberRow?
        var userChanges: [AuthCommand] = []
        let version = try clusterVersion(records: request.action == .acknowledge)
        do throws(CARefusal) {
            if request.action == .admit {
                // Without a valid token, the sender must learn nothing about the members.
                try stored.checkToken(of: request)
                replaced = try memberToReplace(by: request, stored)
            }
            let staying = members.filter { $0 != replaced }.map { WireMember($0).hostName }
            if request.action == .issue, auth.isEnabled {
                try stored.checkHasNoUser(request.client.name, now: request.now)
            }
            try record.apply(request, members: staying, version: version)
            userChanges = request.action == .read ? [] : changesForPasswords(in: record)
            if request.action == .issue, !request.prefix.isEmpty {
                userChanges += try changesForUser(request)
            }
        } catch {
            return CAResponse.with {
                $0.refusal = error.text
                $0.isTransient = error.isTransient
                $0.needsNewKeys = error.needsNewKeys
            }.encoded()
        }
        if request.action == .admit, let text = try sizeRefusal(request, without: replaced) {
            return CAResponse.with { $0.refusal = text }.encoded()
        }
        if record != stored { try refuseIfCorrupt() }
        if let replaced { _ = try removeMember(.with { $0.id = replaced.id }) }
        for command in userChanges {
            if refusesWrites { try refuseWrite(.auth(command)) }
            if standby.rollback.isActive { try refuseChangeOfUsers(.auth(command)) }
            _ = try change(command)
        }
        if record != stored { try store(record) }
        return CAResponse.with {
            $0.record =
                request.action == .renew ? .with { $0.authorities = record.authorities } : record
            $0.members = members.map(WireMember.init)
            $0.certificate = request.certificate
            $0.hasUsers = auth.isEnabled
        }.encoded()
    }

    /// Refuses a host that wants to join with a certificate, unless a token has admitted it under that name.
    ///
    /// The certificate alone proves too little, because a removed host can still sign one.
    func checkAdmitted(_ request: MemberReplaceRequest) throws(RequestFailure) {
        guard settings.managesCA else { return }
        let record = try caRecord()
        let isAdmitted = record.host(withKey: request.pin)?.name == request.name
        let isClone = members.contains {
            request.oldID == 0 && $0.name == request.name
                && Set($0.peerURLs) != Set(request.peerURLs)
        }
        guard isAdmitted && !isClone || record.isEmpty else { throw .refused(.hostNotAdmitted) }
    }

    /// Called after a member was removed.
    func forgetHost(of row: MemberRow) throws(RequestFailure) {
        var record = try caRecord()
        guard !record.isEmpty else { return }
        record.remove(WireMember(row).hostName, leaving: hostNames)
        try store(record)
    }

    private func caRecord() throws(RequestFailure) -> CARecord {
        try storing { () throws(StorageError) in try CARecord(storedOn: keys.reader.connection) }
    }

    private func store(_ record: CARecord) throws(RequestFailure) {
        try storing { () throws(StorageError) in try meta.set(.managedCA, to: record.encoded()) }
    }

    // MARK: joining

    private func memberToReplace(by request: CARequest, _ record: CARecord) throws(CARefusal)
        -> MemberRow?
    {
        let ownName = record.host(withKey: request.host.pin)?.name
        let others = members.filter { $0.name != ownName }
        let replaced = others.first { WireMember($0).hostName == request.name }
        if let row = others.first(where: { $0 != replaced && $0.peerURLs.contains(request.peerURL) }
        ) {
            let name = WireMember(row).hostName
            throw CARefusal(
                "the member \(name) has the address \(request.peerURL). If this host takes its place, add "
                    + "--replace=\(name)")
        }
        guard let replaced else {
            let isKnown = ownName != nil || record.hosts.contains { $0.name == request.name }
            guard request.name.isEmpty || isKnown else {
                throw CARefusal(
                    "there is no member \(request.name) to replace. The members are "
                        + hostNames.joined(separator: ", "))
            }
            return nil
        }
        guard replaced.member != identity.member,
            clusterView().contact(with: replaced.member) == .none
        else {
            throw CARefusal(
                "\(request.name) is still connected to the cluster: stop it, and try again in ten seconds"
            )
        }
        return replaced
    }

    private func sizeRefusal(_ request: CARequest, without replaced: MemberRow?)
        throws(RequestFailure) -> String?
    {
        let declared = try storing { () throws(StorageError) in try DeclaredMembers(meta) }
        let others = members.filter { $0 != replaced && $0.name != request.host.name }
        guard others.count < ClusterLimits.membersMax else {
            return "a cluster has at most \(ClusterLimits.membersMax) members"
        }
        guard declared.count > 0, others.count >= declared.count else { return nil }
        return "the cluster already has its desired size of \(declared.count): raise it with "
            + "\"martlet scale \(others.count + 1)\" on a member"
    }

    // MARK: users

    /// Voids the passwords in folders whose keys are refused, since any other certificate could present them.
    private func changesForPasswords(in record: CARecord) -> [AuthCommand] {
        // The lock-out itself must succeed even where users cannot change.
        guard !refusesWrites, !standby.rollback.isActive else { return [] }
        return record.withdrawn.filter { client in
            guard client.isLockedOut || client.isSuperseded, !client.passwordDigest.isEmpty,
                let hash = auth.user(client.name.utf8Bytes)?.hash
            else { return false }
            return JoinToken.digest(of: String(decoding: hash, as: UTF8.self))
                == client.passwordDigest
        }.map { client in .changePassword(.with { $0.name = client.name }) }
    }

    /// What is missing for a user and a role of the client's name that allow one prefix and nothing else.
    private func changesForUser(_ request: CARequest) throws(CARefusal) -> [AuthCommand] {
        let name = request.client.name
        let prefix = request.prefix
        let hash = request.passwordHash
        guard auth.isEnabled else {
            throw CARefusal(
                "--prefix would limit nothing, because authentication is off: see \"Authentication and RBAC\" in "
                    + "Security.md")
        }
        var end = prefix.array
        while end.last == .max { end.removeLast() }
        end = end.isEmpty ? [0] : end.dropLast() + [end[end.count - 1] + 1]
        let permission = AuthPermissionRow(key: prefix.array, rangeEnd: end, kind: .readWrite)
        let user = auth.user(name.utf8Bytes)
        let role = auth.role(name.utf8Bytes)
        guard (user?.roles ?? []).allSatisfy({ $0 == name.utf8Bytes }),
            (role?.permissions ?? []).allSatisfy({ $0 == permission })
        else {
            throw CARefusal(
                "the user or the role \(name) exists with other permissions: delete both, or omit --prefix"
            )
        }
        var changes: [AuthCommand] = []
        if role == nil { changes.append(.addRole(.with { $0.name = name })) }
        if role?.permissions.isEmpty != false {
            changes.append(
                .grantPermission(
                    .with {
                        $0.role = name
                        $0.permission = WirePermission(permission)
                    }))
        }
        // As in etcd, a user that was added without a password can never get one.
        let isRecreated = user?.hasNoPassword == true && !hash.isEmpty
        if isRecreated { changes.append(.deleteUser(.with { $0.name = name })) }
        if user == nil || isRecreated {
            changes.append(
                .addUser(
                    .with {
                        $0.name = name
                        $0.options.noPassword = hash.isEmpty
                    }))
        }
        if !hash.isEmpty {
            changes.append(
                .changePassword(
                    .with {
                        $0.name = name
                        $0.hashedPassword = hash
                    }))
        }
        return changes + [
            .grantRole(
                .with {
                    $0.user = name
                    $0.role = name
                })
        ]
    }
}
