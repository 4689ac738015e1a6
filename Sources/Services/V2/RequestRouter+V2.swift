// RequestRouter+V2.swift: API v2 on one event loop; writes go to the leader, and reads are served locally.
// Belongs here: authorization, routing. Never here: the v2 key tree (V2Store), parsing HTTP forms (Server/HTTP).

package import Calls
package import Etcd
package import Member
internal import Storage
package import V2Store

package struct V2Client {
    let credentials: Credentials
    let load: ConnectionLoad?
    let remoteAddress: String?
    /// The authenticated v2 user; nil if there is none.
    let login: V2Login?
    /// The client's cluster discovery token, if any, which gives access to that token's directory.
    private(set) var discoveryToken: V2Token?

    package init(
        credentials: Credentials, load: ConnectionLoad?, remoteAddress: String? = nil,
        login: V2Login? = nil
    ) {
        self.credentials = credentials
        self.load = load
        self.remoteAddress = remoteAddress
        self.login = login
    }

    /// A client whose only credential is a discovery token.
    package init(discoveryToken token: V2Token, load: ConnectionLoad?) {
        self.init(credentials: Credentials(), load: load)
        self.discoveryToken = token
    }
}

extension RequestRouter {
    /// Requires the root role while v3 auth is enabled, so that API v2 cannot bypass v3 permissions.
    ///
    /// - Parameter view: the state that was read; nil for the newest published state.
    /// - Returns: whether v3 auth is enabled, in which case v2 permissions are ignored.
    @discardableResult
    func admitV2(
        _ client: V2Client, reading view: StoreView? = nil
    ) throws(CallFailure) -> Bool {
        let isEnabled =
            if let view { try auth.isEnabled(reading: view) } else { try auth.isEnabled() }
        guard isEnabled else { return false }
        let caller = try auth.caller(client.credentials)
        do throws(EtcdError) {
            try auth.state.checkRoot(caller)
        } catch {
            throw CallFailure(error)
        }
        return true
    }

    /// The calling user, for the audit log; nil if the client is anonymous.
    package func userName(of client: V2Client) -> String? {
        if let login = client.login { return String(decoding: login.name.array, as: UTF8.self) }
        return userName(of: callV2(client) { (_: Result<V2Response, RPCStatus>) in })
    }

    /// Creates an internal call for an API v2 request; `completion` is called once.
    func callV2<Outcome: WireDecodable>(
        _ client: V2Client, _ completion: @escaping (Result<Outcome, RPCStatus>) -> Void
    ) -> InnerCall {
        InnerCall(
            with: client.credentials, load: client.load, remoteAddress: client.remoteAddress,
            expires: nil, isAwaited: true
        ) {
            completion($0.flatMap(RequestRouter.decodeResponse))
        }
    }

    /// Submits a write command to the leader.
    package func changeV2(
        _ command: V2Command, by client: V2Client,
        _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void
    ) -> any ServiceCall {
        let call = callV2(client) { (result: Result<V2Response, RPCStatus>) in
            // A leader too old for API v2 mistakes the command for a lease revocation, and reports "lease not found".
            let isUnknown = result == .failure(EtcdError.leaseNotFound.status)
            completion(isUnknown ? .failure(Self.unsupportedByMember) : result)
        }
        do throws(CallFailure) {
            try submit(command, for: call, by: client)
        } catch {
            call.finish(error.status)
        }
        return call
    }

    /// Submits a command to the leader, whose response completes the call.
    func submit(
        _ command: V2Command, for call: InnerCall, by client: V2Client
    ) throws(CallFailure) {
        var command = command
        command.time = context.environment.wallClockNanoseconds
        command.login = client.login
        command.hasDiscoveryToken = client.discoveryToken != nil
        guard !context.status.peers.hasMemberWithoutV2 else {
            throw CallFailure(Self.unsupportedByMember)
        }
        let byteCount = command.escapedByteCount
        guard byteCount <= context.limits.responseBytesMax else {
            context.note(.tooLarge, of: call)
            throw CallFailure(.requestTooLarge)
        }
        try context.admit(call, bytes: byteCount)
        try replicaClient.submit(call, .v2(command), byteCount)
    }

    private static let unsupportedByMember = RPCStatus(
        .unimplemented, "a member runs a release without API v2: upgrade all members")

    /// Reads a key or a directory.
    ///
    /// - Parameters:
    ///   - need: the permission that the client must have.
    ///   - isLinearizable: whether the read must reflect every write acknowledged before it.
    package func readV2(
        _ path: V2Path, _ need: V2AccessRequirement, isRecursive: Bool, isLinearizable: Bool,
        by client: V2Client, _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void
    ) -> (any ServiceCall)? {
        respondV2(isLinearizable: isLinearizable, by: client, completion) {
            [self] () throws(CallFailure) in
            let key = try readKeyV2(path, by: client)
            let response =
                if let key { key } else {
                    try readingV2(need, by: client) { (reader) throws(V2Failure) in
                        try read(path, isRecursive: isRecursive, from: reader, for: client)
                    }
                }
            try admitV2(responseBytes: response.body.count, for: client)
            return response
        }
    }

    /// Reads a key or directory, and records a listing that is too large (error `raftInternal`) as a memory shortage.
    private func read(
        _ path: V2Path, isRecursive: Bool, from reader: V2Reader, for client: V2Client
    ) throws(V2Failure) -> V2Response {
        do throws(V2Failure) {
            return try reader.response(
                at: path, isRecursive: isRecursive, now: context.environment.wallClockNanoseconds)
        } catch {
            if case .refused(let refusal) = error, refusal.code == .raftInternal {
                context.memory.shared.record(.tooLarge, client: client.remoteAddress ?? "")
            }
            throw error
        }
    }

    /// Refuses a read if there is no memory for its response.
    func admitV2(responseBytes: Int, for client: V2Client) throws(CallFailure) {
        guard !context.memory.admits(response: responseBytes, canWait: false) else { return }
        context.memory.shared.record(.requestRefused, client: client.remoteAddress ?? "")
        throw CallFailure(.tooManyRequests)
    }

    /// The fast path for reading one existing key; returns nil if the request needs the general path.
    private func readKeyV2(
        _ path: V2Path, by client: V2Client
    ) throws(CallFailure) -> V2Response? {
        guard client.login == nil, context.status.published.totalBytes > 0, try !auth.isEnabled()
        else {
            return nil
        }
        do throws(StorageError) {
            return try context.store.readSingleStatement { (keys, view) throws(StorageError) in
                // `isCurrent` detects a change of v3 auth since the check above; the result is then nil.
                try V2Reader(keys.tree).fastPathResponse(at: path) { auth.isCurrent(view()) }
            }
        } catch {
            context.store.report(error)
            throw CallFailure(error)
        }
    }

    /// Checks a client's permission with a linearizable read.
    package func checkV2(
        _ need: V2AccessRequirement, by client: V2Client,
        _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void
    ) -> (any ServiceCall)? {
        respondV2(isLinearizable: true, by: client, completion) { [self] () throws(CallFailure) in
            try authorizeV2(need, by: client)
        }
    }

    /// Checks a client's permission on local state; returns the refusal, or an empty response if access is granted.
    func authorizeV2(_ need: V2AccessRequirement, by client: V2Client) throws(CallFailure)
        -> V2Response
    {
        try readingV2(need, by: client) { _ throws(V2Failure) in .empty }
    }

    /// Runs the read `body`; returns the pending call if it has to wait, or nil if `completion` was already called.
    func respondV2(
        isLinearizable: Bool, by client: V2Client,
        _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void,
        _ body: @escaping () throws(CallFailure) -> V2Response
    ) -> (any ServiceCall)? {
        let isLocal = !isLinearizable || context.status.raft.leadsAsSoleVoter
        if isLocal, reads.pacer.runNow({ completion(Result(catching: body).mapError(\.status)) }) {
            return nil
        }
        let call = callV2(client, completion)
        let read = { [self] () throws(CallFailure) in
            replicaClient.complete(call, try body().encoded())
        }
        do throws(CallFailure) {
            try isLocal
                ? reads.pacer.postpone(call, read) : replicaClient.whenLinearizable(call, read)
        } catch {
            call.finish(error.status)
        }
        return call
    }

    /// Makes an API v3 call on behalf of an API v2 client.
    package func callV3<Outcome: WireDecodable>(
        _ method: Method, _ request: some WireMessage, by client: V2Client,
        _ completion: @escaping (Result<Outcome, RPCStatus>) -> Void
    ) -> any ServiceCall {
        let call = callV2(client, completion)
        receive(call, method, request.encoded())
        return call
    }

    /// The number of v2 keys that have expired so far.
    package func expiredKeyCountV2() throws(CallFailure) -> Int64 {
        guard context.status.published.totalBytes > 0 else { return 0 }
        return try context.reading { (keys, _) throws(StorageError) in
            try V2Reader(keys.tree).expiredCount()
        }
    }

    /// Reads the tree after checking the client's permission in the same state.
    package func readingV2(
        _ need: V2AccessRequirement, by client: V2Client,
        _ body: (V2Reader) throws(V2Failure) -> V2Response
    ) throws(CallFailure) -> V2Response {
        if let token = client.discoveryToken, token.grants(need) { return try readingV2(body) }
        let isAdministrator = try admitV2(client)
        let (response, view) = try readingV2WithView { (reader) throws(V2Failure) in
            if !isAdministrator { try reader.check(need, client.login) }
            return try body(reader)
        }
        // Check again, because the read may have seen a newer state than the v3 check above.
        try admitV2(client, reading: view)
        return response
    }

    /// Reads the local tree without a permission check; a v2 error is returned as a response.
    func readingV2(
        _ body: (V2Reader) throws(V2Failure) -> V2Response
    ) throws(CallFailure) -> V2Response {
        try readingV2WithView(body).response
    }

    private func readingV2WithView(
        _ body: (V2Reader) throws(V2Failure) -> V2Response
    ) throws(CallFailure) -> (response: V2Response, view: StoreView) {
        guard context.status.published.totalBytes > 0 else { throw CallFailure(.noLeader) }
        return try context.reading { (keys, view) throws(StorageError) in
            (
                try respondingV2 { () throws(V2Failure) in
                    try body(V2Reader(keys.tree, listBytesMax: context.limits.responseBytesMax))
                }, view
            )
        }
    }
}
