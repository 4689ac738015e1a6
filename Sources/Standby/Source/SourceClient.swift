// SourceClient.swift: the calls that a standby makes to one member of its source.
// Belongs here: requests, deadlines and logins. Never here: downloads (SourceClient+Snapshot.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Settings

/// One connection with its login.
///
/// A call blocks its caller, but the store's urgent work goes on meanwhile, and may make calls of its own.
final class SourceClient {
    /// Only for a call that stalls while heartbeats succeed.
    static let callMilliseconds: UInt64 = 15_000
    /// The source sends half of a window at once, so that of a download is small.
    private static let windowBytes: (calls: Int32, watch: Int32) = (1 << 20, 8 << 20)
    static let callsPerPipeline = 100
    private static let heartbeatNumber: UInt64 = 0

    let endpoint: EndpointURL
    unowned let store: StandbyStore
    var heartbeat: Heartbeat
    private let connection: any SourceConnection
    private var token = ""
    /// The client that sends the heartbeats in place of this one.
    private var parent: SourceClient?
    private var hasResponded = false
    private var failure: StandbyFailure?
    private var lastNumber = heartbeatNumber
    /// What has arrived for each open call; never iterated.
    private var outcomes: [UInt64: ArraySlice<RequestOutcome>] = [:]

    init(_ endpoint: EndpointURL, for store: StandbyStore) throws(StandbyFailure) {
        self.endpoint = endpoint
        self.store = store
        heartbeat = Heartbeat(store)
        connection = store.host.connect(to: endpoint, windowBytes: Self.windowBytes.calls)
        try logIn()
    }

    /// Another connection with the same login, and without heartbeats.
    init(beside other: SourceClient) {
        endpoint = other.endpoint
        store = other.store
        token = other.token
        heartbeat = Heartbeat(other.store)
        connection = store.host.connect(to: endpoint, windowBytes: Self.windowBytes.calls)
        parent = other.parent ?? other
    }

    /// Whether the source has required a login.
    var hasToken: Bool { !token.isEmpty }

    private func logIn() throws(StandbyFailure) {
        guard let request = store.options.settings.loginRequest else { return }
        do throws(StandbyFailure) {
            token =
                (try attempt(.authenticate, [request])[0].decoded() as ReceivedAuthenticateResponse)
                .token
            store.cost.logins += 1
        } catch .refused(let status) {
            guard !status.isAny(of: .authNotEnabled) else { return token = "" }
            if status.isAny(of: .authenticationFailed) { store.cost.logins += 1 }
            throw .refused(status)
        }
    }

    /// Makes a unary call, and logs in again if the token has expired or the source's users have changed.
    func call<Response: WireDecodable>(
        _ method: Method, _ request: [UInt8] = [], milliseconds: UInt64 = callMilliseconds
    ) throws(StandbyFailure) -> Response {
        do throws(StandbyFailure) {
            return try attempt(method, [request], milliseconds)[0].decoded()
        } catch .refused(let status) where status.asksForLogin {
            try logIn()
            return try attempt(method, [request], milliseconds)[0].decoded()
        }
    }

    /// Makes unary calls concurrently, and returns their responses in order.
    func pipeline<Response: WireDecodable>(_ method: Method, _ requests: [[UInt8]])
        throws(StandbyFailure)
        -> [Response]
    {
        var responses: [Response] = []
        for start in stride(from: 0, to: requests.count, by: Self.callsPerPipeline) {
            let step = Array(requests[start...].prefix(Self.callsPerPipeline))
            for (request, outcome) in zip(step, try attempt(method, step)) {
                if case .failure(let status) = outcome, status.asksForLogin {
                    responses.append(try call(method, request))
                } else {
                    responses.append(try outcome.decoded())
                }
            }
        }
        return responses
    }

    /// Sends each request once, and waits for all outcomes.
    func attempt(_ method: Method, _ requests: [[UInt8]], _ milliseconds: UInt64 = callMilliseconds)
        throws(StandbyFailure) -> [RequestOutcome]
    {
        let numbers = requests.map { begin(method, $0) }
        defer { for number in numbers { outcomes[number] = nil } }
        return try numbers.map { (number) throws(StandbyFailure) in
            try next(of: number, within: milliseconds)
        }
    }

    /// Returns the number of the new call.
    func begin(_ method: Method, _ request: [UInt8]) -> UInt64 {
        lastNumber += 1
        outcomes[lastNumber] = []
        connection.send(lastNumber, method, request, token: method == .authenticate ? "" : token)
        return lastNumber
    }

    func hasOutcome(of number: UInt64) -> Bool { outcomes[number]?.isEmpty == false }

    /// Waits for the outcome of a unary call.
    func finish(_ number: UInt64) throws(StandbyFailure) -> RequestOutcome {
        defer { outcomes[number] = nil }
        return try next(of: number, within: Self.callMilliseconds)
    }

    func next(of number: UInt64, within milliseconds: UInt64) throws(StandbyFailure)
        -> RequestOutcome
    {
        let deadline = store.host.now.advanced(milliseconds: milliseconds)
        while true {
            if outcomes[number]?.isEmpty == true { try poll() }
            if let outcome = outcomes[number]?.popFirst() { return outcome }
            guard store.host.now < deadline else {
                throw .failed("no response within \(milliseconds / 1000) s")
            }
            try store.wait()
        }
    }

    /// Takes what has arrived, and sends a heartbeat if one is due; never blocks.
    func poll() throws(StandbyFailure) {
        if let failure { throw failure }
        for (number, outcome) in try connection.receive() {
            hasResponded = true
            if case .message(let message) = outcome { store.cost.bytes += message.count }
            if number == Self.heartbeatNumber {
                try heartbeat.end(outcome)
            } else {
                outcomes[number]?.append(outcome)
            }
        }
        if store.record.relays { try parent?.poll() }
        guard parent == nil else { return }
        if heartbeat.beginIfDue(store) {
            connection.send(Self.heartbeatNumber, .range, Heartbeat.request, token: token)
        }
        guard heartbeat.isOverdue(at: endpoint, store) else { return }
        if hasResponded { store.silenceCount += 1 }
        failure = .disconnected("no response: the member hangs, or has no quorum")
    }

    static func decode<Response: WireDecodable>(_ message: [UInt8]) throws(StandbyFailure)
        -> Response
    {
        guard let response = Response(valid: message) else {
            throw .failed("a response cannot be decoded")
        }
        return response
    }

    /// The source's cluster ID and current revision, confirmed by its quorum.
    func header() throws(StandbyFailure) -> ResponseHeader {
        do throws(StandbyFailure) {
            return (try call(.range, Heartbeat.request) as ReceivedHeaderResponse).header
        } catch .refused(let status) where status.isAny(of: .readOnly) {
            let response: StandbyResponse = try call(.standby)
            guard response.record.phase == .demoted else { throw .refused(status) }
            return response.header
        }
    }

    /// Reads linearizably, because grpc-proxy responds to other reads from a cache; a demoted source refuses that.
    func range(_ request: RangeRequest) throws(StandbyFailure) -> ReceivedRangeResponse {
        do throws(StandbyFailure) {
            return try call(.range, request.encoded())
        } catch .refused(let status) where status.isAny(of: .readOnly) && !request.serializable {
            var request = request
            request.serializable = true
            return try range(request)
        }
    }

    /// The source's own record; empty for etcd and for older releases.
    func record() throws(StandbyFailure) -> StandbyRecord {
        do throws(StandbyFailure) {
            return (try call(.standby) as StandbyResponse).record
        } catch .refused(let status)
            where status.code == .unimplemented || status.isFromOlderLeader
        {
            return .empty
        }
    }

    /// The state of the source's authentication; nil while a member may run etcd 3.4.
    ///
    /// AuthStatus goes through etcd's log, and etcd before 3.4.31 panics on that entry, again at each restart.
    func authStatus() throws(StandbyFailure) -> SourceAuthStatus? {
        do throws(StandbyFailure) {
            // The members of a cluster are at most one minor release apart.
            let release = (try call(.status) as StatusResponse).release
            guard release >= (3, 5, 0) else { return nil }
            if release < (3, 6, 0) {
                // This only reads, and succeeds only if the cluster's version, that of its oldest member, is 3.5.
                let request = DowngradeRequest.with {
                    $0.action = .validate
                    $0.version = "3.4"
                }
                _ = try call(.downgrade, request.encoded()) as ReceivedHeaderResponse
            }
            return try call(.authStatus)
        } catch .refused(let status)
            where [.unimplemented, .invalidArgument, .failedPrecondition].contains(status.code)
            && !status.isAny(of: .userNameEmpty, .userNotFound)
        {
            return nil
        }
    }

    /// The leases of clients.
    func leaseIDs() throws(StandbyFailure) -> [Int64] {
        (try call(.leaseLeases) as SourceLeaseList).ids.filter { $0 != store.record.witness.lease }
    }

    /// Returns those of the leases that still exist.
    func leases(_ ids: [Int64]) throws(StandbyFailure) -> [ReceivedLeaseResponse] {
        let leases: [ReceivedLeaseResponse] = try pipeline(
            .leaseTimeToLive, ids.map { id in LeaseTimeToLiveRequest.with { $0.id = id }.encoded() }
        )
        return leases.filter { (1...Executor.leaseTTLMax).contains($0.granted) }
    }

    /// Watches all keys on a second connection.
    func watch(after revision: Int64) -> any SourceConnection {
        let request = WatchCreateRequest.with {
            $0.key = [0]
            $0.rangeEnd = [0]
            $0.startRevision = revision + 1
        }
        let stream = store.host.connect(to: endpoint, windowBytes: Self.windowBytes.watch)
        stream.send(0, .watch, WatchRequest.create(request).encoded(), token: token)
        return stream
    }
}
