// ClientGroup+Plain.swift: calls any unary gRPC method by its path, for services that the history does not model.
// Belongs here: the public API. Never here: the call itself (ClientGroup.swift).

@testable import Calls
@testable import Etcd

/// The result of a call that is not recorded in the history.
public enum PlainReply: Equatable, Sendable {
    /// The encoded response.
    case message([UInt8])
    /// The call failed with this gRPC status code and message.
    case failure(code: Int, text: String)
    /// The client timed out, so the outcome is unknown.
    case timeout
}

extension ClientGroup {
    /// Calls a unary method, such as one of the Lock service, without recording it in the history.
    ///
    /// The checkers report the call's writes as unexplained unless `World.checkScope` disables that check.
    ///
    /// - Parameters:
    ///   - machine: the index of the target machine.
    ///   - path: the method's path, such as `/v3lockpb.Lock/Lock`.
    ///   - message: the protobuf-encoded request.
    ///   - timeout: the deadline, in microseconds from now.
    ///   - end: called once.
    public func ask(
        _ machine: Int, path: String, message: [UInt8], timeout: UInt64,
        _ end: @escaping (PlainReply) -> Void
    ) {
        guard let method = Method.byPath[path] else {
            return world.schedule(after: 0) {
                end(.failure(code: Int(GRPCCode.unimplemented.rawValue), text: "no such method"))
            }
        }
        ask(machine, method, message, timeout: timeout) { reply in
            switch reply {
            case .message(let bytes): end(.message(bytes))
            case .status(let status):
                end(.failure(code: Int(status.code.rawValue), text: status.message))
            case .timeout: end(.timeout)
            }
        }
    }
}
