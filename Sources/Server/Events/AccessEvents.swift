// AccessEvents.swift: the texts of the events that give or take access.
// Belongs here: changes of users, roles and the record of a managed CA. Never here: storing them (EventJournal.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Member

extension Method {
    var changesUsers: Bool {
        switch self {
        case .authEnable, .authDisable, .userAdd, .userDelete, .userChangePassword, .userGrantRole,
            .userRevokeRole, .roleAdd, .roleDelete, .roleGrantPermission, .roleRevokePermission:
            true
        default: false
        }
    }

    /// What a successful request has done to the users, without its subject; permissions are keys, and are left out.
    func userChange(_ message: [UInt8]) -> String? {
        switch self {
        case .authEnable: "enabled authentication"
        case .authDisable: "disabled authentication"
        case .userAdd: AuthUserAddRequest(valid: message).map { "added the user \($0.name)" }
        case .userDelete: AuthNameRequest(valid: message).map { "deleted the user \($0.name)" }
        case .userChangePassword:
            AuthUserChangePasswordRequest(valid: message).map {
                "changed the password of \($0.name)"
            }
        case .userGrantRole:
            AuthUserRoleRequest(valid: message).map { "gave \($0.user) the role \($0.role)" }
        case .userRevokeRole:
            AuthUserRoleRequest(valid: message).map { "took the role \($0.role) from \($0.user)" }
        case .roleAdd: AuthNameRequest(valid: message).map { "added the role \($0.name)" }
        case .roleDelete: AuthNameRequest(valid: message).map { "deleted the role \($0.name)" }
        case .roleGrantPermission:
            AuthRoleGrantPermissionRequest(valid: message).map {
                "gave the role \($0.role) a permission"
            }
        case .roleRevokePermission:
            AuthRoleRevokePermissionRequest(valid: message).map {
                "took a permission from the role \($0.role)"
            }
        default: nil
        }
    }
}

extension EventJournal {
    /// Records how the record of a managed CA has changed; only the leader does, because others may apply that later.
    func note(_ record: CARecord?, after former: CARecord?, now: Int64) {
        // The first record, and that after a restore, are no changes.
        guard let record, let former, !record.isEmpty, !former.isEmpty, record != former else {
            return
        }
        let texts =
            record.tokenEvents(since: former, now: now) + record.hostEvents(since: former)
            + record.clientEvents(since: former) + record.rotationEvents(since: former)
        for text in texts { add(.access, of: "", text) }
    }
}

extension CARecord {
    fileprivate func tokenEvents(since former: CARecord, now: Int64) -> [String] {
        let created = tokens.filter { token in !former.tokens.contains { $0.id == token.id } }
        let ended = former.tokens.filter { token in
            token.expires > now && token.usesLeft > 0 && !tokens.contains { $0.id == token.id }
        }
        return created.map {
            "the token \($0.id) was created for \(Units.count(Int($0.usesLeft) + $0.joiners.count, "host")), until "
                + Units.time(seconds: $0.expires)
        } + ended.map { "the token \($0.id) was revoked" }
    }

    fileprivate func hostEvents(since former: CARecord) -> [String] {
        var texts: [String] = []
        for token in tokens {
            let earlier = former.tokens.first { $0.id == token.id }?.joiners ?? []
            texts += token.joiners.filter { !earlier.contains($0) }.compactMap(host(withKey:)).map {
                "the token \(token.id) admitted the host \($0.name)"
            }
        }
        let gone = removed.filter { !former.removed.contains($0) }.map(\.name)
        texts += gone.map { "the keys of the former host \($0) were locked out" }
        if let ca = former.authorities.last,
            let present = authorities.first(where: { $0.pin == ca.pin })
        {
            texts += Set(ca.exposedTo + gone).sorted().filter { name in
                present.exposedTo.count { $0 == name } < (ca.exposedTo + gone).count { $0 == name }
            }.map { "the disk of the former host \($0) was declared wiped" }
        }
        if listing != former.listing {
            texts.append(
                listing == .confirmed
                    ? "the list of keys was confirmed, so unknown keys are refused"
                    : "certificates have only the rights of their grants from now on")
        }
        return texts
    }

    fileprivate func clientEvents(since former: CARecord) -> [String] {
        let known = Set((former.clients + former.withdrawn).map(\.pin))
        let earlier = Dictionary(former.withdrawn.map { ($0.pin, $0) }) { $1 }
        func key(_ client: Client) -> String {
            "the key \(client.pin.prefix(Self.shownPinLength)) of \(client.name)"
        }
        var texts = (clients + withdrawn).filter { !known.contains($0.pin) }.map {
            "a certificate with the rights \"\($0.rights)\" was issued for \(key($0))"
        }
        for client in withdrawn where earlier[client.pin]?.isLockedOut != true {
            if client.isLockedOut {
                texts.append("\(key(client)) was locked out")
            } else if earlier[client.pin]?.deadline != client.deadline {
                texts.append(
                    "\(key(client)) was withdrawn, and works until \(Units.time(seconds: client.end))"
                )
            }
        }
        if Set(guests.map(\.revocations)).subtracting(former.guests.map(\.revocations)).count > 0 {
            texts.append("the revocation list of etcd's CA was updated")
        }
        return texts
    }

    fileprivate func rotationEvents(since former: CARecord) -> [String] {
        func cas(_ record: CARecord) -> [String] {
            record.authorities.map { String($0.pin.prefix(Self.shownPinLength)) }
        }
        return (keyRound == former.keyRound ? [] : ["the members began to replace their keys"])
            + cas(self).filter { !cas(former).contains($0) }.map { "a rotation added the CA \($0)" }
            + cas(former).filter { !cas(self).contains($0) }.map {
                "a rotation dropped the CA \($0)"
            }
    }
}
