// LimitReport.swift: the part of a member's report that names the limit behind a shortage.
// Belongs here: its fields. Never here: the finding (Survey+Memory.swift).

package import Calls
internal import Etcd

/// An `ExceededLimit`, with the name of the `MemoryShortage` that it caused.
struct LimitReport: FieldMessage {
    var cause = ""
    var kind: UInt64 = 0
    var member: UInt64 = 0
    var memoryMebibytes: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &cause)
        try fields.field(2, &kind)
        try fields.field(3, &member)
        try fields.field(4, &memoryMebibytes)
    }
}

extension MemberReport {
    /// Adds a shortage of the last minute; `limit` is nil if the cause is this member's memory for clients.
    package mutating func add(_ shortage: MemoryShortage, at limit: ExceededLimit?) {
        memoryShortages.append(shortage.name)
        guard let limit else { return }
        exceededLimits.append(
            LimitReport(
                cause: shortage.name, kind: UInt64(limit.kind.rawValue), member: limit.member,
                memoryMebibytes: UInt64(limit.memoryMebibytes)))
    }

    func limit(behind cause: String) -> ExceededLimit? {
        exceededLimits.first { $0.cause == cause }.map {
            ExceededLimit(
                kindNumber: $0.kind, member: $0.member, memoryMebibytes: $0.memoryMebibytes)
        }
    }
}
