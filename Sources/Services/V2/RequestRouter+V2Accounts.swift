// RequestRouter+V2Accounts.swift: users and roles of API v2 on one event loop.
// Belongs here: parsing requests, hashing before forwarding. Never here: which changes are allowed (V2Store).
// A password never leaves this member: the log and other members see only its hash.

package import Calls
internal import Etcd
internal import Member
internal import Storage
package import V2Store

extension RequestRouter {
    /// Looks up a v2 user's password hash, which is empty for an unknown user; returns nil if v2 auth is disabled.
    func userV2(_ name: [UInt8]) throws(CallFailure) -> V2Login? {
        guard context.status.published.totalBytes > 0 else { throw CallFailure(.noLeader) }
        return try context.reading { (keys, _) throws(StorageError) in
            let reader = V2Reader(keys.tree)
            do throws(V2Failure) {
                guard try reader.isV2AuthEnabled() else { return nil }
                return V2Login(name: name, hash: try reader.passwordHash(of: name) ?? [])
            } catch .store(let failure) {
                throw failure
            } catch {
                // Treat a record that cannot be decoded as an unknown user.
                return V2Login(name: name, hash: [])
            }
        }
    }

    /// Reads users, roles or the auth status; reading users or roles requires the root role.
    package func readV2(
        _ account: V2Account, by client: V2Client,
        _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void
    ) -> (any ServiceCall)? {
        respondV2(isLinearizable: false, by: client, completion) { [self] () throws(CallFailure) in
            let read = { (reader: V2Reader) throws(V2Failure) in try reader.response(about: account)
            }
            let response =
                account == .authEnabled
                ? try readingV2(read) : try readingV2(.root, by: client, read)
            try admitV2(responseBytes: response.body.count, for: client)
            return response
        }
    }

    /// Submits a change of a user, a role or the auth status to the leader.
    ///
    /// - Parameter body: the request's JSON; nil for a deletion.
    package func changeV2(
        _ account: V2Account, _ body: [UInt8]?, by client: V2Client,
        _ completion: @escaping (Result<V2Response, RPCStatus>) -> Void
    ) -> any ServiceCall {
        let call = callV2(client, completion)
        do throws(CallFailure) {
            guard !context.status.peers.hasMemberWithoutV2 else {
                throw CallFailure(Self.usersUnsupportedByMember)
            }
            // Authorize first, so that unauthorized clients cannot cause parsing or hashing.
            let verdict = try authorizeV2(.root, by: client)
            // Limit the body's size, because a JSON list of short names takes ten times as much memory once parsed.
            guard verdict.refusal != nil || body?.count ?? 0 <= context.limits.responseBytesMax / 8
            else {
                context.note(.tooLarge, of: call)
                throw CallFailure(.requestTooLarge)
            }
            let change = verdict.refusal.map { .failure($0) } ?? Self.change(account, body)
            switch change {
            case .failure(let refusal): replicaClient.complete(call, V2Response(refusal).encoded())
            case .success(let change):
                guard let user = change.user, !user.password.isEmpty else {
                    try submit(change.command, for: call, by: client)
                    return call
                }
                try submit(user, change.command, for: call, by: client)
            }
        } catch {
            call.finish(error.status)
        }
        return call
    }

    /// Replaces a user's password with its hash, and submits the command to the leader.
    private func submit(
        _ user: V2User, _ command: V2Command, for call: InnerCall, by client: V2Client
    ) throws(CallFailure) {
        try users.hash(call, user.password, for: .userAdd) { (hash) throws(CallFailure) in
            var user = user
            var command = command
            user.password = hash
            command.value = Bytes(user.json)
            try self.submit(command, for: call, by: client)
        }
    }

    /// Parses a body, and runs etcd's checks in etcd's order; a returned user still has its plaintext password.
    private static func change(
        _ account: V2Account, _ body: [UInt8]?
    ) -> Result<(command: V2Command, user: V2User?), V2AccountRefusal> {
        var command = V2Command(body == nil ? .delete : .put, account: account)
        guard let body, account != .authEnabled else { return .success((command, nil)) }
        func refusal(_ text: String) -> Result<
            (command: V2Command, user: V2User?), V2AccountRefusal
        > {
            .failure(V2AccountRefusal(status: 400, text: text))
        }
        do throws(JSONError) {
            if case .user(let name) = account {
                let user = try V2User(json: body)
                guard user.name.utf8.elementsEqual(name.utf8) else {
                    return refusal("User JSON name does not match the name in the URL")
                }
                guard !user.isUpdate || (user.roles ?? []).isEmpty else {
                    return refusal("User JSON contains both roles and grant/revoke")
                }
                command.value = Bytes(user.json)
                return .success((command, user))
            }
            let role = try V2Role(json: body)
            guard case .role(let name) = account, role.name.utf8.elementsEqual(name.utf8) else {
                return refusal("Role JSON name does not match the name in the URL")
            }
            guard !role.isUpdate || role.permissions.isEmpty else {
                return refusal("Role JSON contains both permissions and grant/revoke")
            }
            command.value = Bytes(role.json)
            return .success((command, nil))
        } catch {
            return refusal("Invalid JSON in request body.")
        }
    }

    private static let usersUnsupportedByMember = RPCStatus(
        .unimplemented, "a member runs a release without users of API v2: upgrade all members")
}
