// ServiceTable.swift: which function of which service answers the messages of a method.
// Belongs here: the way from bytes to that function. Never here: what it does (the services), who may call it
// (RequestRouter+Access.swift).

internal import Etcd
internal import Member

/// Answers the messages of one method.
///
/// It is made once for an event loop: a call costs nothing more than a jump to it.
struct MethodHandler {
    let receive: (any ServiceCall, [UInt8]) throws(CallFailure) -> Void

    /// For a method whose requests say nothing.
    init(_ handler: @escaping (any ServiceCall) throws(CallFailure) -> Void) {
        receive = { (call, _) throws(CallFailure) in try handler(call) }
    }

    init<Request: WireMessage>(
        _ handler: @escaping (any ServiceCall, Request) throws(CallFailure) -> Void
    ) {
        receive = { (call, message) throws(CallFailure) in try handler(call, Self.decode(message)) }
    }

    /// For a method whose requests go on to the leader in their own bytes, or count them.
    init<Request: WireMessage>(
        _ handler: @escaping (any ServiceCall, Request, [UInt8]) throws(CallFailure) -> Void
    ) {
        receive = { (call, message) throws(CallFailure) in
            try handler(call, Self.decode(message), message)
        }
    }

    /// For a method whose requests the replica carries out as they are.
    init<Request: WireMessage>(
        by replicaClient: ReplicaClient, _ body: @escaping (Request) -> ReplicaRequest.Body
    ) {
        receive = { (call, message) throws(CallFailure) in
            try replicaClient.submit(call, body(try Self.decode(message)), message)
        }
    }

    static func decode<Request: WireMessage>(_ message: [UInt8]) throws(CallFailure) -> Request {
        do throws(WireError) {
            return try Request(decoding: message)
        } catch {
            throw CallFailure(error.unaryStatus)
        }
    }
}

/// The handlers of all methods, each from the service that has it.
struct ServiceTable {
    private let handlers: [MethodHandler]

    /// - Parameter services: what each of them answers; together all methods, and none twice.
    init(_ services: [[Method: MethodHandler]]) {
        handlers = Method.allCases.map { method in
            let found = services.compactMap { $0[method] }
            precondition(found.count == 1, "\(found.count) services answer \(method)")
            return found[0]
        }
    }

    subscript(method: Method) -> MethodHandler { handlers[method.rawValue] }
}
