// QuotaRecord.swift: the quota rules and the progress of their counts, as the table `meta` stores them.
// Belongs here: these rows, and the bit that vouches for them. Never here: counting (QuotaLedger.swift).
// Source: Documentation/internals/Formats.md, "Quotas by prefix".

package import Bolt
package import Etcd
package import Storage

/// The rules; a snapshot in etcd's format carries them too.
package struct QuotaRules: FieldMessage {
    /// The key in the bucket "meta" of etcd's format, where etcd ignores it.
    static let boltKey = Array("martletQuotaRules".utf8)

    private var basic: [QuotaRule] = []
    /// These have a field and a row of their own, so that 0.10.0 neither misreads nor rewrites them.
    private var extended: [QuotaRule] = []

    /// All rules in order; one that 0.10.0 has set replaces an extended rule with the same scope.
    var all: [QuotaRule] {
        get {
            (basic + extended.filter { !basic.contains(where: $0.hasScope) })
                .sorted { $0.precedes($1) }
        }
        set {
            basic = newValue.filter { !$0.isExtended }
            extended = newValue.filter(\.isExtended)
        }
    }

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &basic)
        try fields.field(2, &extended)
    }

    package func write(on connection: Connection) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        for (name, rules) in [(MetaTable.Name.quotaRules, basic), (.extendedQuotaRules, extended)] {
            let row = Self.with { $0.all = rules }
            try rules.isEmpty ? meta.remove(name) : meta.set(name, to: row.encoded())
        }
    }
}

extension QuotaRule {
    /// Orders rules by prefix, with the rule for each child last.
    func precedes(_ other: QuotaRule) -> Bool {
        (prefix, isPerChild ? 1 : 0) < (other.prefix, other.isPerChild ? 1 : 0)
    }
}

extension QuotaRules {
    init(storedOn connection: Connection) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        basic = (try meta.message(.quotaRules) as Self).basic
        extended = (try meta.message(.extendedQuotaRules) as Self).extended
    }

    /// Reads the rules of a snapshot in etcd's format; one that etcd made has none.
    package init(_ bolt: BoltDatabase) throws(BoltError) {
        guard let cursor = try bolt.bucket("meta") else { return }
        while try cursor.next() {
            guard cursor.key.elementsEqual(Self.boltKey) else { continue }
            guard let stored = Self(valid: Array(cursor.value)),
                stored.all.allSatisfy({ $0.fault == nil })
            else {
                throw .corrupt(page: cursor.pageNumber, reason: "the quota rules are not valid")
            }
            self = stored
        }
    }
}

/// Which changes the table `quota_usage` has counted.
struct QuotaProgress: FieldMessage {
    struct Rule: FieldMessage {
        /// Identifies the rule's rows; a rule that must be counted again gets a new ID.
        var id: Int64 = 0
        /// The packed revisions before `end` that are not counted yet, as a half-open range.
        var gapStart: Int64 = 0
        var gapEnd: Int64 = 0

        static var empty: Self { Self() }

        mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
            try fields.field(1, &id)
            try fields.field(2, &gapStart)
            try fields.field(3, &gapEnd)
        }
    }

    /// In the order of `QuotaRules.all`.
    var rules: [Rule] = []
    /// The packed revision after the newest counted change.
    var end: Int64 = 0
    var lastID: Int64 = 0
    /// Whether rows with an ID that no rule has may be left.
    var hasObsoleteRows = false
    /// Whether current bytes are counted too; 0.10.0 drops this field whenever it stores its counts.
    var hasCurrentBytes = false

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &rules)
        try fields.field(2, &end)
        try fields.field(3, &lastID)
        try fields.field(4, &hasObsoleteRows)
        try fields.field(5, &hasCurrentBytes)
    }
}

extension MetaTable {
    /// Decodes a row; a missing one is the empty message.
    func message<Message: FieldMessage>(_ name: Name) throws(StorageError) -> Message {
        guard let message = Message(valid: try bytes(name) ?? []) else {
            throw .incompatible(file: "db", found: "a row \(name.rawValue) that cannot be decoded")
        }
        return message
    }
}

extension StateHeader {
    /// The bit of `spare` that would stand for the alarm type NONE, and that no release reads as an alarm.
    private static let quotaBit: Int64 = 1

    /// Whether the writer of this state kept the usage of the quota rules up to date.
    ///
    /// Older releases and offline commands derive each header from the tables, and so clear the bit.
    var hasQuotaCounts: Bool {
        get { spare & Self.quotaBit != 0 }
        set { spare = spare & ~Self.quotaBit | (newValue ? Self.quotaBit : 0) }
    }
}
