// CAReport.swift: what a member reports about a managed CA, and about its clients' certificates.
// Belongs here: fields and their numbers. Never here: judging them (Survey+CA.swift, Survey+Certificates.swift).

package import Etcd

package struct CAReport: FieldMessage {
    /// Why the member cannot renew its certificates or follow a rotation; empty if it can.
    package var failure = ""
    /// Of the record that the other fields are from.
    package var generation: UInt64 = 0
    package var phase = CARecord.Phase.steady
    /// The hosts that have had the newest CA's key, and are no members.
    package var exposedTo: [String] = []
    /// The members that a rotation waits for.
    package var awaited: [String] = []
    /// False for a release that neither replaces its own key nor locks others out.
    package var managesKeys = false
    /// Whether any key is locked out.
    package var refusesKeys = false
    /// See `CARecord.isPreparedForRotation`.
    package var isPrepared = false
    /// Chosen at random at each start, which tells a member from its clone.
    package var instance: UInt64 = 0
    /// A release before `ClusterVersion.listsKeys` reports none of the following.
    package var listing = CARecord.Listing.unused
    /// How many keys that the record does not list are connected, or recently were.
    package var unknownKeyCount: Int64 = 0
    /// The first digits of the keys that are withdrawn and still work, without a deadline.
    package var unboundedKeys: [String] = []
    /// Whether etcd's CA is trusted, although nobody has said which of its certificates are revoked.
    package var lacksRevocations = false
    /// Those of `exposedTo` whose keys are still admitted, so that they can return after a recovery.
    package var absentHosts: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &failure)
        try fields.field(2, &generation)
        try fields.field(3, &phase)
        try fields.field(4, &exposedTo)
        try fields.field(5, &awaited)
        try fields.field(6, &managesKeys)
        try fields.field(7, &refusesKeys)
        try fields.field(8, &isPrepared)
        try fields.field(9, &instance)
        try fields.field(10, &listing)
        try fields.field(11, &unknownKeyCount)
        try fields.field(12, &unboundedKeys)
        try fields.field(13, &lacksRevocations)
        try fields.field(14, &absentHosts)
    }
}

/// A client's certificate that a trusted CA has signed, and that has expired or is near its end.
package struct ExpiringClient: FieldMessage {
    package var name = ""
    /// In seconds since 1970.
    package var notAfter: Int64 = 0
    package var isRefused = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &notAfter)
        try fields.field(3, &isRefused)
    }
}

/// A client with an open connection whose CA the member no longer trusts.
package struct OrphanedClient: FieldMessage {
    package var name = ""
    package var host = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &host)
    }
}

/// A key that is connected to a member from some host, or recently was.
package struct SeenClient: FieldMessage, Hashable {
    package var name = ""
    package var host = ""
    /// Empty without a managed CA.
    package var pin = ""
    /// The `keyDigest` and the common name of its CA.
    package var issuer = ""
    package var issuerName = ""
    package var isConnected = false
    /// Whether the managed CA has signed it, but its record does not list it.
    package var isUnknown = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &host)
        try fields.field(3, &pin)
        try fields.field(4, &issuer)
        try fields.field(5, &issuerName)
        try fields.field(6, &isConnected)
        try fields.field(7, &isUnknown)
    }
}

package struct SeenClients: FieldMessage {
    package var clients: [SeenClient] = []
    /// Whether there are more than `countMax`.
    package var isPartial = false

    package static let countMax = 2000

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &clients)
        try fields.field(2, &isPartial)
    }
}
