// CAMessages.swift: the messages of /martletpb.Cluster/CA, and those of a host that joins with a token.
// Belongs here: fields and their numbers. Never here: handling the messages (CAService.swift, Executor+CA.swift).

/// Reads or changes the `CARecord`.
///
/// Field 1 is unused, so an older leader decodes the request as a revocation of lease 0 and refuses it.
package struct CARequest: FieldMessage, Hashable {
    package struct Action: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let read = Action(rawValue: 0)
        package static let createToken = Action(rawValue: 1)
        package static let revokeToken = Action(rawValue: 2)
        package static let issue = Action(rawValue: 3)
        /// The only action that needs no administrator.
        package static let renew = Action(rawValue: 4)
        /// Ends the renewals of a key, and locks it out after `seconds`.
        package static let withdraw = Action(rawValue: 5)
        /// Begins a rotation unless one is under way.
        package static let rotate = Action(rawValue: 6)
        package static let confirmClients = Action(rawValue: 7)
        /// Fills an empty record: from the administrator at an adoption, otherwise from a member's copy.
        package static let seed = Action(rawValue: 8)
        /// Only members send this and the next action: a host has presented a token.
        package static let admit = Action(rawValue: 9)
        /// A host reports its files.
        package static let acknowledge = Action(rawValue: 10)
        /// Makes all hosts replace their own keys.
        package static let replaceKeys = Action(rawValue: 11)
        /// Like `withdraw`, but at once.
        package static let lockOut = Action(rawValue: 12)
        /// Confirms that the record lists all keys in use, and sets `revocations`.
        package static let confirmKeys = Action(rawValue: 13)
        /// Records that the disk of a former host was wiped or destroyed.
        package static let confirmWiped = Action(rawValue: 14)
    }

    package var action = Action.read
    /// A client's name or key, a token's ID, the pin of the CA to rotate, or a host that is replaced or wiped.
    package var name = ""
    /// The lifetime of a token, of a client's certificate, or of a withdrawn key.
    package var seconds: Int64 = 0
    package var token = CARecord.Token.empty
    /// A PKCS #10 request in DER, of which only the key and the signature count.
    package var signingRequest = Bytes()
    /// If it is not empty, `issue` also creates a user that may use only these keys.
    package var prefix = Bytes()
    package var record = CARecord.empty
    /// The CA's key at an adoption, which the receiving member stores in its file and never forwards.
    package var privateKey = ""
    /// Whether the sender of `rotate` has awaited `replaceKeys`; otherwise the rotation replaces the keys as it goes.
    package var hasNewKeys = false
    /// If it is not empty, the bcrypt hash that `issue` gives the user of `prefix`.
    package var passwordHash = ""
    /// The raw value of the `Rights` that `issue` gives; 0 for those of an application.
    package var grant: Int32 = 0
    /// Nil leaves the revocations of the guests' CAs as they are.
    package var revocations: CARecord.Revocations?

    // The receiving member sets the remaining fields.
    /// In seconds since 1970.
    package var now: Int64 = 0
    package var authority = CARecord.Authority.empty
    package var host = CARecord.Host.empty
    package var peerURL = ""
    /// A renewing client sets only `stored`.
    package var client = CARecord.Client.empty
    /// The certificate of `client`, which the client gets only if the request is accepted.
    package var certificate = ""
    /// If it is not empty, the request goes no further.
    package var refusal = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &action)
        try fields.field(3, &name)
        try fields.field(4, &seconds)
        try fields.field(5, &token)
        try fields.field(6, &signingRequest)
        try fields.field(7, &prefix)
        try fields.field(8, &record)
        try fields.field(9, &privateKey)
        try fields.field(10, &hasNewKeys)
        try fields.field(11, &passwordHash)
        try fields.field(12, &grant)
        try fields.field(13, &revocations)
        try fields.field(20, &now)
        try fields.field(21, &authority)
        try fields.field(22, &host)
        try fields.field(23, &peerURL)
        try fields.field(24, &client)
        try fields.field(25, &certificate)
        try fields.field(26, &refusal)
    }
}

package struct CAResponse: FieldMessage, Hashable {
    /// Why nothing was changed; if it is not empty, the other fields are.
    package var refusal = ""
    /// After `renew` it has only the CAs.
    package var record = CARecord.empty
    package var members: [WireMember] = []
    package var certificate = ""
    /// Whether the same request may succeed later, despite the refusal.
    package var isTransient = false
    /// Whether a joining host was refused because it has the keys of a removed one, and so needs new ones.
    package var needsNewKeys = false
    /// Whether authentication is on.
    package var hasUsers = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &refusal)
        try fields.field(2, &record)
        try fields.field(3, &members)
        try fields.field(4, &certificate)
        try fields.field(5, &isTransient)
        try fields.field(6, &needsNewKeys)
        try fields.field(7, &hasUsers)
    }
}

/// What a host without a certificate sends to a peer port.
package struct JoinRequest: FieldMessage, Hashable {
    package var secret = ""
    package var name = ""
    package var peerURL = ""
    /// Proves that the host has the key to which its use of the token is bound.
    package var signingRequest = Bytes()
    /// The name of a dead member; empty for none.
    package var replaces = ""
    /// The host's clock, in seconds since 1970.
    package var clock: Int64 = 0
    /// The address from which the host connects, if it also has the address in `peerURL`.
    package var source = ""
    /// The pin of its administrator's key; empty from 0.12.0.
    package var administrator = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &secret)
        try fields.field(2, &name)
        try fields.field(3, &peerURL)
        try fields.field(4, &signingRequest)
        try fields.field(5, &replaces)
        try fields.field(6, &clock)
        try fields.field(7, &source)
        try fields.field(8, &administrator)
    }
}

package struct JoinResponse: FieldMessage, Hashable {
    package var outcome = CAResponse.empty
    /// The keys of the CAs, in PEM.
    package var privateKeys = ""
    /// The settings that all members should share, each as FLAG=VALUE.
    package var settings: [String] = []
    /// The `SignedEndorsements` of the new host's key, as text.
    package var endorsements = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &outcome)
        try fields.field(2, &privateKeys)
        try fields.field(3, &settings)
        try fields.field(4, &endorsements)
    }
}
