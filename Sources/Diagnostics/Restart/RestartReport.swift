// RestartReport.swift: the result of a member's restart check, which tests what its next start would meet.
// Belongs here: fields and their numbers. Never here: checking (RestartChecker.swift), judging (StopVerdict.swift).

package import Etcd

package struct RestartReport: FieldMessage {
    /// Identifies the run of the member in which the checks are numbered.
    package var run: UInt64 = 0
    /// The number of checks that had begun when the report was requested; any later check is newer than the request.
    package var begun: UInt64 = 0
    /// The number of the check that the other fields describe; 0 if none has finished.
    package var number: UInt64 = 0
    package var problems: [RestartProblem] = []
    package var connections: [ConnectionCheck] = []
    /// For each CA file, the key digests of its CAs, separated by commas.
    package var caFiles: [String] = []
    /// For each of the member's certificates, the key digest of its CA; empty if no CA file has that CA.
    package var issuers: [String] = []

    package static var empty: Self { Self() }

    var isClean: Bool { problems.isEmpty && connections.allSatisfy { $0.hiddenFailure == nil } }

    func connection(to member: UInt64) -> ConnectionCheck? {
        connections.first { $0.member == member }
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &run)
        try fields.field(2, &begun)
        try fields.field(3, &number)
        try fields.field(4, &problems)
        try fields.field(5, &connections)
        try fields.field(6, &caFiles)
        try fields.field(7, &issuers)
    }
}

/// A reason on a member's own host why it would not come back from a restart.
package struct RestartProblem: FieldMessage {
    /// Encoded by name, so that newer releases can add more.
    package enum Cause: String, CaseIterable {
        case configuration, certificate, storage
        /// The WAL is lost or not writable, so even the running member cannot be relied on.
        case wal
        /// Something has changed whose effect the check cannot predict.
        case unverified
    }

    package private(set) var cause = ""
    package private(set) var text = ""
    /// Whether a file that the member has open was deleted or replaced.
    private(set) var isFileLost = false

    private init() {}

    package init(_ cause: Cause, text: String, isFileLost: Bool = false) {
        self.isFileLost = isFileLost
        // A PEM text in place of a path must not reach the status page, which needs no login.
        let (shown, rest) = text.splitOnce(at: "-----BEGIN")
        self.cause = cause.rawValue
        self.text = shown.prefix(1000) + (rest == nil ? "" : "[redacted]")
    }

    package static var empty: Self { Self() }

    package var isCertain: Bool { cause != Cause.unverified.rawValue }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &cause)
        try fields.field(2, &text)
        try fields.field(3, &isFileLost)
    }
}
