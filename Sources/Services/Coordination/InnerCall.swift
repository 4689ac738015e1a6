// InnerCall.swift: calls that the server makes to its own services on behalf of a client.
// Belongs here: collecting one response, or the messages of one watch. Never here: what the calls are used for.
// Source: Rules.md X1-X8. etcd's Lock and Election call its KV, Lease and Watch services, so the same checks apply.

internal import Calls
internal import Etcd
internal import Member

/// An internal unary call; confined to its event loop.
final class InnerCall: ServiceCall {
    let credentials: Credentials
    let load: ConnectionLoad?
    /// The address of the client on whose behalf the call is made.
    let remoteAddress: String?
    /// The client's deadline; nil if the call has none.
    let expires: Tick?
    /// False for a cleanup call, whose result no client waits for.
    let isAwaited: Bool
    var charge: MemoryCharge?
    var work = CallWork.none
    let bufferedBytes = 0
    private(set) var isOpen = true
    private var message: [UInt8] = []
    private var completion: ((Result<[UInt8], RPCStatus>) -> Void)?

    /// - Parameter load: the counter of pending requests on the client's connection.
    init(
        with credentials: Credentials, load: ConnectionLoad?, remoteAddress: String? = nil,
        expires: Tick?, isAwaited: Bool,
        completion: @escaping (Result<[UInt8], RPCStatus>) -> Void
    ) {
        self.credentials = credentials
        self.load = load
        self.remoteAddress = remoteAddress
        self.expires = expires
        self.isAwaited = isAwaited
        self.completion = completion
    }

    func send(_ message: consuming [UInt8]) { self.message = message }
    func beginMessage(length: Int) { message.reserveCapacity(length) }
    func sendPart(_ bytes: consuming [UInt8]) { message += bytes }
    func pauseReceiving() {}
    func resumeReceiving() {}

    func finish(_ status: RPCStatus) {
        guard isOpen else { return }
        isOpen = false
        work = .none
        let completion = completion
        self.completion = nil
        // Queues and timers may refer to the call for a while, and must not keep its response in memory.
        let message = exchange(&self.message, with: [])
        completion?(status.code == .ok ? .success(message) : .failure(status))
    }
}

/// An internal watch stream with a single watch; confined to its event loop.
final class InnerWatch: ServiceCall {
    /// The client's call, on whose behalf the watch is made.
    let outer: any ServiceCall
    var work = CallWork.none
    private let environment: any LoopEnvironment
    private let memory: ClientMemory
    /// Nil once the watch is closed.
    private var onMessage: ((Result<[UInt8], RPCStatus>) -> Void)?

    init(
        in outer: any ServiceCall, context: ServiceContext,
        onMessage: @escaping (Result<[UInt8], RPCStatus>) -> Void
    ) {
        self.outer = outer
        environment = context.environment
        memory = context.memory.shared
        self.onMessage = onMessage
    }

    var credentials: Credentials { outer.credentials }
    var isOpen: Bool { onMessage != nil }

    /// The outer call's unsent bytes, so that a slow client applies back-pressure to this watch.
    var bufferedBytes: Int { outer.bufferedBytes }

    func send(_ message: consuming [UInt8]) {
        let bytes = message
        var pending = Optional((bytes, MemoryCharge(bytes.count, to: memory)))
        // Deferred, because `WatchHub` is in the middle of a delivery and the callback may close this watch.
        environment.later { [weak self] in
            // Move the bytes out of the closure, which the event loop keeps until all its queued tasks have run.
            guard let (bytes, charge) = pending.take() else { return }
            withExtendedLifetime(charge) { self?.onMessage?(.success(bytes)) }
        }
    }

    func beginMessage(length: Int) { preconditionFailure("a watch does not send in parts") }
    func sendPart(_ bytes: consuming [UInt8]) {
        preconditionFailure("a watch does not send in parts")
    }
    func pauseReceiving() {}
    func resumeReceiving() {}

    func finish(_ status: RPCStatus) {
        environment.later { [weak self] in
            let onMessage = self?.onMessage
            self?.close()
            onMessage?(.failure(status))
        }
    }

    func close() { onMessage = nil }
}

extension RequestRouter {
    /// Makes an internal call on behalf of `outer`; `then` gets the result, possibly before this returns.
    ///
    /// - Parameters:
    ///   - credentials: nil to use those of `outer`.
    ///   - isAwaited: false for cleanup, which has to run even after the deadline of `outer`.
    func callInternally<Outcome: WireDecodable>(
        _ method: Method, _ request: some WireMessage, for outer: any ServiceCall,
        with credentials: Credentials? = nil, isAwaited: Bool = true,
        _ then: @escaping (Result<Outcome, RPCStatus>) -> Void
    ) {
        let call = InnerCall(
            with: credentials ?? outer.credentials, load: outer.load, remoteAddress: outer.address,
            expires: isAwaited ? outer.expires : nil, isAwaited: isAwaited
        ) { result in
            then(result.flatMap { RequestRouter.decodeResponse($0) })
        }
        receive(call, method, request.encoded())
    }

    /// Watches on behalf of `outer` until `stop` is called; `then` gets each message in a later turn.
    func observe(
        _ request: WatchCreateRequest, for outer: any ServiceCall,
        _ then: @escaping (Result<ReceivedWatchResponse, RPCStatus>) -> Void
    ) -> InnerWatch {
        var request = request
        // `InnerWatch` does not support `sendPart`, so have a large revision sent as several whole messages.
        request.fragment = true
        let watch = InnerWatch(in: outer, context: context) { result in
            then(result.flatMap { RequestRouter.decodeResponse($0) })
        }
        start(watch, .watch)
        receive(watch, .watch, WatchRequest.create(request).encoded())
        return watch
    }

    /// Cancels a watch created by `observe`.
    func stop(_ watch: InnerWatch) {
        watch.close()
        cancel(watch.work)
        watch.work = .none
    }

    static func decodeResponse<Outcome: WireDecodable>(
        _ bytes: [UInt8]
    ) -> Result<Outcome, RPCStatus> {
        do throws(WireError) {
            return .success(try Outcome(decoding: bytes))
        } catch {
            return .failure(
                RPCStatus(.internal, "an internal response cannot be decoded: \(error)"))
        }
    }
}
