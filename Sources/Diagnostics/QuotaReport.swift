// QuotaReport.swift: the part of a member's report that describes the quota rules.
// Belongs here: fields and their numbers. Never here: judging them (Survey+Quotas.swift).

package import Etcd

/// The prefixes that quota rules limit.
package struct QuotaReport: FieldMessage {
    /// The usage of one prefix against one limit.
    package struct Limit: FieldMessage {
        package var prefix = ""
        package var rule = ""
        /// A raw value of `QuotaResource`.
        package var resource = ""
        package var used: Int64 = 0
        package var limit: Int64 = 0
        /// What a refused write would have added.
        package var requested: Int64 = 0

        package static var empty: Self { Self() }

        package var share: Double { Double(used) / Double(max(limit, 1)) }

        package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields)
            throws(Fields.Failure)
        {
            try fields.field(1, &prefix)
            try fields.field(2, &rule)
            try fields.field(3, &resource)
            try fields.field(4, &used)
            try fields.field(5, &limit)
            try fields.field(6, &requested)
        }
    }

    /// The log index at which the usage was read; only a member that is asked directly reads it again.
    package var index: UInt64 = 0
    package var ruleCount: Int64 = 0
    package var limits: [Limit] = []
    /// The limits by which this member refused writes in the last minute, with the usage at that time.
    package var refusals: [Limit] = []
    /// False for 0.10.0, which does not see the rules that are `QuotaRule.isExtended`.
    package var knowsExtendedRules = false
    package var hasExtendedRules = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &ruleCount)
        try fields.field(2, &limits)
        try fields.field(3, &refusals)
        try fields.field(4, &index)
        try fields.field(5, &knowsExtendedRules)
        try fields.field(6, &hasExtendedRules)
    }
}
