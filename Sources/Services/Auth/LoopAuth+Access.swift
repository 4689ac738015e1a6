// LoopAuth+Access.swift: a call of one event loop held against what its caller may do.
// Belongs here: refusals that this member can tell. Never here: who calls (LoopAuth.swift), what methods need
// (AccessTable.swift), when a call waits for its token (API/RequestRouter+Access.swift). Source: Rules.md A4-A9.

internal import Etcd
internal import Member

extension LoopAuth {
    /// On whose authority the leader is asked for something.
    func principal(of credentials: Credentials) throws(CallFailure) -> Principal {
        guard try isEnabled(), let caller = try caller(credentials) else { return .anonymous }
        return .user(caller)
    }

    /// The name of a caller, as the audit log tells it; nil where there is none, or no good token.
    func userName(of credentials: Credentials) -> String? {
        do throws(CallFailure) {
            guard case .user(let caller) = try principal(of: credentials) else { return nil }
            return String(decoding: caller.name, as: UTF8.self)
        } catch {
            // The call gets that error itself.
            return nil
        }
    }

    /// Refuses whoever does not have what a method needs, as far as that does not depend on the request.
    func check(_ method: Method, _ caller: Caller?) throws(CallFailure) {
        do throws(EtcdError) {
            try state.check(method.access.requirement, caller)
        } catch {
            throw CallFailure(error)
        }
    }

    /// The same for a call that may have waited since it came.
    func check(_ method: Method, _ call: any ServiceCall) throws(CallFailure) {
        if try isEnabled() { try check(method, try caller(call.credentials)) }
    }

    /// The same on a state that the call has pinned for reading, or on one that was pinned after it.
    func check(
        _ method: Method, _ call: any ServiceCall, reading view: StoreView
    ) throws(CallFailure) {
        guard !isAnonymous(method), try isEnabled(reading: view) else { return }
        try check(method, try caller(call.credentials))
    }

    /// Whether the operator lets anybody call a method.
    func isAnonymous(_ method: Method) -> Bool { settings.anonymousMethods.contains(method) }

    /// Refuses a read of keys that the caller may not see, on the state that it reads.
    func authorize(
        _ call: any ServiceCall, reading view: StoreView,
        _ check: (KeyAccess) throws(EtcdError) -> Void
    ) throws(CallFailure) {
        guard try isEnabled(reading: view) else { return }
        try authorizeKeys(call, check)
    }

    /// Refuses a read of keys that the caller may not see, by what is published now.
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

extension AuthState {
    /// Refuses whoever does not have what a need asks for, as far as that does not depend on the request.
    func check(_ need: AccessRequirement, _ caller: Caller?) throws(EtcdError) {
        switch need {
        case .nothing: return
        case .user, .alarm, .keys: _ = try checkUser(caller)
        case .root: try checkRoot(caller)
        // What is asked about decides (A9); that there is a caller does not depend on it.
        case .rootOrOwn: guard caller != nil else { throw .userNameEmpty }
        }
    }
}
