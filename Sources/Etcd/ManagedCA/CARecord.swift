// CARecord.swift: the replicated record of a managed CA: its certificates, and who may get or use its key.
// Belongs here: fields and their numbers. Never here: the rules for changing it (CARecord+Rules.swift).
// Invariant: nothing in the record is secret. A "pin" is the SHA-256 digest of a public key, in hexadecimal.

package import Calls

package struct CARecord: FieldMessage, Hashable {
    /// How far the lists of hosts and clients decide who may connect.
    package struct Listing: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        /// The cluster has yet to reach `ClusterVersion.listsKeys`, and to record its administrators' keys.
        package static let unused = Listing(rawValue: 0)
        /// After an upgrade, an adoption or a restore, keys may be missing, so unknown ones are admitted.
        package static let unconfirmed = Listing(rawValue: 1)
        package static let confirmed = Listing(rawValue: 2)
    }
    /// The progress of a rotation.
    package struct Phase: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let steady = Phase(rawValue: 0)
        /// The members fetch the new CA's key, and add its certificate to those that they trust.
        package static let trusting = Phase(rawValue: 1)
        /// The new CA signs for clients, until the operator confirms that all of them trust it.
        package static let awaitingClients = Phase(rawValue: 2)
        /// The members replace their own certificates; the old CA is dropped once all have done so.
        package static let switching = Phase(rawValue: 3)
    }

    package struct Authority: FieldMessage, Hashable {
        package var pin = ""
        package var pem = ""
        /// The names of former hosts that have had the key, once for each host.
        package var exposedTo: [String] = []
        /// The `CARecord.keyRound` of the rotation that made it; 0 if that kept the hosts' keys, or there was none.
        package var keyRound: UInt64 = 0

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields)
            throws(Fields.Failure)
        {
            try fields.field(1, &pin)
            try fields.field(2, &pem)
            try fields.field(3, &exposedTo)
            try fields.field(4, &keyRound)
        }
    }

    /// A host that may be a member, and may fetch the keys of the CAs.
    package struct Host: FieldMessage, Hashable {
        package var name = ""
        package var pin = ""
        /// The pins of the CAs that the host has reported to trust, and to have the keys of.
        package var holds: [String] = []
        /// The pin of the CA that signed the host's certificate, as last reported.
        package var issuer = ""
        /// The pin of the key that is about to replace `pin`, or empty; until then both identify the host.
        package var successor = ""
        /// The `CARecord.keyRound` for which its newest key was made.
        package var keyRound: UInt64 = 0
        /// The successors that the host has reported to have in its copy of the record.
        package var knows: [String] = []
        /// The pin of its administrator's key, followed by that of the key which will replace it.
        package var administrators: [String] = []

        /// The pins of all keys on its disk.
        package var keys: [String] { ([pin, successor] + administrators).filter { !$0.isEmpty } }

        package func has(key: String?) -> Bool { key != "" && (key == pin || key == successor) }

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields)
            throws(Fields.Failure)
        {
            try fields.field(1, &name)
            try fields.field(2, &pin)
            try fields.field(3, &holds)
            try fields.field(4, &issuer)
            try fields.field(5, &successor)
            try fields.field(6, &keyRound)
            try fields.field(7, &knows)
            try fields.field(8, &administrators)
        }
    }

    package struct Token: FieldMessage, Hashable {
        /// The SHA-256 digest of the secret, in hexadecimal.
        package var digest = ""
        /// In seconds since 1970.
        package var expires: Int64 = 0
        package var usesLeft: Int64 = 0
        /// The pins of the hosts that have used it; they may repeat their request.
        package var joiners: [String] = []

        /// Names the token in lists and logs.
        package var id: String { String(digest.prefix(Self.idLength)) }
        package static let idLength = 8

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields)
            throws(Fields.Failure)
        {
            try fields.field(1, &digest)
            try fields.field(2, &expires)
            try fields.field(3, &usesLeft)
            try fields.field(4, &joiners)
        }
    }

    /// The key of an application.
    package struct Client: FieldMessage, Hashable {
        package var name = ""
        /// Empty if release 0.11 withdrew it during a rotation.
        package var pin = ""
        /// The pin of the CA that signed its newest certificate, and when that expires.
        package var issuer = ""
        package var expires: Int64 = 0
        package var lifetimeSeconds: Int64 = 0
        /// The pin of the CA of the certificate that it last reported to have stored.
        package var stored = ""
        /// If its folder has a password, the SHA-256 digest of that password's hash, in hexadecimal.
        package var passwordDigest = ""
        /// Whether the members refuse this withdrawn key.
        package var isLockedOut = false
        /// Whether the name of this withdrawn key was issued again.
        package var isSuperseded = false
        /// The certificate, if this is the key of another CA whose clients are accepted as guests.
        package var guestCA = ""
        /// The raw value of its `Rights`; 0 if it is from before `ClusterVersion.listsKeys`, or was adopted.
        package var grant: Int32 = 0
        /// When this withdrawn key gets locked out, in seconds since 1970; 0 if 0.12.0 has withdrawn it without that.
        package var deadline: Int64 = 0
        /// Nil until the operator has said which certificates of `guestCA` are revoked.
        package var revocations: Revocations?

        package var rights: Rights {
            if !guestCA.isEmpty { return .operator }
            // Only an adoption records this name, for the folder `admin` of `martlet init`.
            return name == CARecord.administrator
                ? .administrator : Rights(rawValue: grant) ?? .snapshots
        }

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields)
            throws(Fields.Failure)
        {
            try fields.field(1, &name)
            try fields.field(2, &pin)
            try fields.field(3, &issuer)
            try fields.field(4, &expires)
            try fields.field(5, &lifetimeSeconds)
            try fields.field(6, &stored)
            try fields.field(7, &passwordDigest)
            try fields.field(8, &isLockedOut)
            try fields.field(9, &isSuperseded)
            try fields.field(10, &guestCA)
            try fields.field(11, &grant)
            try fields.field(12, &deadline)
            try fields.field(13, &revocations)
        }
    }

    /// The certificates that a guests' CA has revoked.
    package struct Revocations: FieldMessage, Hashable {
        /// In hexadecimal.
        package var serials: [String] = []

        /// So many fit into a request.
        package static let serialsMax = 1000

        package static var empty: Self { Self() }

        package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields)
            throws(Fields.Failure)
        {
            try fields.field(1, &serials)
        }
    }

    /// The timeline that the other fields belong to.
    package var timeline: UInt64 = 0
    /// Grows with each change of CAs, hosts and clients, across timelines.
    package var generation: UInt64 = 0
    /// The generation with which a member's copy was brought into this timeline.
    package var seededGeneration: UInt64 = 0
    /// None before a CA is adopted, and during a rotation the old and the new one.
    package var authorities: [Authority] = []
    package var phase = Phase.steady
    package var hosts: [Host] = []
    package var tokens: [Token] = []
    /// The applications that may renew their certificates.
    package var clients: [Client] = []
    /// The names and addresses that the certificates of all members cover, such as a load balancer's.
    package var sharedHosts: [String] = []
    /// The keys that were once in `clients`, oldest first.
    package var withdrawn: [Client] = []
    /// Grows when the hosts are asked to replace their keys; it follows the clock, so a restore repeats no value.
    package var keyRound: UInt64 = 0
    package var listing = Listing.unused
    /// The names and keys of former hosts, oldest first.
    package var removed: [Host] = []
    /// The pins that present hosts have replaced, oldest first.
    package var replacedKeys: [String] = []

    package static let administrator = KeyPolicy.administrator

    package static var empty: Self { Self() }

    package var isEmpty: Bool { authorities.isEmpty }

    /// Whether a rotation has begun with the hosts' keys, but has no new CA yet.
    package var isPreparedForRotation: Bool {
        phase == .steady && keyRound > authorities.first?.keyRound ?? 0
    }

    /// The CA that signs the certificates of members and of their local administrators.
    package var memberIssuer: Authority? {
        phase == .switching ? authorities.last : authorities.first
    }

    package var clientIssuer: Authority? {
        phase == .trusting ? authorities.first : authorities.last
    }

    /// The name under which a migrated etcd's CA is listed among the clients.
    package static let guestName = "etcd-ca"

    package func isGuest(_ name: String) -> Bool {
        (clients + withdrawn).contains { $0.name == name && !$0.guestCA.isEmpty }
    }

    /// The other CAs that the client ports trust; a rotation ends one that was withdrawn.
    package var guests: [Client] {
        (clients + withdrawn).filter { client in
            !client.guestCA.isEmpty && !client.isLockedOut
                && authorities.contains { $0.pin == client.issuer }
        }
    }

    /// In PEM.
    package var guestCAs: String { guests.map(\.guestCA).joined() }

    package func host(withKey pin: String?) -> Host? { hosts.first { $0.has(key: pin) } }

    /// The copy that a host keeps; it has no tokens, so that none outlives a restore.
    package var withoutTokens: CARecord {
        var copy = self
        copy.tokens = []
        return copy
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &timeline)
        try fields.field(2, &generation)
        try fields.field(3, &seededGeneration)
        try fields.field(4, &authorities)
        try fields.field(5, &phase)
        try fields.field(6, &hosts)
        try fields.field(7, &tokens)
        try fields.field(8, &clients)
        try fields.field(9, &sharedHosts)
        try fields.field(10, &withdrawn)
        try fields.field(11, &keyRound)
        try fields.field(12, &listing)
        try fields.field(13, &removed)
        try fields.field(14, &replacedKeys)
    }
}
