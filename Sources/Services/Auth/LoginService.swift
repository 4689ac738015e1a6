// LoginService.swift: the Authenticate method, which exchanges a password for a token.
// Belongs here: verifying each password only once, issuing tokens. Never here: limits on hashing (HashingSlots.swift),
// validating tokens (LoopAuth.swift). Source: Rules.md A3, A4, A14.
//
//   wait for a read index --> verify the password --> commit a login (simple token) or sign a JWT --> respond
// Recently verified passwords are cached. Any other is hashed on another thread, once for all calls that sent it.
//
// Avoid refusing logins: Go's client logs in for each stream that it opens, and a refusal can close its watches.

internal import Etcd
internal import Member
internal import Storage

/// Handles the logins of one event loop; confined to that loop.
final class LoginService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private var checks: PasswordChecks

    init(context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        checks = PasswordChecks(context.memory)
    }

    /// Drops the waiting logins when the event loop has stopped.
    func abandon() { checks = PasswordChecks(context.memory) }

    var handlers: [Method: MethodHandler] { [.authenticate: MethodHandler(authenticate)] }

    private func authenticate(
        _ call: any ServiceCall, _ request: AuthenticateRequest
    ) throws(CallFailure) {
        // A stalled member cannot catch up with the log, so it refuses logins. After `tooManyPasswords` clients try the
        // next member; after "no leader" they would abandon their watches.
        guard !context.status.appends.isStalled else { throw CallFailure(.tooManyPasswords) }
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            guard try auth.isEnabled() else { throw CallFailure(.authNotEnabled) }
            try checkPassword(call, request)
        }
    }

    // MARK: passwords

    private func checkPassword(
        _ call: any ServiceCall, _ request: AuthenticateRequest
    ) throws(CallFailure) {
        let name = request.name.utf8Bytes
        let user = auth.state.user(name)
        let revision = auth.state.revision
        if let user, user.hasNoPassword { throw CallFailure(.noPasswordUser) }
        try check(request.password.utf8Bytes, user?.hash ?? [], of: name, for: call) {
            () throws(CallFailure) in
            guard let user else { throw CallFailure(.authenticationFailed) }
            try self.logIn(call, user, asOf: revision)
        }
    }

    /// Calls `next` if the password matches the stored hash, and otherwise fails the call.
    ///
    /// - Parameter hash: empty if the user does not exist.
    func check(
        _ password: [UInt8], _ hash: [UInt8], of name: [UInt8], for call: any ServiceCall,
        then next: @escaping () throws(CallFailure) -> Void
    ) throws(CallFailure) {
        let digest = auth.settings.passwords.digest(name: name, hash: hash, password: password)
        if !hash.isEmpty,
            auth.settings.passwords.renewIfPresent(digest, now: context.environment.now)
        {
            return try next()
        }
        let login = PasswordCheck.Login(
            call: call, byteCount: name.count + password.count + AuthLimits.waitingLoginCost,
            next: next)
        if let check = checks[digest] {
            guard checks.add(login, to: check) else { throw CallFailure(.tooManyPasswords) }
            check.slot?.join(call)
            return
        }
        // Hash for an unknown user too, so that the call takes as long as a wrong password at the configured cost.
        let compared = hash.isEmpty ? PasswordHash.dummy(cost: auth.settings.bcryptCost) : hash
        let check = PasswordCheck(digest: digest, host: call.host) {
            #if SIMULATION
                if ServerBug.anyPassword.isPlanted { return true }
            #endif
            return PasswordHash.matches(password, compared) && !hash.isEmpty
        }
        guard checks.add(login, to: check) else { throw CallFailure(.tooManyPasswords) }
        compare(check)
    }

    /// Verifies a password on another thread, or polls while another event loop verifies the same password.
    private func compare(_ check: PasswordCheck) {
        let cache = auth.settings.passwords
        let now = context.environment.now
        let callers = check.logins.map { $0.call }.filter { $0.isOpen }
        // Check the cache again, because another loop may have verified the password since the last lookup.
        guard !callers.isEmpty, !cache.renewIfPresent(check.digest, now: now) else {
            return finish(check, nil)
        }
        switch auth.settings.hashing.acquire(for: check.host, comparing: check.digest) {
        case .full: finish(check, .tooManyPasswords)
        case .alreadyInProgress:
            context.environment.after(milliseconds: AuthLimits.hashPollMilliseconds) { [self] in
                compare(check)
            }
        case .slot(let slot):
            check.slot = slot
            for call in callers { slot.join(call) }
            let digest = check.digest
            let matches = check.matches
            let work: @Sendable () -> [UInt8]? = {
                slot.use {
                    let isCorrect = matches()
                    // Cache the result before the slot is freed, or a polling loop could hash the password again.
                    if isCorrect { cache.add(digest, now: now) }
                    return [isCorrect ? 1 : 0]
                }
            }
            let isAccepted = context.environment.compute(work) { [self] result in
                check.slot = nil
                // Nil means that the job was skipped because no call was waiting. Retry: one may have joined since.
                guard let result else { return compare(check) }
                finish(check, result == [1] ? nil : .authenticationFailed)
            }
            guard !isAccepted else { return }
            slot.release()
            finish(check, .tooManyPasswords)
        }
    }

    /// Resumes all calls that waited for a check, or fails them if `refusal` is not nil.
    private func finish(_ check: PasswordCheck, _ refusal: EtcdError?) {
        for login in checks.end(check) where login.call.isOpen {
            login.call.work = .none
            do throws(CallFailure) {
                if let refusal { throw CallFailure(refusal) }
                try login.next()
            } catch {
                replicaClient.end(login.call, error.status)
            }
        }
    }

    // MARK: tokens

    /// Issues a token to a user whose password was verified.
    ///
    /// - Parameter revision: the auth revision at which the hash was read; the password may have changed since.
    private func logIn(
        _ call: any ServiceCall, _ user: AuthUserRow, asOf revision: UInt64
    ) throws(CallFailure) {
        switch auth.settings.tokens {
        case .simple:
            let secret = auth.makeSecret()
            let login = LoginRequest.with {
                $0.name = String(decoding: user.name, as: UTF8.self)
                $0.hash = Bytes(user.hash)
                $0.digest = Bytes(SHA256.of(secret.utf8Bytes))
            }
            try replicaClient.submit(call, .auth(.login(login)), 0, purpose: .login(secret: secret))
        case .jwt(let provider):
            guard provider.canSign else { throw CallFailure(.verifyOnlyKey) }
            let now = context.environment.wallClockSeconds
            let name = user.name
            // Signing is not subject to the per-host limit on hashing, because it requires a correct password.
            try replicaClient.compute(
                call, { provider.sign(user: name, revision: revision, now: now) },
                then: { [self] (token) throws(CallFailure) in
                    guard let token else { throw CallFailure(.authenticationFailed) }
                    respond(
                        call, token: String(decoding: token, as: UTF8.self),
                        header: context.newestHeader)
                })
        case .none: throw CallFailure(.authenticationFailed)
        }
    }

    /// Sends the client its token once the login is committed.
    func loggedIn(_ call: any ServiceCall, secret: String, _ message: [UInt8]) {
        guard call.isOpen else { return }
        do throws(WireError) {
            // The leader's token is only the public part, which is the log index of the login.
            let login = try ReceivedAuthenticateResponse(decoding: message)
            respond(call, token: "\(secret).\(login.token)", header: login.header)
        } catch {
            call.finish(error.unaryStatus)
        }
    }

    private func respond(_ call: any ServiceCall, token: String, header: ResponseHeader) {
        var writer = ProtoWriter()
        writer.authenticateResponse(header, token: token)
        replicaClient.complete(call, writer.take())
    }
}
