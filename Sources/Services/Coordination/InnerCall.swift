// InnerCall.swift: a call that the server makes of itself, in the name of a client's call.
// Belongs here: one answer, or the messages of one watch. Never here: what they are for.
// Source: etcd's Lock and Election are clients of its KV, Lease and Watch services (X1-X8), so that
// every check a client meets there holds here too.

internal import Calls
internal import Etcd
internal import Member

/// A call of one answer; confined to its event loop.
final class InnerCall: ServiceCall {
    let credentials: Credentials
    let load: ConnectionLoad?
    /// Where its client is, if no call of it tells.
    let remoteAddress: String?
    /// When the client gives up; nil for what is to be done however late.
    let expires: Tick?
    /// Whether anybody wants to know what became of it.
    let isAwaited: Bool
    var charge: MemoryCharge?
    var work = CallWork.none
    let bufferedBytes = 0
    private(set) var isOpen = true
    private var message: [UInt8] = []
    private var completion: ((Result<[UInt8], RPCStatus>) -> Void)?

    /// - Parameter load: of the connection of the client's call.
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

/// A watch stream with one watch; confined to its event loop.
final class InnerWatch: ServiceCall {
    /// The client's call, in whose name this one is made.
    let outer: any ServiceCall
    var work = CallWork.none
    private let environment: any LoopEnvironment
    private let memory: ClientMemory
    /// Nil once the watch is over.
    private var onMessage: ((Result<[UInt8], RPCStatus>) -> Void)?

    init(
        in outer: any ServiceCall, context: LoopContext,
        onMessage: @escaping (Result<[UInt8], RPCStatus>) -> Void
    ) {
        self.outer = outer
        (environment, memory) = (context.environment, context.memory.memory)
        self.onMessage = onMessage
    }

    var credentials: Credentials { outer.credentials }
    var isOpen: Bool { onMessage != nil }

    /// Whoever does not take what the watch leads to holds the watch back.
    var bufferedBytes: Int { outer.bufferedBytes }

    func send(_ message: consuming [UInt8]) {
        let bytes = message
        var pending = Optional((bytes, MemoryCharge(bytes.count, to: memory)))
        // The hub is in the middle of its work, and what follows may close this watch.
        environment.later { [weak self] in
            // An event loop frees its tasks only after all have run, and by then each message has been copied.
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

    /// Nothing is told any more.
    func close() { onMessage = nil }
}

extension RequestRouter {
    /// Makes a call in the name of another; `then` gets the answer, perhaps at once.
    ///
    /// - Parameters:
    ///   - credentials: nil for those of the other call.
    ///   - isAwaited: whether it is worth nothing without its answer.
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

    /// Watches in the name of a call, until `stop`; `then` gets each message in a turn of its own.
    func observe(
        _ request: WatchCreateRequest, for outer: any ServiceCall,
        _ then: @escaping (Result<ReceivedWatchResponse, RPCStatus>) -> Void
    ) -> InnerWatch {
        var request = request
        // A large revision then comes in messages of its own, and never in parts.
        request.fragment = true
        let watch = InnerWatch(in: outer, context: context) { result in
            then(result.flatMap { RequestRouter.decodeResponse($0) })
        }
        start(watch, .watch)
        receive(watch, .watch, WatchRequest.create(request).encoded())
        return watch
    }

    /// Ends a watch made by `observe`.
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
