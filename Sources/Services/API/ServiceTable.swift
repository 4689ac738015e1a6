// ServiceTable.swift: maps each method to its handler.
// Belongs here: decoding a request and calling its handler. Never here: the handlers (the services), access checks
// (RequestRouter+Access.swift).

internal import Calls
internal import Etcd
internal import Member

/// Handles the messages of one method; created once per event loop, so dispatch costs one indirect call.
struct MethodHandler {
    let receive: (any ServiceCall, Method, [UInt8]) throws(CallFailure) -> Void

    /// For a method whose request has no fields that matter.
    init(_ handler: @escaping (any ServiceCall) throws(CallFailure) -> Void) {
        receive = { (call, _, _) throws(CallFailure) in try handler(call) }
    }

    init<Request: WireMessage>(
        _ handler: @escaping (any ServiceCall, Request) throws(CallFailure) -> Void
    ) {
        receive = { (call, method, message) throws(CallFailure) in
            try handler(call, Self.decode(message, for: method))
        }
    }

    /// For a handler that also needs the encoded request, to forward it or to check its size.
    init<Request: WireMessage>(
        _ handler: @escaping (any ServiceCall, Request, [UInt8]) throws(CallFailure) -> Void
    ) {
        receive = { (call, method, message) throws(CallFailure) in
            try handler(call, Self.decode(message, for: method), message)
        }
    }

    /// For a method whose requests are submitted to the replica unchanged.
    init<Request: WireMessage>(
        by replicaClient: ReplicaClient, _ body: @escaping (Request) -> ReplicaRequest.Body
    ) {
        receive = { (call, method, message) throws(CallFailure) in
            try replicaClient.submit(call, body(try Self.decode(message, for: method)), message)
        }
    }

    static func decode<Request: WireMessage>(_ message: [UInt8], for method: Method)
        throws(CallFailure) -> Request
    {
        do throws(WireError) {
            return try Request(decoding: message)
        } catch {
            throw CallFailure(method.kind == .unary ? error.unaryStatus : error.streamStatus)
        }
    }
}

struct ServiceTable {
    private let handlers: [MethodHandler]

    /// - Parameter services: the handlers of each service; every method must appear exactly once.
    init(_ services: [[Method: MethodHandler]]) {
        handlers = Method.allCases.map { method in
            let found = services.compactMap { $0[method] }
            precondition(found.count == 1, "\(found.count) services handle \(method)")
            return found[0]
        }
    }

    subscript(method: Method) -> MethodHandler { handlers[method.rawValue] }
}
