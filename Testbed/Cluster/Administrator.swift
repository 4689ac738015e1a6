// Administrator.swift: the testbed's own requests, which bypass the proxy.
// Belongs here: etcd's public API, retries and the login. Never here: when they are sent (Injector.swift).

import Calls
import Etcd
import SimulationShared
import Transport

final class Administrator {
    /// The account that the program gets if the scenario enables authentication.
    static let user = "testbed"
    static let password = "testbed"
    /// The value of the keys that the testbed creates.
    static let value: Bytes = "testbed"
    private static let touchAttemptsMax = 1000

    private let members: [Member]
    private var hasAuthentication = false
    private var token = ""
    /// The keys that the testbed has created, with their values.
    private(set) var created: [Bytes: Bytes] = [:]

    init(_ members: [Member]) { self.members = members }

    // MARK: members

    func serves(_ member: Member) async -> Bool {
        let request = RangeRequest.with { $0.key = "health" }
        guard case .success = await send(.range, request, to: member) else { return false }
        return true
    }

    /// Whether a member responds and reports that it has no leader.
    func isLeaderless(_ member: Member) async -> Bool {
        guard case .success(let bytes) = await send(.status, StatusRequest.empty, to: member)
        else { return false }
        return StatusResponse(valid: bytes)?.leader == 0
    }

    /// Begins a new term, by moving the leadership to another available member.
    func beginTerm() async throws {
        let isMoved = try await wait(atMost: .seconds(60)) {
            var statuses: [(member: Member, status: StatusResponse)] = []
            for member in members where member.isAvailable {
                if case .success(let bytes) = await send(.status, StatusRequest.empty, to: member),
                    let status = StatusResponse(valid: bytes)
                {
                    statuses.append((member, status))
                }
            }
            guard let leader = statuses.first(where: { $1.leader == $1.header.memberID })?.member,
                let target = statuses.first(where: { $0.member !== leader })?.status.header
                    .memberID,
                case .success = await send(
                    .moveLeader, MoveLeaderRequest.with { $0.targetID = target }, to: leader)
            else { return false }
            return true
        }
        guard isMoved else { throw TestbedError("the cluster does not move its leadership") }
    }

    // MARK: the whole store

    /// All keys, or only their number and the revision; nil if no member serves.
    func listAll(countOnly: Bool) async -> ReceivedRangeResponse? {
        let request = RangeRequest.with {
            $0.key = [0]
            $0.rangeEnd = [0]
            $0.countOnly = countOnly
        }
        guard let member = members.first(where: \.isAvailable),
            case .success(let bytes) = await send(.range, request, to: member)
        else { return nil }
        return ReceivedRangeResponse(valid: bytes)
    }

    /// The events of all keys, at least up to a revision; nil if they are compacted, or the member fails.
    func events(after first: Int64, through last: Int64) async -> [ReceivedEvent]? {
        guard first < last else { return [] }
        guard let port = members.first(where: \.isAvailable)?.innerClientPort.number else {
            return nil
        }
        let watch = WatchCreateRequest.with {
            $0.key = [0]
            $0.rangeEnd = [0]
            $0.startRevision = first + 1
        }
        let request = WatchRequest.create(watch).encoded()
        let messages: [[UInt8]]? = await onThread { [token] in
            do {
                let client = try GRPCClient(to: ClientTarget(host: "127.0.0.1", port: port))
                try client.begin(
                    Method.watch.path, request, token: token, timeoutMilliseconds: 2000)
                var messages: [[UInt8]] = []
                while let message = try client.next() {
                    let response = try ReceivedWatchResponse(decoding: message)
                    guard !response.canceled else { break }
                    messages.append(message)
                    if response.events.last?.kv.modRevision ?? 0 >= last { return messages }
                }
                return nil
            } catch {
                return nil
            }
        }
        return messages?.flatMap { ReceivedWatchResponse(valid: $0)?.events ?? [] }
    }

    // MARK: keys and leases

    /// Executes transactions in quick succession, and returns the last revision; a retry repeats all of them.
    func commit(_ transactions: [[RequestOp]]) async throws -> Int64 {
        let messages = transactions.map { operations in
            TxnRequest.with { $0.success = operations }.encoded()
        }
        return try await (call(.txn, messages: messages) as ReceivedTxnResponse).revision
    }

    /// Changes a key in a range, and returns the key and the revision.
    ///
    /// This rewrites the range's last key, which a list with a limit would miss, keeping its value and lease so that
    /// the program's data stays valid. If the range is empty, a key is created.
    func touch(_ bounds: KeyBounds, value: (Bytes) async throws -> Bytes) async throws -> (
        key: Bytes, revision: Int64
    ) {
        for _ in 1...Self.touchAttemptsMax {
            if let key = try await lastKey(in: bounds) {
                if let revision = try await rewrite(key) { return (key, revision) }
            } else {
                let named = Bytes(bounds.start.array + "testbed".utf8)
                let key = bounds.contains(named) ? named : bounds.start
                if let revision = try await create(key, value(key)) { return (key, revision) }
            }
        }
        throw TestbedError(
            "cannot change \(bounds.text): its keys appear and disappear too quickly")
    }

    func lastKey(in bounds: KeyBounds) async throws -> Bytes? {
        let list = RangeRequest.with {
            $0.key = bounds.start
            $0.rangeEnd = bounds.rangeEnd
            $0.limit = 1
            $0.keysOnly = true
            $0.sortOrder = .descend
        }
        let found: ReceivedRangeResponse = try await call(.range, list)
        return found.kvs.first?.key
    }

    /// Writes a key again with its value and lease, and returns the revision; nil if the key does not exist.
    func rewrite(_ key: Bytes) async throws -> Int64? {
        let request = PutRequest.with {
            $0.key = key
            $0.ignoreValue = true
            $0.ignoreLease = true
        }
        return try await put(request, ifExists: true)
    }

    /// Creates a key until `deleteCreatedKeys` is called, and returns the revision; nil if the key exists.
    func create(_ key: Bytes, _ value: Bytes = Administrator.value) async throws -> Int64? {
        defer { created[key] = value }
        return try await put(
            .with {
                $0.key = key
                $0.value = value
            }, ifExists: false)
    }

    private func put(_ put: PutRequest, ifExists: Bool) async throws -> Int64? {
        let condition = Compare.with {
            $0.key = put.key
            $0.target = .create
            $0.operand = .createRevision(0)
            $0.result = ifExists ? .greater : .equal
        }
        let txn = TxnRequest.with {
            $0.compare = [condition]
            $0.success = [.put(put)]
        }
        let response: ReceivedTxnResponse = try await call(.txn, txn)
        return response.succeeded ? response.revision : nil
    }

    /// Deletes the keys that the testbed has created, unless the program has written them since.
    func deleteCreatedKeys() async throws {
        while let (key, value) = created.popFirst() {
            let isOwn = Compare.with {
                $0.key = key
                $0.target = .value
                $0.operand = .value(value)
            }
            let delete = DeleteRangeRequest.with { $0.key = key }
            try await call(
                .txn,
                TxnRequest.with {
                    $0.compare = [isOwn]
                    $0.success = [.deleteRange(delete)]
                })
        }
    }

    func put(_ key: Bytes) async throws {
        try await call(
            .put,
            PutRequest.with {
                $0.key = key
                $0.value = Self.value
            })
    }

    /// Deletes a key, and returns the resulting revision.
    @discardableResult
    func delete(_ key: Bytes) async throws -> Int64 {
        let request = DeleteRangeRequest.with { $0.key = key }
        return try await (call(.deleteRange, request) as ReceivedHeaderResponse).revision
    }

    func compact(to revision: Int64) async throws {
        let request = CompactionRequest.with {
            $0.revision = revision
            $0.physical = true
        }
        try await call(.compact, request, tolerating: .outOfRange)
        await awaitReplication()
    }

    /// Makes each available member apply the writes so far, so that a new watch there begins after them.
    func awaitReplication() async {
        for member in members where member.isAvailable { _ = await serves(member) }
    }

    /// Returns the revision at which the lease's keys are gone; nil if there is no such lease.
    func revoke(_ lease: Int64) async throws -> Int64? {
        let request = LeaseRevokeRequest.with { $0.id = lease }
        return try await call(.leaseRevoke, request, tolerating: .notFound)
    }

    // MARK: authentication

    func enableAuthentication() async throws {
        let role = AuthNameRequest.with { $0.name = "root" }
        try await call(.roleAdd, role, tolerating: .failedPrecondition)
        for name in ["root", Self.user] {
            let user = AuthUserAddRequest.with {
                $0.name = name
                $0.password = Self.password
            }
            try await call(.userAdd, user, tolerating: .failedPrecondition)
            try await call(
                .userGrantRole,
                AuthUserRoleRequest.with {
                    $0.user = name
                    $0.role = "root"
                })
        }
        hasAuthentication = true
        try await call(.authEnable, AuthEnableRequest.empty)
    }

    /// Invalidates the program's tokens, by setting its password to the same text.
    func invalidateTokens() async throws {
        let request = AuthUserChangePasswordRequest.with {
            $0.name = Self.user
            $0.password = Self.password
        }
        try await call(.userChangePassword, request)
    }

    // MARK: sending

    /// Returns the response's revision; nil if the request failed with the tolerated code.
    @discardableResult
    private func call(_ method: Method, _ request: some WireMessage, tolerating: GRPCCode? = nil)
        async throws -> Int64?
    {
        do {
            let response: ReceivedHeaderResponse = try await call(method, request)
            return response.revision
        } catch ClientError.refused(let status) where status.code == tolerating {
            return nil
        }
    }

    private func call<Response: ReceivedResponse>(_ method: Method, _ request: some WireMessage)
        async throws -> Response
    {
        try await call(method, messages: [request.encoded()])
    }

    /// Tries the available members in turn, until one succeeds or returns an error that is not transient.
    private func call<Response: ReceivedResponse>(_ method: Method, messages: [[UInt8]])
        async throws -> Response
    {
        let transient: [GRPCCode] = [.unavailable, .deadlineExceeded, .unknown, .cancelled]
        let began = Moment.now
        while true {
            for member in members where member.isAvailable {
                switch await send(method, messages: messages, to: member) {
                case .success(let bytes): return try Response(decoding: bytes)
                case .failure(.refused(let status)) where !transient.contains(status.code):
                    throw ClientError.refused(status)
                case .failure(let error) where began.age > .seconds(60):
                    throw TestbedError("the cluster does not execute \(method.path): \(error)")
                case .failure: continue
                }
            }
            // Only another attempt shows whether the cluster has recovered.
            try await sleep(microseconds: .milliseconds(20))
        }
    }

    private func send(_ method: Method, _ request: some WireMessage, to member: Member) async
        -> Result<[UInt8], ClientError>
    {
        await send(method, messages: [request.encoded()], to: member)
    }

    /// Sends requests in turn, and returns the last response; after an authentication error, logs in and retries once.
    private func send(_ method: Method, messages: [[UInt8]], to member: Member) async
        -> Result<[UInt8], ClientError>
    {
        let port = member.innerClientPort.number
        let result = await Self.exchange(method, messages, port: port, token: token)
        guard hasAuthentication, case .failure(.refused(let status)) = result,
            [.unauthenticated, .invalidArgument].contains(status.code)
        else { return result }
        let login = AuthenticateRequest.with {
            $0.name = "root"
            $0.password = Self.password
        }
        let response = await Self.exchange(.authenticate, [login.encoded()], port: port, token: "")
        guard case .success(let bytes) = response else { return response }
        token = ReceivedAuthenticateResponse(valid: bytes)?.token ?? ""
        return await Self.exchange(method, messages, port: port, token: token)
    }

    private static func exchange(_ method: Method, _ messages: [[UInt8]], port: Int, token: String)
        async -> Result<[UInt8], ClientError>
    {
        await onThread {
            do throws(ClientError) {
                let client = try GRPCClient(to: ClientTarget(host: "127.0.0.1", port: port))
                var response: [UInt8] = []
                for message in messages {
                    try client.begin(method.path, message, token: token, timeoutMilliseconds: 1000)
                    while let next = try client.next() { response = next }
                }
                return .success(response)
            } catch {
                return .failure(error)
            }
        }
    }
}
