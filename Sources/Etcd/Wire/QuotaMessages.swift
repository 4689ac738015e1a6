// QuotaMessages.swift: the messages of /martletpb.Storage/Quota, Martlet's own RPC for quotas by prefix.
// Belongs here: fields and their numbers. Never here: what a rule allows (QuotaRule+Limits.swift).

/// Limits on the keys under a prefix; a limit of 0 means none.
package struct QuotaRule: FieldMessage, Hashable {
    package var prefix = Bytes()
    /// Whether the limits apply to each child of the prefix separately, instead of to all its keys together.
    package var isPerChild = false
    package var bytesMax: Int64 = 0
    package var keysMax: Int64 = 0
    package var currentBytesMax: Int64 = 0
    /// Whether `bytesMax` applies only while the store is filling.
    package var isSoft = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &prefix)
        try fields.field(2, &isPerChild)
        try fields.field(3, &bytesMax)
        try fields.field(4, &keysMax)
        try fields.field(5, &currentBytesMax)
        try fields.field(6, &isSoft)
    }
}

/// The usage that one rule limits: that of its whole prefix, or of one child.
package struct QuotaAccount: FieldMessage, Hashable {
    package var prefix = Bytes()
    /// The size of all stored versions and deletions, as `QuotaRule.bytes(ofKey:value:)` counts them.
    package var bytes: Int64 = 0
    /// The number of keys that exist now.
    package var keys: Int64 = 0
    /// Where the headroom begins: the limit, or the minimum of `bytes` if it was above the limit from the start.
    package var baseline: Int64 = 0
    /// The part of `bytes` that belongs to the current versions of the keys that exist now.
    package var currentBytes: Int64 = 0
    /// Like `baseline`, for `currentBytes`.
    package var currentBaseline: Int64 = 0
    /// An upper bound on the part of `bytes` that is compacted but not yet removed; it is never stored.
    package var compactedBytes: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &prefix)
        try fields.field(2, &bytes)
        try fields.field(3, &keys)
        try fields.field(4, &baseline)
        try fields.field(5, &currentBytes)
        try fields.field(6, &currentBaseline)
        try fields.field(7, &compactedBytes)
    }
}

/// A rule with some of its accounts.
package struct QuotaUsage: FieldMessage, Hashable {
    package var rule = QuotaRule()
    /// Whether the existing keys are still being counted; the rule then lists no accounts.
    package var isCounting = false
    package var accounts: [QuotaAccount] = []
    /// Whether soft limits apply now.
    package var isStoreFilling = false
    /// False if the accounts come from 0.10.0, which does not count current bytes.
    package var hasCurrentBytes = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &rule)
        try fields.field(2, &isCounting)
        try fields.field(3, &accounts)
        try fields.field(4, &isStoreFilling)
        try fields.field(5, &hasCurrentBytes)
    }
}

/// Lists, sets or removes rules.
///
/// Field 1 is unused, so an older leader decodes the request as a revocation of lease 0 and refuses it.
package struct QuotaRequest: FieldMessage, Hashable {
    package struct Action: OpenEnum {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let list = Action(rawValue: 0)
        /// Adds the rule, or replaces the limits of the rule with the same scope.
        package static let set = Action(rawValue: 1)
        /// Removes the rule with the same scope, if there is one.
        package static let remove = Action(rawValue: 2)
        /// Like `set`, for an extended rule, which 0.10.0 must refuse instead of dropping some of its fields.
        package static let setExtended = Action(rawValue: 3)
    }

    package var action = Action.list
    package var rule = QuotaRule()
    /// How many accounts of each rule the response lists, the fullest first.
    package var accountsMax: Int64 = 0
    /// If there are any, the response lists the accounts of these keys instead.
    package var keys: [Bytes] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(2, &action)
        try fields.field(3, &rule)
        try fields.field(4, &accountsMax)
        try fields.field(5, &keys)
    }
}

/// The rules after a request.
package struct QuotaResponse: FieldMessage, Hashable {
    package var usage: [QuotaUsage] = []
    /// The leader's quota for the whole store; 0 if it has none.
    package var storeQuotaBytes: Int64 = 0
    /// Why the rule was not set; empty if it was.
    package var refusal = ""
    /// Whether the store has no key under the prefix of the rule that was set.
    package var matchesNothing = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &usage)
        try fields.field(2, &storeQuotaBytes)
        try fields.field(3, &refusal)
        try fields.field(4, &matchesNothing)
    }
}
