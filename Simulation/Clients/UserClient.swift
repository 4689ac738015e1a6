// UserClient.swift: a password user that reads, writes and watches keys, with and without permission.
// Belongs here: login, requests, recording outcomes. Never here: checking them (Checkers/GrantChecker.swift).

@testable import Calls
@testable import Etcd

final class UserClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let client: Int
    private let user: Int
    private let workload: Workload
    private var machine: Int
    private var token: String?
    /// When the current token was requested.
    private var loginRequestedAt: UInt64 = 0
    /// Decides when to try a wrong password or a root-only request.
    private var random: RandomStream
    private var count = 0
    private var isStopped = false
    private(set) var isBusy = false

    init(world: World, client: Int, user: Int, workload: Workload) {
        self.world = world
        self.client = client
        self.user = user
        self.workload = workload
        random = world.clients.randomStream(of: client)
        machine = client % world.setup.members
    }

    var name: String { "u\(user)" }
    var role: String { "r\(user)" }
    var password: String { "secret \(user)" }

    func start() { think() }

    func stop() { isStopped = true }

    private func think() {
        world.schedule(after: world.clientRandom.heavyTail(mean: workload["think"])) { [self] in
            guard !isStopped, !isBusy else { return }
            if token == nil { logIn() } else { act(on: choice()) }
        }
    }

    /// Uses a permission once more, concurrently with its revocation.
    func useBeforeRevoke(_ grant: Int) {
        guard !isBusy, !isStopped, token != nil else { return }
        isBusy = true
        world.schedule(after: world.clientRandom.within(0...600)) { [self] in
            ask(grant, .write, .put(put(grant)))
        }
    }

    private func logIn() {
        isBusy = true
        let requestedAt = world.now.microseconds
        let hasWrongPassword = random.chance(percent: 5)
        let request = AuthenticateRequest(
            name: name, password: hasWrongPassword ? "guessed" : password)
        world.clients.ask(machine, .authenticate, request.encoded(), timeout: .seconds(5)) {
            [self] reply in
            isBusy = false
            switch reply {
            case .message where hasWrongPassword:
                recordSuspectLogin(requestedAt, hasWrongPassword: true)
            case .message(let bytes):
                loginRequestedAt = requestedAt
                storeToken(bytes)
            case .status, .timeout: switchMachine()
            }
            world.schedule(after: .milliseconds(100)) { [self] in think() }
        }
    }

    private func recordSuspectLogin(_ requestedAt: UInt64, hasWrongPassword: Bool) {
        world.clients.grants.suspectLogins.append(
            GrantHistory.SuspectLogin(
                user: user, requestedAt: requestedAt, ended: world.now.microseconds,
                hasWrongPassword: hasWrongPassword))
    }

    /// Discards a token that a member rejected, and unless `isLocal` records the rejection for `GrantChecker`.
    ///
    /// - Parameter isLocal: whether the member checked the token against its local state. A lagging member may not have
    ///   applied the login yet, so such a rejection is not suspect.
    private func loseToken(isLocal: Bool) {
        token = nil
        if !isLocal { recordSuspectLogin(loginRequestedAt, hasWrongPassword: false) }
    }

    private func storeToken(_ bytes: [UInt8]) {
        do throws(WireError) {
            token = try ReceivedAuthenticateResponse(decoding: bytes).token
            world.marks.reach(.loggedIn)
        } catch {
            world.fail("codec", "the response to a login cannot be read: \(error)")
        }
    }

    private func switchMachine() { machine = world.clientRandom.below(world.nodes.count) }

    // MARK: choosing requests

    /// Picks one of the 16 newest grants, usually one of this user's own.
    private func choice() -> Int? {
        let grants = world.clients.grants.grants
        let newest = Array(grants.indices.suffix(16))
        // Prefer grants that are still valid.
        let own = newest.filter { grants[$0].user == user && grants[$0].revokedAt == nil }
        guard world.clientRandom.chance(percent: 70), !own.isEmpty else {
            return world.clientRandom.pick(newest)
        }
        return world.clientRandom.pick(own)
    }

    private func key(_ grant: Int) -> [UInt8] {
        world.clients.grants.grants[grant].span.key
            + Array("\(world.clientRandom.below(3))".utf8)
    }

    private func put(_ grant: Int) -> Put {
        count += 1
        return Put(key(grant), Array("\(client).\(count)".utf8))
    }

    private func act(on grant: Int?) {
        guard let grant else { return think() }
        isBusy = true
        if random.chance(percent: 2) { return addUser(grant) }
        let span = world.clients.grants.grants[grant].span
        // This range includes the first key past the granted range.
        let wide = KeySpan(span.key, end: span.end + [0])
        switch world.clientRandom.below(10) {
        case 0: ask(grant, .read, .range(RangeRead(span)))
        case 1: ask(grant, .read, .range(RangeRead(KeySpan(key(grant)), serializable: true)))
        case 2: ask(grant, .read, .range(RangeRead(wide)), exceedsGrant: true)
        case 3: ask(grant, .write, .deleteRange(DeleteRange(wide)), exceedsGrant: true)
        case 4: ask(grant, .write, .deleteRange(DeleteRange(span)))
        case 5:
            var put = put(grant)
            put.previous = true
            ask(grant, .readWrite, .put(put))
        case 6:
            let condition = Compare(KeySpan(key(grant)), .greater, .version(0))
            let read = TxnStep.range(RangeRead(span))
            ask(
                grant, .readWrite,
                .txn(
                    Txn(
                        compares: [condition], success: [.put(put(grant)), read],
                        failure: [read])))
        case 7:
            let inner = Txn(success: [.put(put(grant))])
            ask(grant, .write, .txn(Txn(success: [.txn(inner)])))
        case 8: watch(grant, span)
        default: ask(grant, .write, .put(put(grant)))
        }
    }

    // MARK: sending requests and recording outcomes

    private func ask(
        _ grant: Int, _ need: GrantHistory.Kind, _ request: Request, exceedsGrant: Bool = false
    ) {
        let invoked = world.now.microseconds
        var isLocal = false
        if case .range(let read) = request { isLocal = read.serializable }
        world.clients.run(client, machine, request, timeout: .seconds(5), token: token) {
            [self] outcome in
            isBusy = false
            let revision: Int64?
            switch outcome {
            case .answered(_, let response): revision = response.revision
            case .refused(_, .other(EtcdError.permissionDenied.rawValue)): revision = nil
            case .refused(_, .other(EtcdError.invalidAuthToken.rawValue)):
                loseToken(isLocal: isLocal)
                return think()
            case .refused, .unknown:
                switchMachine()
                return think()
            }
            note(
                GrantHistory.Use(
                    user: user, invoked: invoked, ended: world.now.microseconds, grant: grant,
                    need: need, exceedsGrant: exceedsGrant, isLocal: isLocal, revision: revision,
                    text: "\(request.method)"))
            think()
        }
    }

    private func note(_ use: GrantHistory.Use) {
        world.marks.reach(use.revision == nil ? .accessRefused : .accessGranted)
        world.clients.grants.uses.append(use)
    }

    /// Tries to add a user, which only the role "root" may do.
    private func addUser(_ grant: Int) {
        count += 1
        let invoked = world.now.microseconds
        let options = UserAddOptions(noPassword: true)
        let request = AuthUserAddRequest(name: "\(name).\(count)", options: options)
        world.clients.ask(
            machine, .userAdd, request.encoded(), timeout: .seconds(5), token: token
        ) { [self] reply in
            isBusy = false
            var error: EtcdError?
            if case .status(let status) = reply { error = EtcdError(rawValue: status.message) }
            switch (reply, error) {
            case (.message, _), (_, .permissionDenied):
                note(
                    GrantHistory.Use(
                        user: user, invoked: invoked, ended: world.now.microseconds, grant: grant,
                        need: .write, exceedsGrant: true, isLocal: false,
                        revision: error == nil ? 0 : nil, text: "userAdd"))
            case (_, .invalidAuthToken): loseToken(isLocal: false)
            default: switchMachine()
            }
            think()
        }
    }

    /// Opens a watch and closes it once the member has accepted or denied it.
    private func watch(_ grant: Int, _ span: KeySpan) {
        var request = WatchCreateRequest()
        request.key = Bytes(span.key)
        request.rangeEnd = Bytes(span.end)
        let invoked = world.now.microseconds
        var call: SimulatedCall?
        let end: (ReceivedWatchResponse?) -> Void = { [self] response in
            guard let open = call else { return }
            call = nil
            open.cancel()
            isBusy = false
            if let response, response.created {
                note(response, of: grant, invoked)
            } else {
                switchMachine()
            }
            think()
        }
        call = world.clients.call(
            machine, .watch, WatchRequest.create(request).encoded(), token: token
        ) { [self] bytes in
            do throws(WireError) {
                end(try ReceivedWatchResponse(decoding: bytes))
            } catch {
                world.fail("codec", "a watch response cannot be read: \(error)")
            }
        } onEnd: { _ in
            end(nil)
        }
        world.schedule(after: .seconds(5)) { end(nil) }
    }

    /// Records whether a watch was allowed; a denial carries the revision at which permissions were checked.
    private func note(_ response: ReceivedWatchResponse, of grant: Int, _ invoked: UInt64) {
        let reason = response.cancelReason
        if response.canceled, reason.hasSuffix(EtcdError.invalidAuthToken.rawValue) {
            return loseToken(isLocal: true)
        }
        var use = GrantHistory.Use(
            user: user, invoked: invoked, ended: world.now.microseconds, grant: grant, need: .read,
            exceedsGrant: false, isLocal: true,
            revision: response.canceled ? nil : response.revision,
            text: "watch")
        if reason.hasSuffix(EtcdError.permissionDenied.rawValue) {
            use.refusedRevision = response.revision
        }
        note(use)
    }
}
