// AdminClient.swift: a client that creates users, grants and revokes permissions, and toggles authentication.
// Belongs here: its requests, each retried until applied. Never here: checking access (Checkers/GrantChecker.swift).

@testable import Calls
@testable import Etcd

/// One administrator, with the role "root".
final class AdminClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let workload: Workload
    private let users: [UserClient]
    private var isStopped = false
    private(set) var isBusy = false
    /// Indexes of the grants that have not been revoked, oldest first.
    private var held: [Int] = []

    /// The maximum number of grants in effect at a time.
    private static let heldMax = 8

    init(world: World, workload: Workload, users: [UserClient]) {
        self.world = world
        self.workload = workload
        self.users = users
    }

    func start() {
        var steps: [(Method, [UInt8])] = []
        let options = UserAddOptions(noPassword: true)
        steps.append((.userAdd, AuthUserAddRequest(name: "root", options: options).encoded()))
        steps.append((.userGrantRole, AuthUserRoleRequest(user: "root", role: "root").encoded()))
        for user in users {
            let add = AuthUserAddRequest(name: user.name, password: user.password)
            steps.append((.userAdd, add.encoded()))
            steps.append((.roleAdd, AuthNameRequest(name: user.role).encoded()))
            let grant = AuthUserRoleRequest(user: user.name, role: user.role)
            steps.append((.userGrantRole, grant.encoded()))
        }
        perform(steps[...])
    }

    func stop() { isStopped = true }

    private func perform(_ steps: ArraySlice<(Method, [UInt8])>) {
        guard let (method, message) = steps.first else { return enable() }
        change(method, message) { [self] _ in perform(steps.dropFirst()) }
    }

    private func scheduleNext() {
        world.schedule(after: world.clientRandom.heavyTail(mean: workload["every"])) { [self] in
            if !isStopped { act() }
        }
    }

    private func act() {
        if world.clientRandom.chance(percent: 4) { return disable() }
        let isFull = held.count >= Self.heldMax
        if isFull || held.count > 2 && world.clientRandom.chance(percent: 50) {
            return revokePermission()
        }
        grantPermission()
    }

    // MARK: changes

    private func grantPermission() {
        let number = world.clients.grants.grants.count
        let user = world.clientRandom.below(users.count)
        let kind = world.clientRandom.pick(GrantHistory.Kind.allCases) ?? .read
        let span = KeySpan(Array("a\(number).".utf8), end: Array("a\(number)/".utf8))
        world.clients.grants.grants.append(.init(user: user, kind: kind, span: span))
        let permission = WirePermission(
            kind: kind.rawValue, key: Bytes(span.key), rangeEnd: Bytes(span.end))
        let request = AuthRoleGrantPermissionRequest(
            role: users[user].role, permission: permission)
        change(.roleGrantPermission, request.encoded()) { [self] applied in
            world.clients.grants.grants[number].grantedAt = world.now.microseconds
            world.clients.grants.grants[number].grantedRevision = applied.revision
            world.clients.grants.grants[number].isUncertain = applied.isRepeated
            held.append(number)
            scheduleNext()
        }
    }

    private func revokePermission() {
        let number = held.remove(at: world.clientRandom.below(held.count))
        let grant = world.clients.grants.grants[number]
        let request = AuthRoleRevokePermissionRequest(
            role: users[grant.user].role, key: Bytes(grant.span.key),
            rangeEnd: Bytes(grant.span.end))
        world.clients.grants.grants[number].revokeBegan = world.now.microseconds
        change(.roleRevokePermission, request.encoded()) { [self] applied in
            world.clients.grants.grants[number].revokedAt = world.now.microseconds
            world.clients.grants.grants[number].revokedRevision = applied.revision
            scheduleNext()
        }
        // Make the user's requests race with the revocation.
        users[grant.user].useBeforeRevoke(number)
    }

    private func enable() {
        change(.authEnable, []) { [self] applied in
            let last = world.clients.grants.authDisabledPeriods.count - 1
            world.clients.grants.authDisabledPeriods[last].to = world.now.microseconds
            world.clients.grants.authDisabledPeriods[last].revision = applied.revision ?? .max
            scheduleNext()
        }
    }

    private func disable() {
        world.clients.grants.authDisabledPeriods.append((world.now.microseconds, nil, 0))
        change(.authDisable, []) { [self] applied in
            // An earlier attempt with an unknown outcome could still turn authentication off at any later time, so do
            // not enable it again.
            guard !applied.isRepeated else { return scheduleNext() }
            enable()
        }
    }

    // MARK: requests

    /// The result of an auth change that is known to have been applied.
    private struct AppliedChange {
        /// The revision in the response; nil if an earlier attempt had already applied the change.
        let revision: Int64?
        /// Whether an earlier attempt had an unknown outcome.
        let isRepeated: Bool
    }

    /// Retries a request until the change is known to have been applied.
    private func change(
        _ method: Method, _ message: [UInt8], isRepeated: Bool = false,
        _ done: @escaping (AppliedChange) -> Void
    ) {
        isBusy = true
        let machine = world.clientRandom.below(world.nodes.count)
        world.clients.ask(machine, method, message, timeout: .seconds(4)) { [self] reply in
            isBusy = false
            var isLost = isRepeated
            switch reply {
            case .message(let bytes):
                return done(AppliedChange(revision: revision(bytes), isRepeated: isRepeated))
            case .status(let status):
                switch EtcdError(rawValue: status.message) {
                case .userExists, .roleExists, .permissionNotGranted:
                    return done(AppliedChange(revision: nil, isRepeated: isRepeated))
                default: isLost = isLost || !status.isDefinite
                }
            case .timeout: isLost = true
            }
            world.schedule(after: .milliseconds(100)) { [self] in
                if !isStopped { change(method, message, isRepeated: isLost, done) }
            }
        }
    }

    private func revision(_ bytes: [UInt8]) -> Int64? {
        do throws(WireError) {
            return try ReceivedHeaderResponse(decoding: bytes).revision
        } catch {
            world.fail("codec", "the response to an auth change cannot be read: \(error)")
            return nil
        }
    }
}
