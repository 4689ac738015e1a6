// ClusterClient.swift: the client through which commands call a cluster, and its failover policy.
// Belongs here: which calls are repeated, and for how long. Never here: choosing a member (MemberSearch.swift), flags
// (EndpointFlags.swift), request contents.

internal import Calls
internal import Etcd
internal import Glibc
internal import Machine
internal import Offline
internal import Transport

/// Connects at its first call, and again after a failure; confined to one thread.
final class ClusterClient {
    /// How long a call is retried; long enough for an election and a restart.
    private static let retryPeriodNanoseconds: UInt64 = 12_000_000_000
    private static let pauseMicroseconds: UInt32 = 200_000
    /// How long a member that serves is awaited if another has responded; each retry adds as much, for slow links.
    private static let graceNanoseconds: UInt64 = 750_000_000
    /// After this many pipelined attempts, the remaining calls are made one at a time.
    private static let pipelineRoundsMax = 4

    /// The calls that may be sent again after an unknown outcome.
    private static let repeatable: Set<Method> = [
        // These only read.
        .range, .changes, .query, .leaseTimeToLive, .memberList, .status, .report, .bundle,
        .snapshot,
        // These name the state to reach, so a second one asks for nothing new.
        .format, .quota, .scale, .archive, .ca, .config,
        // These are conditional: on the standby's phase, and on a key's mod revision (UndoExecution.swift).
        .standby, .txn,
    ]

    let endpoints: EndpointFlags
    private let timeout: Int
    private let awaitsRecovery: Bool
    private let needsLeader: Bool
    private var connection: MemberSearch.Connection?
    /// The auth token; empty without authentication, and nil before a login.
    private(set) var token: String?
    /// The index of the endpoint that is in use, or is tried first.
    private var position = 0
    private var hasConnected = false

    /// - Parameters:
    ///   - timeout: the timeout of each attempt, in milliseconds; nil for --timeout, or else 10 s.
    ///   - token: the auth token of an earlier login, which avoids logging in again.
    ///   - awaitsRecovery: whether a call is retried through an election; otherwise each member gets it at most once.
    ///   - needsLeader: false for calls that read a member's local state.
    init(
        _ endpoints: EndpointFlags, timeout: Int? = nil, token: String? = nil,
        awaitsRecovery: Bool = true, needsLeader: Bool = true
    ) {
        self.endpoints = endpoints
        self.timeout = timeout ?? endpoints.timeout ?? 10_000
        self.token = token
        self.awaitsRecovery = awaitsRecovery
        self.needsLeader = needsLeader
    }

    var currentURL: EndpointURL { endpoints.urls[position % endpoints.urls.count] }

    /// The endpoint in use and the reason, if it failed its health check.
    var obstacle: String? { connection?.obstacle.map { "\(currentURL): \($0)" } }

    /// Makes a call, and converts any failure to a `CommandError`.
    func call<Response: WireDecodable>(
        _ method: Method, _ request: some WireMessage
    ) throws(CommandError) -> Response {
        try EndpointFlags.withClientErrors { () throws(ClientError) in
            try attempt(method, request.encoded())
        }
    }

    /// Makes a call with retries, and throws the `ClientError` so that the caller can handle refusals.
    func attempt<Response: WireDecodable>(
        _ method: Method, _ request: [UInt8]
    ) throws(ClientError) -> Response {
        try failingOver(method) { (client, token) throws(ClientError) in
            try client.call(method, request, token: token, timeoutMilliseconds: timeout)
        }
    }

    /// Makes a call, and passes each response message to `body`; fails over only before the first message.
    func stream<Part: WireDecodable>(
        _ method: Method, _ request: some WireMessage, hasTimeout: Bool = true,
        _ body: (Part) throws(CommandError) -> Void
    ) throws(CommandError) {
        var hasDelivered = false
        var failure: CommandError?
        try EndpointFlags.withClientErrors { () throws(ClientError) in
            try failingOver(method, unless: hasDelivered) { (client, token) throws(ClientError) in
                try client.begin(
                    method.path, request.encoded(), token: token,
                    timeoutMilliseconds: hasTimeout ? timeout : nil)
                while failure == nil, let message = try client.next() {
                    let part: Part = try GRPCClient.decode(message)
                    hasDelivered = true
                    do throws(CommandError) {
                        try body(part)
                    } catch {
                        failure = error
                        connection = nil
                    }
                }
            }
        }
        if let failure { throw failure }
    }

    /// Runs `call` with a connection and its token, and again on other members for as long as that is safe.
    private func failingOver<Output>(
        _ method: Method, unless isFinal: @autoclosure () -> Bool = false,
        _ call: (GRPCClient, String) throws(ClientError) -> Output
    ) throws(ClientError) -> Output {
        CallInterrupt.reset()
        let deadline =
            awaitsRecovery
            ? endpoints.deadline(unlessGiven: Self.retryPeriodNanoseconds)
            : MonotonicClock.nanoseconds
        var failures: [Int: ClientError] = [:]
        var round: UInt64 = 0
        while true {
            round += 1
            if round > 2 { usleep(Self.pauseMicroseconds) }
            guard
                let member = try connect(round: round, failed: Set(failures.keys), until: deadline)
            else { continue }
            // Past the deadline, a member that has not failed yet is still tried: a hung one may have used up the time.
            if let failure = failures[member.index], MonotonicClock.nanoseconds >= deadline {
                throw failure
            }
            let isReused = token != nil
            var isSent = false
            do throws(ClientError) {
                return try CallInterrupt.covering(member.client) { () throws(ClientError) in
                    if token == nil { token = try endpoints.logIn(member.client, at: currentURL) }
                    isSent = true
                    return try call(member.client, token ?? "")
                }
            } catch {
                // A learner may have been the fallback while the voters elected a leader.
                let isTransient =
                    Self.isTransient(error, of: method)
                    || endpoints.urls.count > 1 && error.isAmong([.notSupportedForLearner])
                if case .refused = error, !isTransient { throw error }
                let failure = explain(error)
                skipMember()
                try CallInterrupt.check()
                guard isTransient, !isFinal() else { throw error }
                guard !isSent || Self.repeatable.contains(method) else {
                    throw Self.unrepeated(error)
                }
                // An idle connection may have been closed, or a token may have expired, with no fault of the member.
                if isReused, Self.isStale(error) {
                    position = member.index
                    continue
                }
                failures[member.index] = failure
                if failures.count == endpoints.urls.count, MonotonicClock.nanoseconds >= deadline {
                    throw failure
                }
            }
        }
    }

    /// Returns the open connection or a new one; nil if no member responds, but one may be restarting.
    private func connect(round: UInt64, failed: Set<Int>, until deadline: UInt64)
        throws(ClientError) -> MemberSearch
        .Connection?
    {
        if let connection { return connection }
        do throws(ClientError) {
            let found = try MemberSearch.connect(
                endpoints, from: position, failed: failed,
                graceNanoseconds: min(round, 4) * Self.graceNanoseconds, needsLeader: needsLeader)
            connection = found
            position = found.index
            hasConnected = true
            return found
        } catch {
            guard hasConnected, !CallInterrupt.isRequested else { throw error }
            guard MonotonicClock.nanoseconds < deadline else { throw explain(error) }
            return nil
        }
    }

    /// Like `attempt`, but skips endpoints that do not implement the method; nil if none does, or the leader does not.
    func attemptIfImplemented<Response: WireDecodable>(
        _ method: Method, _ request: [UInt8]
    ) throws(ClientError) -> Response? {
        for _ in endpoints.urls {
            do throws(ClientError) {
                return try attempt(method, request) as Response
            } catch .refused(let status) where status.code == .unimplemented {
                // These are used beside an etcd, so the next endpoint may belong to another cluster.
                if [.standby, .archive].contains(method) { break }
                skipMember()
            } catch .refused(let status) where status.isFromOlderLeader {
                break
            }
        }
        return nil
    }

    /// Pipelines calls on one connection; returns each one's response, or the status with which it was refused.
    ///
    /// The server may execute them in any order. Those that fail for a transient reason are repeated.
    func attemptPipelined<Response: WireDecodable>(
        _ method: Method, _ requests: [[UInt8]]
    ) throws(ClientError) -> [Result<Response, ClientError>] {
        precondition(Self.repeatable.contains(method))
        var results = [Result<Response, ClientError>?](repeating: nil, count: requests.count)
        var pending = Array(requests.indices)
        for round in 0... {
            if round < Self.pipelineRoundsMax {
                for (index, result) in zip(pending, pipeline(method, pending.map { requests[$0] }))
                {
                    results[index] = Self.finalResult(result, of: method)
                }
                pending.removeAll { results[$0] != nil }
            }
            guard !pending.isEmpty else { break }
            // A single call finds a member that works, or reports why there is none.
            let index = pending.removeFirst()
            do throws(ClientError) {
                results[index] = .success(try attempt(method, requests[index]))
            } catch .refused(let status) {
                results[index] = .failure(.refused(status))
            }
        }
        return results.compactMap { $0 }
    }

    /// Attempts each call once; returns no results without a working connection.
    private func pipeline(_ method: Method, _ requests: [[UInt8]]) -> [Result<[UInt8], ClientError>]
    {
        guard let client = connection?.client, let token else { return [] }
        do throws(ClientError) {
            return try client.pipeline(
                method.path, requests, token: token,
                timeoutMilliseconds: timeout)
        } catch {
            skipMember()
            return []
        }
    }

    /// Nil if the call has to be repeated.
    private static func finalResult<Response: WireDecodable>(
        _ result: Result<[UInt8], ClientError>, of method: Method
    ) -> Result<Response, ClientError>? {
        switch result {
        case .success(let message): return Response(valid: message).map { .success($0) }
        case .failure(let error):
            guard case .refused = error, !isTransient(error, of: method) else { return nil }
            return .failure(error)
        }
    }

    /// Drops the connection, so that the next call uses the next endpoint.
    func skipMember() {
        connection = nil
        token = nil
        position += 1
    }

    // MARK: errors

    /// The error to report if no retry succeeds.
    private func explain(_ error: ClientError) -> ClientError {
        var reason = connection == nil ? "\(error)" : "\(currentURL): \(error)"
        if case .connection = error, let obstacle {
            reason = obstacle
        } else if !awaitsRecovery {
            return error
        }
        return .connection(
            reason: "\(reason). The cluster may have no quorum: see \"martlet status\"")
    }

    /// The error of a write that is not sent again.
    private static func unrepeated(_ error: ClientError) -> ClientError {
        guard !error.isAmong([.unhealthy, .invalidAuthToken, .authRevisionOld]) else {
            return error
        }
        return .connection(
            reason: "\(error). The change may have been made: check before you repeat it")
    }

    private static func isStale(_ error: ClientError) -> Bool {
        if case .connection(_, let fault) = error { return fault != .timedOut }
        return error.isAmong([.invalidAuthToken, .authRevisionOld])
    }

    private static func isTransient(_ error: ClientError, of method: Method) -> Bool {
        switch error {
        case .connection: true
        case .tls, .protocolError: false
        case .refused(let status):
            // A query that takes too long would do so on every member.
            status.code == .unavailable || status.code == .deadlineExceeded && method != .query
                || error.isAmong([.invalidAuthToken, .authRevisionOld, .tooManyRequests])
        }
    }
}

extension ClientError {
    fileprivate func isAmong(_ errors: [EtcdError]) -> Bool {
        guard case .refused(let status) = self else { return false }
        return errors.contains { $0.status.message == status.message }
    }
}
