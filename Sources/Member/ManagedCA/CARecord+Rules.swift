// CARecord+Rules.swift: how requests change the record of a managed CA.
// Belongs here: tokens, hosts and the phases of a rotation. Never here: applications (CARecord+Clients.swift), the
// replacement of hosts' keys (CARecord+HostKeys.swift), who may connect (CARecord+Admission.swift), tables and
// membership changes (Executor+CA.swift).

package import Etcd
internal import Formatting

/// Why a request leaves the record unchanged; the text is for the operator.
package struct CARefusal: Error, Equatable {
    package let text: String
    let isTransient: Bool
    var needsNewKeys = false

    package init(_ text: String, isTransient: Bool = false) {
        self.text = text
        self.isTransient = isTransient
    }
}

extension CARecord {
    package static let tokensMax = 64
    package static let tokenSecondsMax: Int64 = 7 * 86_400

    /// Applies a request; the caller discards the record after a refusal.
    ///
    /// - Parameters:
    ///   - members: the names of the members once the request has been executed.
    ///   - version: the recorded cluster version.
    package mutating func apply(
        _ request: CARequest, members: [String], version: ClusterVersion = .current
    ) throws(CARefusal) {
        if request.action == .seed {
            return seed(request.record, members: members, now: request.now)
        }
        guard request.action == .read || !isEmpty else {
            // A member that has just started for the first time, or after a restore, is about to seed the record.
            throw CARefusal(
                "the cluster has no CA yet: if it is from \"martlet init\", finish \"martlet ca adopt\"",
                isTransient: true)
        }
        let before = self
        switch request.action {
        case .createToken: try createToken(request)
        case .revokeToken:
            guard tokens.contains(where: { $0.id == request.name }) else {
                throw CARefusal("there is no such token: see \"martlet token list\"")
            }
            tokens.removeAll { $0.id == request.name }
        case .admit: try admit(request, members: members)
        case .issue, .renew: try record(request)
        case .lockOut where isAbsentHost(request.name, members: members):
            forget { $0.name == request.name }
        case .withdraw, .lockOut: try withdraw(request)
        case .replaceKeys:
            forget { !members.contains($0.name) }
            beginKeyRound(now: request.now)
        case .rotate: try rotate(request, members: members)
        case .confirmClients: try confirmClients(now: request.now)
        case .acknowledge:
            acknowledge(request.host)
            beginListing(members: members, version: version)
        case .confirmKeys: try confirmKeys(request, members: members)
        case .confirmWiped: try confirmWiped(request.name, members: members)
        default: return
        }
        advance(members: members)
        guard lasting != before.lasting else { return }
        generation += 1
        // Endorsements are compared by generation, so the values that matter to them must not repeat after a restore.
        if request.action == .admit || request.action == .confirmKeys {
            generation = max(generation, UInt64(clamping: request.now))
        }
    }

    /// What a seed could lose; tokens, acknowledgements and routine renewals must not keep a newer copy from winning.
    private var lasting: CARecord {
        var copy = withoutTokens
        for index in hosts.indices {
            copy.hosts[index].holds = []
            copy.hosts[index].issuer = ""
            copy.hosts[index].knows = []
            copy.hosts[index].administrators = []
        }
        copy.replacedKeys = []
        if listing == .unused { copy.listing = .unconfirmed }
        for index in clients.indices { copy.clients[index].expires = 0 }
        return copy
    }

    /// Whether a member's copy replaces this record: a restore empties it, and the newest copy then wins.
    package func accepts(seed copy: CARecord) -> Bool {
        generation == seededGeneration && copy.generation > generation && !copy.isEmpty
    }

    /// No copy, however old or new, takes a withdrawal or a removal back.
    private mutating func seed(_ copy: CARecord, members: [String], now: Int64) {
        let former = self
        if accepts(seed: copy) {
            self = copy.withoutTokens
            #if SIMULATION
                if CABug.tokensOutliveRestore.isPlanted { self = copy }
            #endif
            timeline = former.timeline
            seededGeneration = copy.generation
            // Only the copy from which a new cluster starts has no timeline.
            if copy.timeline != 0, copy.timeline != timeline { doubtListing() }
        }
        guard !isEmpty else { return }
        keep(from: former, members: members, now: now)
        keep(from: copy, members: members, now: now)
    }

    // MARK: tokens and hosts

    private mutating func createToken(_ request: CARequest) throws(CARefusal) {
        let digest = request.token.digest
        let uses = request.token.usesLeft
        guard JoinToken.isDigest(digest), (1...Self.tokenSecondsMax).contains(request.seconds),
            (1...Int64(ClusterLimits.membersMax)).contains(uses)
        else { throw CARefusal("the token's digest, lifetime or number of uses is not valid") }
        guard !tokens.contains(where: { $0.digest == digest }) else { return }
        tokens.removeAll { $0.expires <= request.now }
        guard tokens.count < Self.tokensMax else {
            throw CARefusal("there are \(Self.tokensMax) tokens already: revoke one")
        }
        tokens.append(
            .with {
                $0.digest = digest
                $0.expires = request.now + request.seconds
                $0.usesLeft = uses
            })
    }

    /// Whether a request to be admitted has already succeeded.
    package func isRepeated(_ request: CARequest) -> Bool {
        let joiners = tokens.first { $0.digest == request.token.digest }?.joiners ?? []
        #if SIMULATION
            if CABug.retryUnbound.isPlanted { return !joiners.isEmpty }
        #endif
        return joiners.contains(request.host.pin) && host(withKey: request.host.pin) != nil
    }

    /// Returns the index of the request's token.
    @discardableResult
    package func checkToken(of request: CARequest) throws(CARefusal) -> Int {
        let advice = "Run \"martlet token create\" on a member"
        guard let index = tokens.firstIndex(where: { $0.digest == request.token.digest }) else {
            throw CARefusal(
                "the cluster does not know this token: it is mistyped, was revoked, or is older than a restore "
                    + "or a rotation of the CA. \(advice)")
        }
        guard request.now < tokens[index].expires else {
            throw CARefusal(
                "the token expired at \(Units.time(seconds: tokens[index].expires)). \(advice)")
        }
        guard tokens[index].usesLeft > 0 || isRepeated(request) else {
            throw CARefusal("the token has no uses left. \(advice)")
        }
        return index
    }

    private mutating func admit(_ request: CARequest, members: [String]) throws(CARefusal) {
        let index = try checkToken(of: request)
        var joiner = request.host
        try checkKeys(ofJoiner: joiner)
        // A host that joins during a rotation may bring a key from before it.
        if phase == .steady { joiner.keyRound = keyRound }
        if !isRepeated(request) {
            tokens[index].usesLeft -= 1
            tokens[index].joiners.append(joiner.pin)
        }
        forget { $0.name == request.name && !$0.has(key: joiner.pin) }
        let own = host(withKey: joiner.pin)
        guard own?.name != joiner.name else { return }
        guard !(hosts.map(\.name) + members).contains(joiner.name) else {
            throw CARefusal(
                "the name \(joiner.name) is in use. Choose another with --name, or add --replace=\(joiner.name) "
                    + "if that host is gone")
        }
        if let own, members.contains(own.name) {
            throw CARefusal("this host has the key of the member \(own.name): is it a clone?")
        }
        hosts.removeAll { $0.has(key: joiner.pin) }
        guard hosts.count < 2 * ClusterLimits.membersMax else {
            throw CARefusal("too many hosts were admitted and never joined: rotate the CA")
        }
        hosts.append(joiner)
    }

    /// Drops the host of a member that has been removed.
    package mutating func remove(_ name: String, leaving members: [String]) {
        #if SIMULATION
            if CABug.removedHostKept.isPlanted { return }
        #endif
        guard !isEmpty, !members.contains(name) else { return }
        forget { $0.name == name }
        advance(members: members)
        generation += 1
    }

    mutating func forget(where isGone: (Host) -> Bool) {
        let names = hosts.filter(isGone).map(\.name)
        guard !names.isEmpty else { return }
        remove(hostsWhere: isGone)
        for index in authorities.indices {
            authorities[index].exposedTo = (authorities[index].exposedTo + names)
                .suffix(Self.removedMax)
        }
        // The only copy of the new key may have left with that host.
        if phase == .trusting, let new = authorities.last?.pin,
            hosts.allSatisfy({ !$0.holds.contains(new) })
        {
            authorities = [authorities[0]]
            phase = .steady
        }
    }

    /// The hosts that have had the newest CA's key and are no members, such as those that a recovery has dropped.
    package func exposed(members: [String]) -> [String] {
        ((authorities.last?.exposedTo ?? []) + absentHosts(members: members)).sorted()
    }

    // MARK: rotation

    /// The request names the CA to replace, so that a repeated one begins no second rotation.
    private mutating func rotate(_ request: CARequest, members: [String]) throws(CARefusal) {
        let next = request.authority
        let begins = phase == .steady && authorities[0].pin == request.name
        guard !begins || !next.pin.isEmpty else {
            throw CARefusal("the member that was asked is lagging", isTransient: true)
        }
        guard !begins || !request.hasNewKeys || hostsWithOldKeys.isEmpty else {
            throw CARefusal("the members are still replacing their keys", isTransient: true)
        }
        // A host that is no member must neither get the new key, nor hold the rotation up.
        if begins || phase != .steady || !awaited(members: members).isEmpty {
            forget { !members.contains($0.name) }
        }
        guard begins else { return }
        // A holder of the old key could have created the tokens, or have received them from a joiner.
        authorities = [authorities[0], next]
        phase = .trusting
        tokens = []
        clients.removeAll { $0.pin.isEmpty }
        if !request.hasNewKeys { beginKeyRound(now: request.now) }
        authorities[1].keyRound = keyRound
        // The administrator's folder from `martlet init` would keep its key through a renewal.
        withdrawn += clients.filter { $0.name == Self.administrator }
        clients.removeAll { $0.name == Self.administrator }
    }

    /// The clients that may still have only the old CA, and an unexpired certificate.
    package func clientsToRenew(now: Int64) -> [String] {
        clients.filter { $0.stored != authorities.last?.pin && $0.expires > now }.map(\.name)
    }

    /// What the clients of a migrated etcd need before a rotation ends.
    package static let guestAdvice =
        "Clients with a certificate from etcd's CA need one from \"martlet ca issue\"; then run "
        + "\"martlet ca withdraw \(guestName)\""

    private mutating func confirmClients(now: Int64) throws(CARefusal) {
        guard phase != .trusting else {
            throw CARefusal("not all members trust the new CA yet: run \"martlet ca rotate\"")
        }
        guard phase == .awaitingClients else { return }
        var late = clientsToRenew(now: now)
        #if SIMULATION
            if CABug.clientsNotAwaited.isPlanted { late = [] }
        #endif
        guard late.isEmpty else {
            late.removeAll(where: isGuest)
            guard !late.isEmpty else { throw CARefusal(Self.guestAdvice) }
            throw CARefusal(
                "these clients would be locked out: \(late.joined(separator: ", ")). Run \"martlet ca renew\" "
                    + "with the folder of each, or withdraw it")
        }
        // The tokens pin the old CA.
        phase = .switching
        tokens = []
    }

    /// The members and hosts that keep a rotation from its next phase.
    package func awaited(members: [String]) -> [String] {
        guard let new = authorities.last?.pin, phase == .trusting || phase == .switching else {
            return hostsAwaitedForKeys
        }
        #if SIMULATION
            let bug: CABug = phase == .trusting ? .trustNotAwaited : .switchNotAwaited
            if bug.isPlanted { return [] }
        #endif
        let late =
            phase == .trusting
            ? hosts.filter { !$0.holds.contains(new) } : [nextToSwitch].compactMap { $0 }
        let names =
            late.map(\.name) + members.filter { name in !hosts.contains { $0.name == name } }
        return names.isEmpty ? hostsAwaitedForKeys : names
    }

    /// The host whose turn it is to use a certificate of the new CA on its peer connections.
    package var nextToSwitch: Host? { hosts.first { $0.issuer != authorities.last?.pin } }

    private mutating func advance(members: [String]) {
        guard awaited(members: members).isEmpty else { return }
        if phase == .trusting { phase = .awaitingClients }
        if phase == .switching {
            authorities = authorities.suffix(1)
            phase = .steady
        }
    }
}
