// ClientGroup+Plain.swift: calls of any method by its path, for clients of services that no history knows.
// Belongs here: the public form. Never here: the call itself (ClientGroup.swift).

@testable import Calls
@testable import Etcd

/// How a plain call ended.
public enum PlainReply: Equatable, Sendable {
    /// The bytes of the answer's message.
    case message([UInt8])
    /// The status of a call that failed, by gRPC's number for it.
    case failure(code: Int, text: String)
    /// The client gave up: it will never know.
    case timeout
}

extension ClientGroup {
    /// Calls a unary method past the history, for instance one of the Lock service.
    ///
    /// What it changes is held against the store unless `World.judges` says otherwise.
    ///
    /// - Parameters:
    ///   - machine: whom it asks, from 0 on.
    ///   - path: of the method, as `/v3lockpb.Lock/Lock`.
    ///   - message: the request in protobuf's format.
    ///   - timeout: after so many microseconds the client gives up.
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
