// RelayMessages.swift: the replicated state of a standby that relays writes, and its members' reports.
// Belongs here: fields and their encoding. Never here: what they prove (Standby/Relay).

/// The part of a `StandbyRecord` that relaying needs; empty while relaying is off.
package struct RelayRecord: FieldMessage, Hashable {
    /// The age of the standby's copy of the source's users at which members stop relaying.
    package static let usersAgeSecondsMax: Int64 = 60

    package var isOn = false
    /// The number of the last task for which members had to hold new writes.
    package var hold: UInt64 = 0
    package var directWrites = DirectWrites.empty
    /// The memory limit of the smallest member, which bounds a deletion; 0 if an older release leads.
    package var memoryBytes: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &isOn)
        try fields.field(2, &hold)
        try fields.field(3, &directWrites)
        try fields.field(4, &memoryBytes)
    }
}

/// A lease without keys on the source, which distinguishes it from clusters that were restored from the same snapshot.
///
/// Such clusters can agree in their IDs, terms and keys. Once the source has a later put, that serves instead.
package struct SourceWitness: FieldMessage, Hashable {
    package var lease: Int64 = 0
    /// The revision after which a put replaces the lease; 0 once that has happened.
    package var revision: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &lease)
        try fields.field(2, &revision)
    }
}

/// What is known of the writes that reached the source without passing through the standby.
package struct DirectWrites: FieldMessage, Hashable {
    /// The Unix time since which no revision has escaped attribution.
    package var observedSecond: Int64 = 0
    /// The last direct write: its revision, the Unix time at which it was noticed, and its first keys as text.
    package var revision: Int64 = 0
    package var second: Int64 = 0
    package var keys: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &observedSecond)
        try fields.field(2, &revision)
        try fields.field(3, &second)
        try fields.field(4, &keys)
    }
}

/// What one member has relayed since its last report; a lost report shows as a gap before `after`.
package struct RelayReport: FieldMessage, Hashable {
    package var member: UInt64 = 0
    /// Of the revisions after `after` and up to `through`, this member's requests have caused exactly `revisions`.
    package var after: Int64 = 0
    package var through: Int64 = 0
    package var revisions = IntegerList.empty
    /// The leases that it has granted or renewed.
    package var leases = IntegerList.empty
    /// The time since it last gave up on a write whose outcome is unknown, or since its process started.
    package var certainMilliseconds: UInt64 = 0
    /// The task for which it holds new writes, if all earlier ones have ended and are reported; otherwise 0.
    package var hold: UInt64 = 0
    /// Whether its connection to the source has responded in time for a while, and the witness of that source.
    package var reachesSource = false
    package var witness: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &member)
        try fields.field(2, &after)
        try fields.field(3, &through)
        try fields.field(4, &revisions)
        try fields.field(5, &leases)
        try fields.field(6, &certainMilliseconds)
        try fields.field(7, &hold)
        try fields.field(8, &reachesSource)
        try fields.field(9, &witness)
    }
}

/// A message whose only field is a repeated integer.
package struct IntegerList: WireMessage, Hashable {
    package var values: [Int64] = []

    package static var empty: Self { Self() }

    package func encode(into writer: inout ProtoWriter) {
        for value in values { writer.int64(1, value, keepsDefault: true) }
    }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            try field.number == 1 ? values.append(reader.int64(field)) : reader.skip(field)
        }
    }
}

/// Whether one member can relay, for `martlet forward` and `martlet status`.
package struct RelayState: FieldMessage {
    /// Which certificates from the source's CAs a member's flags admit.
    package struct SourceTrust: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        /// It trusts none of these CAs.
        package static let none = SourceTrust(rawValue: 0)
        /// It trusts one, and does not say.
        package static let unstated = SourceTrust(rawValue: 1)
        package static let all = SourceTrust(rawValue: 2)
        /// Those that pass a revocation list or a list of host names.
        package static let filtered = SourceTrust(rawValue: 3)
    }

    /// Why its settings do not allow relaying; empty if they do.
    package var misconfiguration = ""
    /// Why it cannot relay now, although relaying is on; empty if it can.
    package var failure = ""
    /// Whether it would relay a write now.
    package var isReady = false
    /// Whether its client ports verify certificates.
    package var verifiesCertificates = false
    package var sourceTrust = SourceTrust.none
    /// The source's alarms, and the size of the database of the member that it uses.
    package var sourceAlarms: [String] = []
    package var sourceBytes: Int64 = 0
    /// Nil if its release cannot roll back.
    package var target: RollbackTarget?

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &misconfiguration)
        try fields.field(2, &failure)
        try fields.field(3, &verifiesCertificates)
        try fields.field(4, &isReady)
        try fields.field(5, &sourceAlarms)
        try fields.field(6, &sourceBytes)
        try fields.field(7, &target)
        try fields.field(8, &sourceTrust)
    }
}

extension StandbyRecord {
    /// Whether members send their clients' writes to the source.
    package var relays: Bool { phase == .following && relay.isOn }

    /// Whether a promotion or a rollback may still commit, so that new writes must wait.
    ///
    /// - Parameter term: the Raft term of this state, or of an older one; a later leader never finishes the task.
    package func holdsWrites(inTerm term: UInt64) -> Bool {
        (relays || rollback.isActive) && relay.hold == task.number && !task.isFinished
            && term <= task.term
    }
}

extension AlarmType {
    package var name: String {
        self == .noSpace ? "NOSPACE" : self == .corrupt ? "CORRUPT" : "UNKNOWN"
    }
}
