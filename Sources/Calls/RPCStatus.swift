// RPCStatus.swift: the gRPC status of a call.
// Belongs here: the code numbers and the pair of code and text. Never here: which error gets which
// code (ErrorMap.swift). Source: gRPC "Status codes and their use"; numbers are those on the wire.

/// The canonical gRPC status codes, with their numbers on the wire.
public enum GRPCCode: UInt8, CaseIterable, Sendable {
    case ok = 0
    case cancelled
    case unknown
    case invalidArgument
    case deadlineExceeded
    case notFound
    case alreadyExists
    case permissionDenied
    case resourceExhausted
    case failedPrecondition
    case aborted
    case outOfRange
    case unimplemented
    case `internal`
    case unavailable
    case dataLoss
    case unauthenticated
}

/// The final status of a call.
public struct RPCStatus: Error, Equatable, Sendable {
    /// The canonical code.
    public var code: GRPCCode
    /// The human-readable message; Transport percent-encodes it on the wire.
    public var message: String
    /// The limit that caused a refusal, for operators; clients never see it, and comparisons ignore it.
    package var limit: ExceededLimit?

    /// Makes a status from a code and a text.
    public init(_ code: GRPCCode, _ message: String = "") {
        self.code = code
        self.message = message
    }

    /// Compares the code and the message.
    public static func == (left: RPCStatus, right: RPCStatus) -> Bool {
        left.code == right.code && left.message == right.message
    }

    /// The status of a call that succeeded.
    public static let ok = RPCStatus(.ok)

    /// The status of a call whose deadline passed, with the same message as grpc-go.
    package static let deadlineExceeded = RPCStatus(.deadlineExceeded, "context deadline exceeded")
}
