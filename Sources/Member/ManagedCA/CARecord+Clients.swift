// CARecord+Clients.swift: the keys of applications, from their first certificate until after their withdrawal.
// Belongs here: who may renew, and who is refused. Never here: users (Executor+CA.swift), connections
// (ClientCertificates.swift).
// Invariant: only a key that the record lists as withdrawn is refused, because a restored record may lack others.

package import Etcd
internal import Formatting

extension CARecord {
    package static let clientsMax = 500
    package static let withdrawnMax = 1000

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
                "\(client.name) already has a certificate. Copy its folder, choose another name, or first run "
                    + "\"martlet ca withdraw \(client.name)\"")
        }
        guard client.issuer == clientIssuer?.pin,
            isNew || client.lifetimeSeconds == known?.lifetimeSeconds
        else { throw CARefusal("the member that was asked is lagging", isTransient: true) }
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

    /// Refuses a name whose withdrawn key still acts as its user; a successor would cut that key off without notice.
    func checkHasNoUser(_ name: String, now: Int64) throws(CARefusal) {
        guard
            let former = liveWithdrawn(now: now).first(where: {
                $0.name == name && !$0.isLockedOut && !$0.isSuperseded
            })
        else { return }
        throw CARefusal(
            "the withdrawn certificate of \(name) acts as that user until \(Units.time(seconds: former.expires)). "
                + "Lock it out first with \"martlet ca withdraw \(name) --now\". To replace a key without an outage, "
                + "choose another name")
    }

    /// Withdraws all keys of a name, or else the key with those first digits.
    mutating func withdraw(_ request: CARequest) throws(CARefusal) {
        let pins = keys(named: request.name).map(\.pin)
        guard !pins.isEmpty else {
            throw CARefusal("there is no such client: see \"martlet ca status\"")
        }
        withdrawn += clients.filter { pins.contains($0.pin) }
        clients.removeAll { pins.contains($0.pin) }
        for index in withdrawn.indices
        where request.action == .lockOut && pins.contains(withdrawn[index].pin) {
            withdrawn[index].isLockedOut = true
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
    package mutating func keep(from copy: CARecord, now: Int64) {
        if sharedHosts.isEmpty { sharedHosts = copy.sharedHosts }
        for client in copy.clients where !client.passwordDigest.isEmpty || !client.guestCA.isEmpty {
            guard let index = clients.firstIndex(where: { $0.pin == client.pin }) else { continue }
            clients[index].passwordDigest = client.passwordDigest
            clients[index].guestCA = client.guestCA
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
        }
        for index in withdrawn.indices
        where clients.contains(where: { $0.name == withdrawn[index].name }) {
            withdrawn[index].isSuperseded = true
        }
    }
}
