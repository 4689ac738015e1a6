// V2Exchange.swift: one API v2 request and its response.
// Belongs here: status, headers and completion. Never here: request fields (V2KeysRequest.swift), the key tree.
// Source: the responses of etcd 3.5.

internal import Calls
internal import Etcd
internal import Formatting
internal import Machine
internal import Member
internal import Raft
internal import Services
internal import Transport
internal import V2Store

/// A request in progress, with its response stream; confined to its event loop.
final class V2Exchange {
    let request: HTTPRequest
    private let stream: HTTPStream
    private let router: RequestRouter
    private let statistics: V2Statistics
    /// Added to every response on this port.
    private let headers: [(String, String)]
    /// Notified when the request completes; nil if the request must not be logged.
    private let observer: CallObserver?
    private let began = Int64(MonotonicClock.nanoseconds)
    /// Nil until the client is authenticated.
    var client: V2Client?
    /// The parsed request, if its path is under /v2/keys.
    var keys: V2KeysRequest?
    /// The pending service call, which is canceled if the client disconnects.
    var call: (any ServiceCall)?
    private var watch: V2Watch?
    private var charge: MemoryCharge?
    private var isHalfClosed = false
    /// The size of the response body, and the error text, for the audit log.
    private var sentBytes = 0
    private var error = ""
    private var isFinished = false

    /// A watch is closed once its client leaves this many bytes unread.
    private static let bufferedBytesMax = 1 << 20
    /// The status that is recorded when the client disconnects; it is never sent.
    static let clientClosedStatus = 499

    init(
        request: HTTPRequest, stream: HTTPStream, router: RequestRouter,
        statistics: V2Statistics,
        headers: [(String, String)], observer: CallObserver? = nil
    ) {
        self.request = request
        self.stream = stream
        self.router = router
        self.statistics = statistics
        self.headers = headers
        self.observer = observer
        stream.context = self
        charge = router.context.charge(request: requestBytes)
    }

    /// The estimated memory use of the request, including the decoded copies of its path.
    private var requestBytes: Int {
        request.body.count + 4 * request.path.utf8.count + request.queryText.utf8.count
            + request.headers.reduce(0) { $0 + 32 + $1.0.utf8.count + $1.1.utf8.count }
    }

    /// Authenticates the client, and calls `next` on success or `refuse` on failure.
    ///
    /// - Parameter isPublic: whether v2 auth allows this request for every client.
    func admit(
        by logins: V2Logins, isPublic: Bool, refuse: @escaping (V2Refusal) -> Void,
        _ next: @escaping (V2Client) -> Void
    ) {
        let login = logins.admit(
            authorization: request.header("authorization"), from: request.peer, isPublic: isPublic
        ) { [self] result in
            switch result {
            case .success(let client):
                self.client = client
                next(client)
            case .failure(let refusal):
                if case .password(let name) = refusal {
                    observer?.loginFailed(name: name, from: request.peer.address)
                }
                refuse(refusal)
            }
        }
        if let login { call = login }
    }

    // MARK: responses

    var isOpen: Bool { stream.isOpen }

    /// Sends a complete response.
    func respond(
        _ status: Int, _ body: [UInt8], _ extraHeaders: [(String, String)] = [],
        type: String = "application/json"
    ) {
        var all = extraHeaders
        all.reserveCapacity(extraHeaders.count + headers.count + 1)
        all.append(("content-type", type))
        all += headers
        stream.respond(HTTPResponse(status: status, headers: all, body: body))
        stream.context = nil
        sentBytes = body.count
        recordCompletion(status)
    }

    private var record: AuditRecord {
        AuditRecord(request: request, keys: keys, user: client.flatMap(router.userName))
    }

    /// Records the completed request in the metrics and, if enabled, the audit log.
    private func recordCompletion(_ status: Int) {
        // `respond` may still be called after a disconnect has been recorded.
        guard !isFinished else { return }
        isFinished = true
        let nanoseconds = max(0, Int64(MonotonicClock.nanoseconds) - began)
        if let keys, client != nil {
            statistics.requests.count(
                request.method, keys, status: status, nanoseconds: UInt64(nanoseconds))
        }
        if request.path.hasPrefix("/v2/auth/"), ["PUT", "DELETE"].contains(request.method),
            (200..<300).contains(status)
        {
            let record = record
            observer?.noteAccess(
                "sent \(request.method) \(request.path)", by: record.user ?? record.certificate,
                at: record.remote)
        }
        observer?.note {
            var record = record
            record.responseBytes = sentBytes
            record.microseconds = nanoseconds / 1000
            record.code = GRPCCode(status: status)
            record.error = error
            return record
        }
    }

    func respond(_ status: Int, json: String, _ extraHeaders: [(String, String)] = []) {
        respond(status, Array("\(json)\n".utf8), extraHeaders)
    }

    func respond(_ status: Int, text: String, _ extraHeaders: [(String, String)] = []) {
        respond(
            status, Array("\(text)\n".utf8), [("x-content-type-options", "nosniff")] + extraHeaders,
            type: "text/plain; charset=utf-8")
    }

    /// Responds with an error in the format of all endpoints except /v2/keys.
    func respond(_ status: Int, message: String) {
        error = message
        let text = "{\"message\":\(JSONText.quoted(message))}"
        respond(status, Array(text.utf8), [clusterHeader])
    }

    /// Returns whether the request's method is among `methods`; if not, responds with 405.
    func isAllowed(_ methods: String...) -> Bool {
        guard !methods.contains(request.method) else { return true }
        respond(
            405, text: "Method Not Allowed", [("allow", methods.joined(separator: ","))])
        return false
    }

    var clusterHeader: (String, String) {
        ("x-etcd-cluster-id", router.context.clusterIDText)
    }

    private func headers(at index: Int64) -> [(String, String)] {
        [
            clusterHeader, ("x-etcd-index", String(index)),
            ("x-raft-index", String(router.context.status.raft.committed.rawValue)),
            ("x-raft-term", String(router.context.status.raft.term.rawValue)),
        ]
    }

    /// Refuses a request under /v2/keys.
    func refuse(_ error: V2Error) {
        self.error = error.description
        let index = ("x-etcd-index", String(error.index))
        respond(error.status, error.body, [clusterHeader, index])
    }

    /// Responds with API v2's internal error for a failure outside the key tree, such as a timeout.
    func refuse(_ status: RPCStatus) {
        refuse(V2Error(.raftInternal, cause: status.message))
    }

    // MARK: /v2/keys

    func run(_ request: V2KeysRequest, by client: V2Client) {
        keys = request
        self.client = client
        switch request {
        case .read(let path, let need, let isRecursive, let isLinearizable):
            call = router.readV2(
                path, need, isRecursive: isRecursive, isLinearizable: isLinearizable, by: client
            ) { self.respond($0, to: nil) }
        case .change(let command):
            call = router.changeV2(command, by: client) { self.respond($0, to: command.operation) }
        case .watch(let interest, let need, let index, let isStream):
            watch(interest, need, by: client, from: index, isStream: isStream)
        }
    }

    /// - Parameter operation: nil for a read.
    func respond(_ result: Result<V2Response, RPCStatus>, to operation: V2Command.Operation?) {
        guard stream.isOpen else { return }
        switch result {
        case .failure(let status): refuse(status)
        case .success(let response):
            statistics.count(operation, succeeded: response.error == nil)
            if let error = response.error { return refuse(error) }
            respond(
                response.isCreated ? 201 : 200, response.body.array, headers(at: response.index))
        }
    }

    // MARK: watches

    private func watch(
        _ interest: V2WatchFilter, _ need: V2AccessRequirement, by client: V2Client,
        from index: Int64,
        isStream: Bool
    ) {
        do throws(CallFailure) {
            charge = try router.context.charge(
                longLived: requestBytes, client: request.peer.address)
            let refusal = try router.v2.begin(
                interest, need, by: client, from: index, isStream: isStream,
                begin: { [self] index, watch in
                    self.watch = watch
                    statistics.watches.add(1)
                    statistics.watchRequests.increment()
                    observer?.note {
                        var record = record
                        record.event = "watch"
                        return record
                    }
                    let type = ("content-type", "application/json")
                    stream.begin(status: 200, headers: [type] + headers(at: index) + headers)
                },
                send: { [self] event in
                    sentBytes += event.count
                    stream.write(event)
                    return stream.bufferedBytes < Self.bufferedBytesMax
                }, end: { [self] in end() })
            if let refusal { refuse(refusal) }
            if isHalfClosed { halfClosed() }
        } catch {
            refuse(error.status)
        }
    }

    private func end(_ status: Int = 200) {
        removeWatch()
        stream.end()
        stream.context = nil
        recordCompletion(status)
    }

    private func removeWatch() {
        guard let watch = watch.take() else { return }
        statistics.watches.add(-1)
        router.v2.remove(watch)
    }

    /// Terminates the watch, if any, because the listener is about to close.
    func stop() {
        if watch != nil { end() }
    }

    /// Handles a half-close; the client may be gone, so a watch is closed, but other requests get their response.
    func halfClosed() {
        isHalfClosed = true
        if watch != nil { end(Self.clientClosedStatus) }
    }

    func clientDisconnected() {
        stream.context = nil
        removeWatch()
        // Record this first, because finishing the call responds with another status.
        recordCompletion(Self.clientClosedStatus)
        guard let call = call.take() else { return }
        router.cancel(call.work)
        call.finish(EtcdError.canceled.status)
    }
}
