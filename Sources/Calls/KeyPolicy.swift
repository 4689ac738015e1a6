// KeyPolicy.swift: which keys a member of a cluster with a managed CA admits, and with which rights.
// Belongs here: that decision, on plain values. Never here: deriving the policy (CARecord+Admission.swift), reading
// certificates and closing connections (ClientCertificates.swift).
// Every host has the CA's key, also after its removal. So a signature proves nothing, and keys are admitted by list.

/// What the remote side of a connection has proved in its handshake.
package struct PresentedKey: Hashable, Sendable {
    /// The digest of its public key.
    package let pin: String
    /// The certificate's common name.
    package let name: String
    /// The digest of the CA at the end of its chain.
    package let issuer: String
    /// The serial numbers in its chain; needed only for a guest.
    package var serials: [String] = []
    /// The endorsements in its certificate whose signatures are valid, oldest first; needed only for a peer.
    package var endorsements: [Endorsement] = []

    package init(pin: String, name: String, issuer: String) {
        self.pin = pin
        self.name = name
        self.issuer = issuer
    }
}

/// A member's statement that the cluster has admitted a host, for the members that have missed that entry.
package struct Endorsement: Hashable, Sendable {
    /// The pins of the member and of the new host.
    package let signer: String
    package let subject: String
    /// A generation of the record that lists the new host.
    package let generation: UInt64

    package init(signer: String, subject: String, generation: UInt64) {
        self.signer = signer
        self.subject = subject
        self.generation = generation
    }
}

package struct KeyPolicy: Equatable, Sendable {
    /// What happens to a key that the record does not list.
    package enum Mode: Sendable {
        /// A member runs 0.12.0, so all members go by the name in a certificate, as that release does.
        case byName
        /// The list may be incomplete.
        case admitsUnknown
        case refusesUnknown
    }

    /// The holder of a listed key.
    package struct Holder: Equatable, Sendable {
        /// The common name that its certificate must have, because that names a user; nil for any.
        let name: String?
        let rights: Rights

        package init(name: String?, rights: Rights) {
            self.name = name
            self.rights = rights
        }
    }

    /// The common name of the administrator's certificate.
    package static let administrator = "root"

    package var mode = Mode.byName
    /// The generation of the record that the policy is from.
    package var generation: UInt64 = 0
    /// The digests of the managed CAs, and of the other CAs whose clients are guests.
    package var authorities = Set<String>()
    package var guests = Set<String>()
    /// The serial numbers that the guests' CAs have revoked.
    package var revoked = Set<String>()
    /// By pin.
    package var holders: [String: Holder] = [:]
    /// The pins of the applications that may renew; their open connections outlast their CA.
    package var applications = Set<String>()
    /// The pins of the hosts that may be members.
    package var hosts = Set<String>()
    /// The pins of applications that are locked out, and those of removed hosts.
    package var lockedOut = Set<String>()
    package var removed = Set<String>()
    /// The pins that hosts have replaced.
    ///
    /// Open peer connections keep them until the rotation replaces those, because closing all would cause an election.
    package var replaced = Set<String>()

    package init() {}

    /// The rights of a key on a client port; nil if it is refused.
    package func rights(of key: PresentedKey) -> Rights? {
        guard !isBarred(key) else { return nil }
        if guests.contains(key.issuer) {
            return key.serials.contains(where: revoked.contains) ? nil : .operator
        }
        // No host has the key of a CA that the operator has added to the trusted ones.
        guard mode != .byName, authorities.contains(key.issuer) else {
            return key.name == Self.administrator ? .administrator : .operator
        }
        if let holder = holders[key.pin] {
            return holder.name ?? key.name == key.name ? holder.rights : nil
        }
        return mode == .admitsUnknown ? .snapshots : nil
    }

    /// Whether a key may use the peer port.
    package func admitsPeer(_ key: PresentedKey) -> Bool {
        guard !isBarred(key) else { return false }
        return mode != .refusesUnknown || hosts.contains(key.pin) || isEndorsed(key)
    }

    /// Whether a managed CA has signed a key that the record does not list.
    package func isUnknown(_ key: PresentedKey) -> Bool {
        authorities.contains(key.issuer) && holders[key.pin] == nil && !isEndorsed(key)
            && !isBarred(key)
    }

    private func isBarred(_ key: PresentedKey) -> Bool {
        lockedOut.contains(key.pin) || removed.contains(key.pin) || replaced.contains(key.pin)
    }

    /// Whether a chain of endorsements leads from a listed host to the key.
    ///
    /// Only admissions after this record count: it would list an earlier host, unless that has been removed.
    private func isEndorsed(_ key: PresentedKey) -> Bool {
        var trusted = hosts
        for link in key.endorsements
        where link.generation > generation && trusted.contains(link.signer) {
            trusted.insert(link.subject)
        }
        return trusted.contains(key.pin)
    }
}
