// CARecord+Admission.swift: the record as the list of the keys that may connect.
// Belongs here: when that list counts, the keys of removed hosts, and the policy that follows. Never here: judging a
// connection (KeyPolicy.swift), applications (CARecord+Clients.swift).
// Invariant: a member admits its own administrator's key whatever the record says, so root there can repair access.

package import Calls
package import Etcd

extension CARecord {
    /// How many former hosts and replaced keys are remembered; a confirmed list refuses the others as unknown.
    static let removedMax = 256

    // MARK: the state of the list

    /// The list begins to count once all members follow it, and would not lock each other's administrators out.
    mutating func beginListing(members: [String], version: ClusterVersion) {
        guard listing == .unused, version >= .listsKeys,
            !hosts.contains(where: { members.contains($0.name) && $0.administrators.isEmpty })
        else { return }
        listing = .unconfirmed
    }

    /// Admits unknown keys again, because a restored record may lack the newest ones.
    package mutating func doubtListing() {
        #if SIMULATION
            if CABug.restoreStaysConfirmed.isPlanted { return }
        #endif
        if listing == .confirmed { listing = .unconfirmed }
    }

    /// Refuses what a member of an older release would ignore.
    package func checkListsKeys(for feature: String) throws(CARefusal) {
        guard listing == .unused else { return }
        throw CARefusal(
            "\(feature) needs release 0.13.0 on all members: see \"martlet status\"",
            isTransient: true)
    }

    mutating func confirmKeys(_ request: CARequest, members: [String]) throws(CARefusal) {
        try checkListsKeys(for: "confirming the keys")
        if let name = members.first(where: { name in !hosts.contains { $0.name == name } }) {
            throw CARefusal(
                "the list has no key of the member \(name), which would be locked out. Remove it, or see "
                    + "\"Join again\" in ManagedCA.md")
        }
        // The hosts that a recovery or a restore has dropped were kept, so that they could return.
        if listing != .confirmed { forget { !members.contains($0.name) } }
        listing = .confirmed
        guard let revocations = request.revocations else { return }
        guard !guests.isEmpty else { throw CARefusal("the cluster trusts no CA of an etcd") }
        for list in [\Self.clients, \.withdrawn] {
            for (index, client) in self[keyPath: list].enumerated() where !client.guestCA.isEmpty {
                self[keyPath: list][index].revocations = client.revocations.adding(revocations)
            }
        }
    }

    // MARK: former hosts and keys

    /// Applies a host's report, and remembers the keys that it no longer has.
    mutating func acknowledge(_ report: Host) {
        let former = hosts.flatMap(\.keys)
        hosts = hosts(after: report)
        // A member of 0.12.0 reports no administrator's key, although it has one.
        guard !report.administrators.isEmpty else { return }
        let known = hosts.flatMap(\.keys) + replacedKeys
        replacedKeys = (replacedKeys + former.filter { !known.contains($0) }).suffix(
            Self.removedMax)
    }

    /// Moves hosts to `removed`.
    package mutating func remove(hostsWhere isGone: (Host) -> Bool) {
        let gone = hosts.filter(isGone).map { host in
            Host.with {
                $0.name = host.name
                $0.pin = host.pin
                $0.successor = host.successor
                $0.administrators = host.administrators
            }
        }
        hosts.removeAll(where: isGone)
        #if SIMULATION
            if CABug.removedKeysForgotten.isPlanted { return }
        #endif
        removed = (removed + gone).suffix(Self.removedMax)
    }

    /// Adds the removals of another copy, except that of a member, as when a cluster is restored on a removed host.
    mutating func keepRemovals(of copy: CARecord, members: [String]) {
        replacedKeys += copy.replacedKeys.filter { !replacedKeys.contains($0) }
            .prefix(max(0, Self.removedMax - replacedKeys.count))
        for former in copy.removed where !removed.contains(where: { $0.pin == former.pin }) {
            if let host = host(withKey: former.pin) {
                guard !members.isEmpty, !members.contains(host.name) else { continue }
                forget { $0 == host }
            } else if removed.count < Self.removedMax {
                removed.append(former)
            }
        }
    }

    func checkKeys(ofJoiner joiner: Host) throws(CARefusal) {
        guard listing == .unused || !joiner.administrators.isEmpty else {
            throw CARefusal("this cluster needs release 0.13.0 or later: upgrade this host")
        }
        // A copy of the removed disk would be admitted along with it.
        guard removed.flatMap(\.keys).contains(where: joiner.keys.contains) else { return }
        var refusal = CARefusal("this host has the keys of a removed one: move its folder pki away")
        refusal.needsNewKeys = true
        throw refusal
    }

    /// The names of the hosts that are admitted, and are no members.
    package func absentHosts(members: [String]) -> [String] {
        hosts.map(\.name).filter { !members.isEmpty && !members.contains($0) }
    }

    /// Whether a name that is to be locked out is that of such a host, or already of a removed one.
    package func isAbsentHost(_ name: String, members: [String]) -> Bool {
        keys(named: name).isEmpty && !members.contains(name)
            && (hosts + removed).contains { $0.name == name }
    }

    /// Ends the warning about one former host of that name.
    mutating func confirmWiped(_ name: String, members: [String]) throws(CARefusal) {
        guard exposed(members: members).contains(name) else {
            guard members.contains(name) || !removed.contains(where: { $0.name == name }) else {
                return
            }
            throw CARefusal(
                members.contains(name)
                    ? "\(name) is a member, and no former host of that name is left to account for"
                    : "there is no former host \(name): see \"martlet ca status\"")
        }
        if !members.contains(name) { forget { $0.name == name } }
        for index in authorities.indices {
            guard let position = authorities[index].exposedTo.firstIndex(of: name) else { continue }
            authorities[index].exposedTo.remove(at: position)
        }
    }

    // MARK: the policy

    /// The policy of a member, without the digests of the CAs.
    ///
    /// - Parameters:
    ///   - hasUsers: whether authentication is on.
    ///   - own: the pins of this host's administrator.
    package func policy(hasUsers: Bool, own: [String]) -> KeyPolicy {
        var policy = KeyPolicy()
        let modes: [Listing: KeyPolicy.Mode] = [.unused: .byName, .unconfirmed: .admitsUnknown]
        policy.mode = modes[listing] ?? .refusesUnknown
        policy.generation = generation
        #if SIMULATION
            if CABug.endorsementsIgnored.isPlanted { policy.generation = .max }
        #endif
        policy.revoked = Set(guests.flatMap { $0.revocations?.serials ?? [] })
        policy.lockedOut = Set(refusedKeys(hasUsers: hasUsers))
        policy.removed = Set(removed.flatMap(\.keys)).subtracting(own)
        policy.replaced = Set(replacedKeys).subtracting(hosts.flatMap(\.keys) + own)
        policy.applications = Set(clients.map(\.pin))
        policy.hosts = Set(hosts.flatMap { [$0.pin, $0.successor] }).subtracting([""])
        for client in clients + withdrawn where client.guestCA.isEmpty {
            policy.holders[client.pin] = .init(name: client.name, rights: client.rights)
        }
        for pin in policy.hosts { policy.holders[pin] = .init(name: nil, rights: .operator) }
        for pin in hosts.flatMap(\.administrators) + own {
            policy.holders[pin] = .init(name: Self.administrator, rights: .administrator)
        }
        return policy
    }
}

extension CARecord.Revocations? {
    /// No statement takes a revocation back.
    func adding(_ other: CARecord.Revocations) -> CARecord.Revocations {
        .with { $0.serials = Set((self?.serials ?? []) + other.serials).sorted() }
    }
}
