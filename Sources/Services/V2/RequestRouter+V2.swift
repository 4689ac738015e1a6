// RequestRouter+V2.swift: API v2 on one event loop; writes go to the leader, and reads are served locally.
// Belongs here: authorization and request routing. Never here: the tree (Member/V2), forms (Server/HTTP).

package import Calls
package import Etcd
package import Member
internal import Storage

/// The client of an API v2 request.
package struct V2Client {
    let credentials: Credentials
    let load: ConnectionLoad?
    let remoteAddress: String?
    /// Who it is among the users of API v2; nil if it did not say.
    let login: V2Login?
    /// What it knows of a discovery service; nil for nothing.
    private(set) var token: V2Token?

    package init(
        credentials: Credentials, load: ConnectionLoad?, remoteAddress: String? = nil,
        login: V2Login? = nil
    ) {
        (self.credentials, self.load) = (credentials, load)
        (self.remoteAddress, self.login) = (remoteAddress, login)
    }

    /// Somebody who knows a token, and is nobody else.
    package init(discoveryToken token: V2Token, load: ConnectionLoad?) {
        self.init(credentials: Credentials(), load: load)
        self.token = token
    }
}

extension RequestRouter {
    /// Refuses whoever is not "root" where the calls of v3 are checked: API v2 is no way around its users.
    ///
    /// - Parameter view: a state that was read, and whose users count; nil for what is published now.
    /// - Returns: whether they are: then those of API v2 have no say.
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

    /// The user who asks, as the audit log tells it; nil where there is none.
    package func userName(of client: V2Client) -> String? {
        if let login = client.login { return String(decoding: login.name.array, as: UTF8.self) }
        return userName(of: callV2(client) { (_: Result<V2Response, RPCStatus>) in })
    }

    /// A call of API v2.
    ///
    /// - Parameter report: gets the answer, once.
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

    /// Has the leader carry out a command.
    package func changeV2(
        _ command: V2Command, by client: V2Client,
        _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void
    ) -> any ServiceCall {
        let call = callV2(client) { (result: Result<V2Response, RPCStatus>) in
            // An older release that leads all the same takes it for the end of a lease.
            let isUnknown = result == .failure(EtcdError.leaseNotFound.status)
            completion(isUnknown ? .failure(Self.unsupportedByMember) : result)
        }
        do throws(CallFailure) {
            if context.status.hasMemberWithoutV2Users {
                // That may lead, and checks nobody.
                let verdict = try authorizeV2(V2AccessRequirement(of: command), by: client)
                guard verdict == .empty else {
                    replicaClient.complete(call, verdict.encoded())
                    return call
                }
            }
            try submit(command, for: call, by: client)
        } catch {
            call.finish(error.status)
        }
        return call
    }

    /// Hands a command to the leader, whose answer ends the call.
    func submit(
        _ command: V2Command, for call: InnerCall, by client: V2Client
    ) throws(CallFailure) {
        var command = command
        command.time = context.environment.wallClockNanoseconds
        command.login = client.login
        command.hasDiscoveryToken = client.token != nil
        guard !context.status.hasMemberWithoutV2 else { throw CallFailure(Self.unsupportedByMember) }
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
    ///   - need: what its client has to be allowed.
    ///   - isLinearizable: whether it has to show every change that was acknowledged before.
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

    /// Reads a node, and reports a list that is too large, which is the only internal error of a read.
    private func read(
        _ path: V2Path, isRecursive: Bool, from reader: V2Reader, for client: V2Client
    ) throws(V2Failure) -> V2Response {
        do throws(V2Failure) {
            return try reader.response(
                at: path, isRecursive: isRecursive, now: context.environment.wallClockNanoseconds)
        } catch {
            if case .refused(let refusal) = error, refusal.code == .raftInternal {
                context.memory.memory.record(.tooLarge, client: client.remoteAddress ?? "")
            }
            throw error
        }
    }

    /// Refuses a read for whose response there is no memory.
    func admitV2(responseBytes: Int, for client: V2Client) throws(CallFailure) {
        guard !context.memory.admits(response: responseBytes) else { return }
        context.memory.memory.record(.requestRefused, client: client.remoteAddress ?? "")
        throw CallFailure(.tooManyRequests)
    }

    /// Answers the commonest request, for a key that is just there; nil if it is not that.
    private func readKeyV2(
        _ path: V2Path, by client: V2Client
    ) throws(CallFailure) -> V2Response? {
        guard client.login == nil, context.status.totalBytes > 0, try !auth.isEnabled() else {
            return nil
        }
        do throws(StorageError) {
            return try context.store.readSingleStatement { (keys, view) throws(StorageError) in
                // Users of v3 that came just now are looked at by the longer way.
                try V2Reader(keys.tree).plainResponse(at: path) { auth.isCurrent(view()) }
            }
        } catch {
            context.store.report(error)
            throw CallFailure(error)
        }
    }

    /// Tells whether a client may have what it needs, by the users as every change before has left them.
    package func checkV2(
        _ need: V2AccessRequirement, by client: V2Client,
        _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void
    ) -> (any ServiceCall)? {
        respondV2(isLinearizable: true, by: client, completion) { [self] () throws(CallFailure) in
            try authorizeV2(need, by: client)
        }
    }

    /// Why a client may not have what it needs, by the users as they are here; empty if it may.
    func authorizeV2(_ need: V2AccessRequirement, by client: V2Client) throws(CallFailure) -> V2Response {
        try readingV2(need, by: client) { _ throws(V2Failure) in .empty }
    }

    /// - Returns: the call that waits for what has to be known first; nil if the answer is given.
    func respondV2(
        isLinearizable: Bool, by client: V2Client,
        _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void,
        _ body: @escaping () throws(CallFailure) -> V2Response
    ) -> (any ServiceCall)? {
        let isLocal = !isLinearizable || context.status.readsLocally
        if isLocal, reads.pacer.runNow({ completion(Result(catching: body).mapError(\.status)) }) {
            return nil
        }
        let call = callV2(client, completion)
        let read = { [self] () throws(CallFailure) in replicaClient.complete(call, try body().encoded()) }
        do throws(CallFailure) {
            try isLocal ? reads.pacer.postpone(call, read) : replicaClient.whenLinearizable(call, read)
        } catch {
            call.finish(error.status)
        }
        return call
    }

    /// Makes a call of API v3 for a client of API v2.
    package func callV3<Outcome: WireDecodable>(
        _ method: Method, _ request: some WireMessage, by client: V2Client,
        _ completion: @escaping (Result<Outcome, RPCStatus>) -> Void
    ) -> any ServiceCall {
        let call = callV2(client, completion)
        receive(call, method, request.encoded())
        return call
    }

    /// How many keys have ended because their time was over.
    package func expiredKeyCountV2() throws(CallFailure) -> Int64 {
        guard context.status.totalBytes > 0 else { return 0 }
        return try context.reading { (keys, _) throws(StorageError) in
            try V2Reader(keys.tree).expired()
        }
    }

    /// Reads the tree for a client that may have what it needs, in the state that is read.
    package func readingV2(
        _ need: V2AccessRequirement, by client: V2Client, _ body: (V2Reader) throws(V2Failure) -> V2Response
    ) throws(CallFailure) -> V2Response {
        if let token = client.token, token.grants(need) { return try readingV2(body) }
        let isAdministrator = try admitV2(client)
        let (response, view) = try readingV2WithView { (reader) throws(V2Failure) in
            if !isAdministrator { try reader.check(need, client.login) }
            return try body(reader)
        }
        // What was read may be newer than the users that were asked.
        try admitV2(client, reading: view)
        return response
    }

    /// Reads the tree as it is here; a refusal becomes its answer.
    func readingV2(
        _ body: (V2Reader) throws(V2Failure) -> V2Response
    ) throws(CallFailure) -> V2Response {
        try readingV2WithView(body).response
    }

    private func readingV2WithView(
        _ body: (V2Reader) throws(V2Failure) -> V2Response
    ) throws(CallFailure) -> (response: V2Response, view: StoreView) {
        guard context.status.totalBytes > 0 else { throw CallFailure(.noLeader) }
        return try context.reading { (keys, view) throws(StorageError) in
            (
                try respondingV2 { () throws(V2Failure) in
                    try body(V2Reader(keys.tree, listBytesMax: context.limits.responseBytesMax))
                }, view
            )
        }
    }
}
