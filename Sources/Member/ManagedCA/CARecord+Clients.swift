// CARecord+Clients.swift: the keys of applications, from their first certificate until after their withdrawal.
// Belongs here: who may renew, and when a key is locked out. Never here: users (Executor+CA.swift), who may connect
// (CARecord+Admission.swift).

internal import Calls
package import Etcd
internal import Formatting

extension CARecord {
    package static let clientsMax = 500
    package static let withdrawnMax = 1000
    package static let overlapSecondsMax: Int64 = 90 * 86_400

    mutating func record(_ request: CARequest) throws(CARefusal) {
        var client = request.client
        let isNew = request.action == .issue
        if isNew { clients.removeAll { $0.name == client.name && $0.pin.isEmpty } }
        let known = clients.first { $0.name == client.name }
        guard
            isNew ? !withdrawn.contains(where: { $0.pin == client.pin }) : known?.pin == client.pin
        else {
            throw CARefusal(
                "this certificate of \(client.name) was withdrawn, or was not issued by \"martlet ca issue\""
            )
        }
        guard known == nil || known?.pin == client.pin else {
            throw CARefusal(
                "\(client.name) already has a certificate. Copy its folder, or choose another name. To replace it, "
                    + "first run \"martlet ca withdraw \(client.name)\", which locks the present key out"
            )
        }
        guard client.issuer == clientIssuer?.pin,
            isNew || client.lifetimeSeconds == known?.lifetimeSeconds
        else { throw CARefusal("the member that was asked is lagging", isTransient: true) }
        client.grant = if let known { known.grant } else { try grant(for: request) }
        let hash = request.passwordHash
        client.passwordDigest =
            known?.passwordDigest ?? (hash.isEmpty ? "" : JoinToken.digest(of: hash))
        guard known == nil else {
            clients = clients.map { $0.name == client.name ? client : $0 }
            return
        }
        guard clients.count < Self.clientsMax else {
            throw CARefusal("there are \(Self.clientsMax) clients already: withdraw one")
        }
        clients.append(client)
        for index in withdrawn.indices where withdrawn[index].name == client.name {
            withdrawn[index].isSuperseded = true
        }
    }

    private func grant(for request: CARequest) throws(CARefusal) -> Int32 {
        guard let rights = request.grant == 0 ? .application : Rights(rawValue: request.grant),
            rights < .administrator
        else { throw CARefusal("there is no such grant") }
        if rights == .operator { try checkListsKeys(for: "--grant=operator") }
        // A leader of 0.12.0 would drop the grant.
        return listing == .unused ? 0 : rights.rawValue
    }

    /// Refuses a name whose withdrawn key still acts as its user; a successor would cut that key off without notice.
    func checkHasNoUser(_ name: String, now: Int64) throws(CARefusal) {
        guard
            let former = liveWithdrawn(now: now).first(where: {
                $0.name == name && !$0.isLockedOut && !$0.isSuperseded
            })
        else { return }
        throw CARefusal(
            "the withdrawn certificate of \(name) acts as that user until \(Units.time(seconds: former.end)). "
                + "Lock it out first with \"martlet ca withdraw \(name)\". To replace a key without an outage, "
                + "choose another name")
    }

    /// Withdraws all keys of a name, or else the key with those first digits.
    mutating func withdraw(_ request: CARequest) throws(CARefusal) {
        let pins = keys(named: request.name).map(\.pin)
        guard !pins.isEmpty else {
            throw CARefusal(
                (hosts + removed).contains { $0.name == request.name }
                    ? "\(request.name) is a host: remove its member, and use no --overlap"
                    : "there is no such client: see \"martlet ca status\"")
        }
        if request.action == .withdraw {
            guard (1...Self.overlapSecondsMax).contains(request.seconds) else {
                throw CARefusal("a withdrawal needs a deadline: add --now")
            }
            try checkListsKeys(for: "--overlap")
        }
        withdrawn += clients.filter { pins.contains($0.pin) }
        clients.removeAll { pins.contains($0.pin) }
        for index in withdrawn.indices where pins.contains(withdrawn[index].pin) {
            if request.action == .lockOut {
                withdrawn[index].isLockedOut = true
            } else {
                withdrawn[index].shorten(to: request.now + request.seconds)
            }
        }
        while withdrawn.count > Self.withdrawnMax,
            let index = withdrawn.firstIndex(where: { !isLive($0, now: request.now) })
        {
            withdrawn.remove(at: index)
        }
        // A key that has leaked can always be locked out, up to the number of clients beyond the limit.
        let limit = Self.withdrawnMax + (request.action == .lockOut ? Self.clientsMax : 0)
        guard withdrawn.count <= limit else {
            throw CARefusal(
                "\(Self.withdrawnMax) withdrawn certificates are still valid: rotate the CA")
        }
    }

    /// Locks out the withdrawn keys whose overlap has ended.
    package mutating func endOverlaps(now: Int64) {
        for index in withdrawn.indices where (1...max(1, now)).contains(withdrawn[index].deadline) {
            withdrawn[index].isLockedOut = true
        }
    }

    /// The withdrawn keys that still work, and have no deadline; only 0.12.0 has withdrawn keys in that way.
    package func unboundedWithdrawals(hasUsers: Bool, now: Int64) -> [Client] {
        let refused = refusedKeys(hasUsers: hasUsers)
        // A rotation withdraws the administrator of `martlet init`, whose key ends with the old CA.
        return liveWithdrawn(now: now).filter {
            $0.deadline == 0 && !refused.contains($0.pin) && $0.name != Self.administrator
        }
    }

    /// The present and withdrawn keys of a name, or else the key that `martlet ca status` shows by these digits.
    package func keys(named name: String) -> [Client] {
        let all = (clients + withdrawn).filter { !$0.pin.isEmpty }
        let named = all.filter { $0.name == name }
        guard named.isEmpty, name.count >= Self.shownPinLength else { return named }
        return all.filter { $0.pin.hasPrefix(name) }
    }

    package static let shownPinLength = 8

    /// The withdrawn keys whose certificates have not expired, and are from a CA that is still trusted.
    package func liveWithdrawn(now: Int64) -> [Client] { withdrawn.filter { isLive($0, now: now) } }

    private func isLive(_ client: Client, now: Int64) -> Bool {
        client.expires > now && authorities.contains { $0.pin == client.issuer }
    }

    /// The pins of the keys that get no connection.
    ///
    /// - Parameter hasUsers: whether authentication is on, so that a superseded key would be its successor's user.
    package func refusedKeys(hasUsers: Bool) -> [String] {
        withdrawn.filter { $0.isLockedOut || hasUsers && $0.isSuperseded }.map(\.pin)
    }

    /// Adds what another copy still has after a restore, or a leader of an older release, has dropped it.
    ///
    /// - Parameter members: their names; empty if they are not known.
    package mutating func keep(from copy: CARecord, members: [String] = [], now: Int64) {
        if sharedHosts.isEmpty { sharedHosts = copy.sharedHosts }
        if listing == .unused, copy.listing != .unused { listing = .unconfirmed }
        keepRemovals(of: copy, members: members)
        for client in copy.clients where !client.passwordDigest.isEmpty || !client.guestCA.isEmpty {
            guard let index = clients.firstIndex(where: { $0.pin == client.pin }) else { continue }
            clients[index].passwordDigest = client.passwordDigest
            clients[index].guestCA = client.guestCA
            guard let revocations = client.revocations else { continue }
            clients[index].revocations = clients[index].revocations.adding(revocations)
        }
        let others = copy.withdrawn
        #if SIMULATION
            if CABug.lockOutForgotten.isPlanted { return }
        #endif
        guard others != withdrawn else { return }
        for other in others where other.expires > now {
            guard let index = withdrawn.firstIndex(where: { $0.pin == other.pin }) else {
                // A restore may trust an earlier CA again, so a key of another CA is kept up to the limit.
                guard isLive(other, now: now) || withdrawn.count < Self.withdrawnMax else {
                    continue
                }
                clients.removeAll { $0.pin == other.pin }
                withdrawn.append(other)
                continue
            }
            if other.isLockedOut { withdrawn[index].isLockedOut = true }
            if other.isSuperseded { withdrawn[index].isSuperseded = true }
            if other.deadline > 0 { withdrawn[index].shorten(to: other.deadline) }
        }
        for index in withdrawn.indices
        where clients.contains(where: { $0.name == withdrawn[index].name }) {
            withdrawn[index].isSuperseded = true
        }
    }
}

extension CARecord.Client {
    /// When its certificate stops working, unless it is renewed or locked out before.
    package var end: Int64 { deadline > 0 ? min(deadline, expires) : expires }

    /// An overlap is never extended, because members lock a key out by their own copies of the record.
    fileprivate mutating func shorten(to time: Int64) {
        deadline = deadline > 0 ? min(deadline, time) : time
    }
}
