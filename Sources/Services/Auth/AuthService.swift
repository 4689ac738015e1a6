// AuthService.swift: the handlers of the Auth service.
// Belongs here: hashing passwords before forwarding, local reads. Never here: logins (LoginService.swift), validating
// and executing changes (Executor+Auth.swift). Source: Rules.md A1, A2, A9, A14.
//
// A password never leaves this member: the log and other members see only its hash.

internal import Etcd
internal import Member
internal import Storage

final class AuthService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let pacer: ReadPacer

    init(
        context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth,
        pacer: ReadPacer
    ) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        self.pacer = pacer
    }

    var handlers: [Method: MethodHandler] {
        [
            .authEnable: MethodHandler(enable), .authDisable: MethodHandler(disable),
            .authStatus: MethodHandler(status),
            .userAdd: MethodHandler(addUser), .userGet: MethodHandler(getUser),
            .userList: MethodHandler(listUsers),
            .userDelete: MethodHandler(by: replicaClient) { .auth(.deleteUser($0)) },
            .userChangePassword: MethodHandler(changePassword),
            .userGrantRole: MethodHandler(by: replicaClient) { .auth(.grantRole($0)) },
            .userRevokeRole: MethodHandler(by: replicaClient) { .auth(.revokeRole($0)) },
            .roleAdd: MethodHandler(by: replicaClient) { .auth(.addRole($0)) },
            .roleGet: MethodHandler(getRole), .roleList: MethodHandler(listRoles),
            .roleDelete: MethodHandler(by: replicaClient) { .auth(.deleteRole($0)) },
            .roleGrantPermission: MethodHandler(by: replicaClient) { .auth(.grantPermission($0)) },
            .roleRevokePermission: MethodHandler(by: replicaClient) {
                .auth(.revokePermission($0))
            },
        ]
    }

    private func enable(_ call: any ServiceCall) throws(CallFailure) {
        try replicaClient.submit(call, .auth(.enable), 0)
    }

    private func disable(_ call: any ServiceCall) throws(CallFailure) {
        try replicaClient.submit(call, .auth(.disable), 0)
    }

    // MARK: local reads

    private func status(_ call: any ServiceCall) throws(CallFailure) {
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            let isEnabled = try auth.isEnabled()
            var writer = ProtoWriter()
            writer.authStatusResponse(
                context.newestHeader, isEnabled: isEnabled, revision: auth.state.revision)
            replicaClient.complete(call, writer.take())
        }
    }

    private func listUsers(_ call: any ServiceCall) throws(CallFailure) {
        try readAuth(call, .userList) { [context] (state, _) throws(EtcdError) in
            var writer = ProtoWriter()
            writer.authNamesResponse(context.newestHeader, names: state.users.map(\.name))
            return writer.take()
        }
    }

    private func listRoles(_ call: any ServiceCall) throws(CallFailure) {
        try readAuth(call, .roleList) { [context] (state, _) throws(EtcdError) in
            var writer = ProtoWriter()
            writer.authNamesResponse(context.newestHeader, names: state.roles.map(\.name))
            return writer.take()
        }
    }

    private func getUser(_ call: any ServiceCall, _ request: AuthNameRequest) throws(CallFailure) {
        let name = request.name.utf8Bytes
        try readAuth(call, .userGet) { [context] (state, caller) throws(EtcdError) in
            if state.isEnabled { try state.checkRoot(caller, orIsUser: name) }
            guard let user = state.user(name) else { throw .userNotFound }
            var writer = ProtoWriter()
            writer.authNamesResponse(context.newestHeader, names: user.roles)
            return writer.take()
        }
    }

    private func getRole(_ call: any ServiceCall, _ request: AuthNameRequest) throws(CallFailure) {
        let name = request.name.utf8Bytes
        try readAuth(call, .roleGet) { [context] (state, caller) throws(EtcdError) in
            if state.isEnabled { try state.checkRoot(caller, orHasRole: name) }
            guard let role = state.role(name) else { throw .roleNotFound }
            // The role "root" stores no permissions, so report its implicit one: read and write access to all keys.
            let permissions =
                name == AuthState.root
                ? [
                    .with {
                        $0.kind = 2
                        $0.rangeEnd = [0]
                    }
                ]
                : role.permissions.map(WirePermission.init)
            var writer = ProtoWriter()
            writer.authRoleGetResponse(context.newestHeader, permissions: permissions)
            return writer.take()
        }
    }

    /// Responds to a call with a linearizable read of the users and roles.
    private func readAuth(
        _ call: any ServiceCall, _ method: Method,
        _ body: @escaping (AuthState, Caller?) throws(EtcdError) -> [UInt8]
    ) throws(CallFailure) {
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            try pacer.respond(to: call) { [self] () throws(CallFailure) in
                let caller = try auth.isEnabled() ? auth.caller(call.credentials) : nil
                let state = auth.state
                do throws(EtcdError) {
                    if state.isEnabled { try state.check(method.access.requirement, caller) }
                    return try body(state, caller)
                } catch {
                    throw CallFailure(error)
                }
            }
        }
    }

    // MARK: passwords

    private func addUser(
        _ call: any ServiceCall, _ request: AuthUserAddRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        // The closure below must capture only the size, because the encoded message contains the password.
        let byteCount = message.count
        var stored = request
        stored.password = ""
        stored.hashedPassword = ""
        guard !request.options.noPassword else {
            return try replicaClient.submit(call, .auth(.addUser(stored)), byteCount)
        }
        try hash(call, request.password, for: .userAdd) {
            [replicaClient] (hash) throws(CallFailure) in
            stored.hashedPassword = hash
            try replicaClient.submit(call, .auth(.addUser(stored)), byteCount)
        }
    }

    private func changePassword(
        _ call: any ServiceCall, _ request: AuthUserChangePasswordRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        // The closure below must capture only the size, because the encoded message contains the password.
        let byteCount = message.count
        var stored = request
        stored.password = ""
        if request.password.isEmpty {
            stored.hashedPassword = try Self.checkedHash(request.hashedPassword)
            return try replicaClient.submit(call, .auth(.changePassword(stored)), byteCount)
        }
        try hash(call, request.password, for: .userChangePassword) {
            [replicaClient] (hash) throws(CallFailure) in
            stored.hashedPassword = hash
            try replicaClient.submit(call, .auth(.changePassword(stored)), byteCount)
        }
    }

    /// Validates a client-supplied bcrypt hash in base64; an empty hash disables password logins for the user.
    private static func checkedHash(_ base64: String) throws(CallFailure) -> String {
        guard let hash = Base64.decode(base64.utf8Bytes) else {
            throw CallFailure(.noPasswordUser)
        }
        guard hash.isEmpty || PasswordHash.isHash(hash) else {
            throw CallFailure(.invalidPasswordHash)
        }
        return String(decoding: hash, as: UTF8.self)
    }

    /// Hashes a password on another thread, if the caller is allowed to call `method`.
    func hash(
        _ call: any ServiceCall, _ password: String, for method: Method,
        then next: @escaping (String) throws(CallFailure) -> Void
    ) throws(CallFailure) {
        let bytes = password.utf8Bytes
        guard bytes.count <= AuthLimits.passwordBytesMax else {
            throw CallFailure(.passwordTooLong)
        }
        guard !bytes.contains(0) else { throw CallFailure(.passwordContainsNUL) }
        // Hashing is expensive, so check the permission first.
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            try auth.check(method, call)
            let cost = auth.settings.bcryptCost
            let salt = auth.randomBytes(PasswordHash.saltBytes)
            let slots = auth.settings.hashing
            guard case .slot(let slot) = slots.acquire(for: call.host) else {
                throw CallFailure(.tooManyPasswords)
            }
            try replicaClient.compute(
                call, in: slot, { PasswordHash.make(bytes, cost: cost, salt: salt) },
                then: { (hash) throws(CallFailure) in
                    guard let hash else { throw CallFailure(.tooManyRequests) }
                    try next(String(decoding: hash, as: UTF8.self))
                })
        }
    }
}
