// ClusterClient.swift: a client for commands that fails over between members.
// Belongs here: retrying a call on the next endpoint. Never here: flags (EndpointFlags.swift), request contents.

internal import Calls
internal import Etcd
internal import Glibc
internal import Machine
internal import Offline
internal import Transport

/// Makes unary calls that are safe to repeat; confined to one thread.
final class ClusterClient {
    private static let callTimeoutMilliseconds = 10_000
    /// How long a call is retried; long enough for an election and a restart.
    private static let retryPeriodNanoseconds: UInt64 = 12_000_000_000
    private static let pauseMicroseconds: UInt32 = 200_000
    /// After this many pipelined attempts, the remaining calls are made one at a time.
    private static let pipelineRoundsMax = 4

    private let endpoints: EndpointFlags
    private var connection: (client: GRPCClient, token: String)?
    /// The index of the endpoint that is tried first.
    private var position = 0
    private var hasConnected = false

    init(_ endpoints: EndpointFlags) { self.endpoints = endpoints }

    private var currentURL: EndpointURL { endpoints.urls[position % endpoints.urls.count] }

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
        let deadline = MonotonicClock.nanoseconds + Self.retryPeriodNanoseconds
        var attemptCount = 0
        while true {
            attemptCount += 1
            do throws(ClientError) {
                let (client, token) = if let connection { connection } else { try connect() }
                connection = nil
                do throws(ClientError) {
                    let response: Response = try client.call(
                        method, request, token: token,
                        timeoutMilliseconds: Self.callTimeoutMilliseconds)
                    connection = (client, token)
                    return response
                } catch .refused(let status) where !Self.isTransient(.refused(status)) {
                    connection = (client, token)
                    throw .refused(status)
                }
            } catch {
                guard hasConnected, Self.isTransient(error) else { throw error }
                // Try every endpoint even past the deadline: a hung member may take that long, yet others have a
                // quorum.
                guard MonotonicClock.nanoseconds < deadline || attemptCount < endpoints.urls.count
                else {
                    throw .connection(
                        reason:
                            "\(currentURL): \(error). The cluster may have no quorum: see \"martlet status\""
                    )
                }
                skipMember()
                usleep(Self.pauseMicroseconds)
            }
        }
    }

    /// Like `attempt`, but skips endpoints that do not implement the method; nil if none does.
    func attemptIfImplemented<Response: WireDecodable>(
        _ method: Method, _ request: [UInt8]
    ) throws(ClientError) -> Response? {
        for _ in endpoints.urls {
            do throws(ClientError) {
                return try attempt(method, request) as Response
            } catch .refused(let status) where status.code == .unimplemented {
                skipMember()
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
        var results = [Result<Response, ClientError>?](repeating: nil, count: requests.count)
        var pending = Array(requests.indices)
        for round in 0... {
            if round < Self.pipelineRoundsMax {
                for (index, result) in zip(pending, pipeline(method, pending.map { requests[$0] }))
                {
                    results[index] = Self.finalResult(result)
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
        guard let (client, token) = connection else { return [] }
        do throws(ClientError) {
            return try client.pipeline(
                method.path, requests, token: token,
                timeoutMilliseconds: Self.callTimeoutMilliseconds)
        } catch {
            skipMember()
            return []
        }
    }

    /// Nil if the call has to be repeated.
    private static func finalResult<Response: WireDecodable>(
        _ result: Result<[UInt8], ClientError>
    ) -> Result<Response, ClientError>? {
        switch result {
        case .success(let message): return Response(valid: message).map { .success($0) }
        case .failure(let error):
            guard case .refused = error, !isTransient(error) else { return nil }
            return .failure(error)
        }
    }

    /// Drops the connection, so that the next call uses the next endpoint.
    func skipMember() {
        connection = nil
        position += 1
    }

    private func connect() throws(ClientError) -> (GRPCClient, String) {
        var reasons: [String] = []
        for _ in endpoints.urls {
            let url = currentURL
            let client: GRPCClient
            do throws(ClientError) {
                client = try GRPCClient(to: endpoints.target(url))
            } catch {
                if !reasons.contains("\(error)") { reasons.append("\(error)") }
                position += 1
                continue
            }
            hasConnected = true
            return (client, try endpoints.logIn(client, at: url))
        }
        throw .connection(reason: reasons.joined(separator: "; "))
    }

    private static func isTransient(_ error: ClientError) -> Bool {
        switch error {
        case .connection: true
        case .tls, .protocolError: false
        case .refused(let status):
            [.unavailable, .deadlineExceeded].contains(status.code)
                || [EtcdError.invalidAuthToken, .authRevisionOld, .tooManyRequests].contains {
                    $0.status.message == status.message
                }
        }
    }
}
