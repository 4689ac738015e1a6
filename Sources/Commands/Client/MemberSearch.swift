// MemberSearch.swift: finds the endpoint that a command should use.
// Belongs here: health checks and their timing. Never here: the command's calls and retries (ClusterClient.swift).
// Only health checks race each other, so the command's own request goes to one member at a time.

internal import Calls
internal import Etcd
internal import Host
internal import Machine
internal import Transport

enum MemberSearch {
    /// A connection to a member that has responded to a health check.
    struct Connection: @unchecked Sendable {
        // @unchecked Sendable: the thread that opens `client` never uses it after returning it to the command's.
        let client: GRPCClient
        /// The position in the list of endpoints.
        let index: Int
        /// Why the member does not serve; nil if it does.
        let obstacle: String?
    }

    /// How long an endpoint has before the next one is tried as well.
    private static let staggerNanoseconds: UInt64 = 250_000_000

    /// Connects to the first member that serves, or else to one that responds.
    ///
    /// - Parameters:
    ///   - first: the position of the preferred endpoint; the others follow in their order.
    ///   - failed: the positions of members that have already failed the call, which are only a fallback.
    ///   - graceNanoseconds: how long the last endpoint has before a member that does not serve is accepted.
    ///   - needsLeader: if false, any member that responds will do.
    static func connect(
        _ endpoints: EndpointFlags, from first: Int, failed: Set<Int>, graceNanoseconds: UInt64,
        needsLeader: Bool
    ) throws(ClientError) -> Connection {
        let parallel = Parallel<Result<Connection, ClientError>>()
        let count = endpoints.urls.count
        var startedCount = 0
        var doneCount = 0
        var lastStart = UInt64(0)
        while true {
            if startedCount < count {
                let index = (first + startedCount) % count
                var target = endpoints.target(endpoints.urls[index])
                target.timeoutMilliseconds = endpoints.timeout
                parallel.start { [target] in
                    Result { () throws(ClientError) in try check(target, index) }
                }
                startedCount = startedCount + 1
                lastStart = MonotonicClock.nanoseconds
            }
            let results = parallel.wait(
                forMoreThan: doneCount, until: MonotonicClock.nanoseconds + staggerNanoseconds
            )
            .compactMap { $0 }
            doneCount = results.count
            try CallInterrupt.check()
            var found = [Connection]()
            var reasons = [String]()
            var fault = ConnectionFault.other
            for result in results {
                switch result {
                case .success(let connection): found.append(connection)
                case .failure(let error):
                    if !reasons.contains("\(error)") { reasons.append("\(error)") }
                    if error.fault == .untrustedCertificate { fault = error.fault }
                }
            }
            if let serving = found.first(where: {
                ($0.obstacle == nil || !needsLeader) && !failed.contains($0.index)
            }
            ) {
                return serving
            }
            let isLate =
                startedCount == count && MonotonicClock.nanoseconds >= lastStart + graceNanoseconds
            if let fallback = found.first(where: { $0.obstacle == nil }) ?? found.first,
                isLate || doneCount == count
            {
                return fallback
            }
            guard doneCount < count else {
                throw .connection(reason: reasons.joined(separator: "; "), fault: fault)
            }
        }
    }

    private static func check(_ target: ClientTarget, _ index: Int) throws(ClientError)
        -> Connection
    {
        let client = try GRPCClient(to: target)
        var obstacle: String?
        do throws(ClientError) {
            try client.beginRequiringLeader(Method.healthCheck.path, [])
            let response: HealthResponse = try client.response(to: .healthCheck)
            if response.status != Int64(ServingStatus.serving.rawValue) {
                obstacle = "it does not serve clients"
            }
        } catch .refused(let status) {
            // A proxy may lack the health service. Learners and members without a leader refuse the check.
            if status.code != .unimplemented { obstacle = "\(ClientError.refused(status))" }
        }
        return Connection(client: client, index: index, obstacle: obstacle)
    }
}

private struct HealthResponse: FieldMessage {
    var status: Int64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &status)
    }
}
