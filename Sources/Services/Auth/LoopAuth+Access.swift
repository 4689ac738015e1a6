// LoopAuth+Access.swift: checks a call against its caller's permissions.
// Belongs here: checks on local state. Never here: authentication (LoopAuth.swift), the requirements of methods
// (AccessTable.swift), delaying calls with unknown tokens (API/RequestRouter+Access.swift). Source: Rules.md A4-A9.

internal import Etcd
internal import Member

extension LoopAuth {
    /// The identity under which the leader executes a request.
    func principal(of credentials: Credentials) throws(CallFailure) -> Principal {
        guard try isEnabled(), let caller = try caller(credentials) else { return .anonymous }
        return .user(caller)
    }

    /// The calling user, for the audit log; nil if the call is anonymous or its token is invalid.
    func userName(of credentials: Credentials) -> String? {
        do throws(CallFailure) {
            guard case .user(let caller) = try principal(of: credentials) else { return nil }
            return String(decoding: caller.name, as: UTF8.self)
        } catch {
            // The call itself reports this error to the client.
            return nil
        }
    }

    /// Checks the part of a method's access requirement that does not depend on the request.
    func check(_ method: Method, _ caller: Caller?) throws(CallFailure) {
        do throws(EtcdError) {
            try state.check(method.access.requirement, caller)
        } catch {
            throw CallFailure(error)
        }
    }

    /// Checks a method's requirement against the current permissions, which may have changed since the call arrived.
    func check(_ method: Method, _ call: any ServiceCall) throws(CallFailure) {
        if try isEnabled() { try check(method, try caller(call.credentials)) }
    }

    /// Checks a method's requirement against permissions that are at least as new as `view`.
    func check(
        _ method: Method, _ call: any ServiceCall, reading view: StoreView
    ) throws(CallFailure) {
        guard !isAnonymous(method), try isEnabled(reading: view) else { return }
        try check(method, try caller(call.credentials))
    }

    /// Whether the operator allows a method without authentication.
    func isAnonymous(_ method: Method) -> Bool { settings.anonymousMethods.contains(method) }

    /// Checks a read of keys against permissions that are at least as new as `view`.
    func authorize(
        _ call: any ServiceCall, reading view: StoreView,
        _ check: (KeyAccess) throws(EtcdError) -> Void
    ) throws(CallFailure) {
        try view.checkComplete()
        guard try isEnabled(reading: view) else { return }
        try authorizeKeys(call, check)
    }

    /// Checks a read of keys against the permissions in the newest published state.
    func authorize(
        _ call: any ServiceCall, _ check: (KeyAccess) throws(EtcdError) -> Void
    ) throws(CallFailure) {
        guard try isEnabled() else { return }
        try authorizeKeys(call, check)
    }

    private func authorizeKeys(
        _ call: any ServiceCall, _ check: (KeyAccess) throws(EtcdError) -> Void
    ) throws(CallFailure) {
        let caller = try caller(call.credentials)
        do throws(EtcdError) {
            try check(KeyAccess(try state.checkUserAndRevision(caller)))
        } catch {
            throw CallFailure(error)
        }
    }
}

extension StoreView {
    /// Refuses a read that was admitted before a standby began to replace its data.
    func checkComplete() throws(CallFailure) {
        guard isComplete else { throw CallFailure(.standbyIncomplete) }
    }
}

extension AuthState {
    /// Checks the part of an access requirement that does not depend on the request.
    func check(_ need: AccessRequirement, _ caller: Caller?) throws(EtcdError) {
        switch need {
        case .nothing: return
        case .user, .alarm, .keys: _ = try checkUser(caller)
        case .root: try checkRoot(caller)
        // The handler checks that a non-root caller asks only about its own user or role (Rules.md A9).
        case .rootOrOwn: guard caller != nil else { throw .userNameEmpty }
        }
    }
}
