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
