// SourceLink.swift: one member's connection to the source for relayed requests, with its login.
// Belongs here: when the connection may be used. Never here: choosing one (SourceLinks.swift), clients' requests.

internal import Calls
internal import Etcd
internal import Member
internal import Settings

/// What a connection must find, by the standby's own state.
struct ExpectedSource {
    /// What shows that a cluster with the right ID is the one that the leader follows.
    enum Proof {
        case witness
        case newestChange(KeyPage)
    }

    let clusterID: UInt64
    let witness: Int64
    /// The minimum Raft term and revision.
    let term: UInt64
    let revision: Int64
    let hasUsers: Bool
    let proof: () throws(StandbyFailure) -> Proof
}

/// Proves continually that its connection leads to the standby's source, and that this has a quorum.
final class SourceLink {
    enum State: Equatable {
        case proving, proven
        /// It takes no further call, although its open ones may still succeed.
        case retired(StandbyFailure)
        case closed(StandbyFailure)
    }

    private enum OwnCall {
        case login
        case heartbeat(term: UInt64, revision: Int64)
        case proof(ExpectedSource.Proof)
    }

    /// The bounds of the time for which a heartbeat may be open before other members are dialed.
    private static let patienceMilliseconds: ClosedRange<UInt64> = 1000...7000
    private static let loginMilliseconds: UInt64 = 5000
    private static let statusMilliseconds: UInt64 = 1000
    private static let ownNumber: UInt64 = 0
    private static let statusNumber: UInt64 = 1
    static let firstClientNumber: UInt64 = 2
    static let silence = StandbyFailure.disconnected(
        "no response: the member hangs, or has no quorum")

    let endpoint: EndpointURL
    let witness: Int64
    private(set) var state = State.proving
    /// Whether the source has compacted the proof; no write is sent until the standby has followed it.
    private(set) var lacksProof = false
    private var isProofDue = false
    private(set) var token = ""
    /// The last heartbeat that has succeeded.
    private(set) var heartbeat: (sent: Tick, revision: Int64)?
    /// The duration of the slowest recent heartbeat, which shrinks with each faster one.
    private(set) var slowestMilliseconds: UInt64 = 0
    private(set) var status: StatusResponse?
    private let connection: any SourceConnection
    private let loginRequest: [UInt8]?
    private var needsLogin: Bool
    private var lastLogin: Tick
    private var own: (call: OwnCall, sent: Tick)?
    private var unconfirmedSince: Tick?
    private var nextHeartbeat: Tick
    /// Nil while a request for the status is open.
    private var nextStatus: Tick?

    init(
        connection: any SourceConnection, to endpoint: EndpointURL, witness: Int64,
        settings: StandbySettings,
        now: Tick
    ) {
        self.connection = connection
        self.endpoint = endpoint
        self.witness = witness
        loginRequest = settings.loginRequest
        needsLogin = loginRequest != nil
        lastLogin = now
        nextHeartbeat = now
        nextStatus = now
    }

    var failure: StandbyFailure? {
        switch state {
        case .proving, .proven: nil
        case .retired(let failure), .closed(let failure): failure
        }
    }

    var isReady: Bool { state == .proven && !needsLogin }

    /// Whether a heartbeat takes much longer than the last ones did.
    func isOverdue(at now: Tick) -> Bool {
        let bounds = Self.patienceMilliseconds
        let patience = min(
            max(3 * slowestMilliseconds, bounds.lowerBound), bounds.upperBound)
        return now.since(unconfirmedSince ?? now) >= patience
    }

    func send(_ number: UInt64, _ method: Method, _ request: [UInt8]) {
        connection.send(number, method, request, token: token)
    }

    /// Logs in again after the source has rejected `token`; returns false if a login cannot help.
    func renew(_ token: String, after status: RPCStatus) -> Bool {
        guard loginRequest != nil, status.asksForLogin else { return false }
        if token == self.token { needsLogin = true }
        return true
    }

    func retire(_ reason: StandbyFailure, now: Tick) {
        if failure == nil {
            state = .retired(reason)
            unconfirmedSince = unconfirmedSince ?? now
        }
    }

    /// Makes the link's own calls, and returns the clients' calls that have ended.
    func step(_ expected: ExpectedSource, now: Tick) -> [(number: UInt64, outcome: RequestOutcome)]
    {
        var replies: [(number: UInt64, outcome: RequestOutcome)] = []
        do throws(StandbyFailure) {
            replies = try connection.receive()
        } catch {
            state = .closed(error)
        }
        do throws(StandbyFailure) {
            if failure == nil { try advance(replies, expected, now: now) }
        } catch {
            retire(error, now: now)
        }
        if now.since(unconfirmedSince ?? now) >= Heartbeat.silenceMillisecondsMax {
            state = .closed(failure ?? Self.silence)
        }
        return replies.filter { $0.number >= Self.firstClientNumber }
    }

    private func advance(
        _ replies: [(number: UInt64, outcome: RequestOutcome)], _ expected: ExpectedSource,
        now: Tick
    ) throws(StandbyFailure) {
        guard witness == expected.witness else { throw .interrupted }
        for (number, outcome) in replies {
            if case .notTaken = outcome { _ = try outcome.get() }
            if number == Self.ownNumber {
                try take(outcome, clusterID: expected.clusterID, now: now)
            }
            guard number == Self.statusNumber else { continue }
            nextStatus = now.advanced(milliseconds: Self.statusMilliseconds)
            if case .message = outcome { status = try outcome.decoded() as StatusResponse }
        }
        // Only a login shows that the source has disabled authentication, because it then ignores tokens.
        if !expected.hasUsers, !token.isEmpty, now.since(lastLogin) >= Self.loginMilliseconds {
            needsLogin = true
        }
        if isReady, let due = nextStatus, now >= due {
            nextStatus = nil
            send(Self.statusNumber, .status, [])
        }
        if own == nil, let call = try beginOwnCall(expected, now: now) {
            own = (call, now)
            unconfirmedSince = unconfirmedSince ?? now
        }
    }

    private func beginOwnCall(_ expected: ExpectedSource, now: Tick) throws(StandbyFailure)
        -> OwnCall?
    {
        if needsLogin, let loginRequest {
            lastLogin = now
            connection.send(Self.ownNumber, .authenticate, loginRequest, token: "")
            return .login
        }
        if exchange(&isProofDue, with: false) {
            let proof = try expected.proof()
            switch proof {
            case .witness:
                send(
                    Self.ownNumber, .leaseTimeToLive,
                    LeaseTimeToLiveRequest.with { $0.id = witness }.encoded())
            case .newestChange(let page): send(Self.ownNumber, .range, page.request.encoded())
            }
            return .proof(proof)
        }
        guard now >= nextHeartbeat else { return nil }
        nextHeartbeat = now.advanced(milliseconds: Heartbeat.intervalMilliseconds)
        send(Self.ownNumber, .range, Heartbeat.request)
        return .heartbeat(term: expected.term, revision: expected.revision)
    }

    private func take(_ outcome: RequestOutcome, clusterID: UInt64, now: Tick)
        throws(StandbyFailure)
    {
        guard let (call, sent) = own.take() else { return }
        switch (call, outcome) {
        case (.login, .failure(let status)) where status.isAny(of: .authNotEnabled):
            token = ""
            needsLogin = false
        case (.login, _):
            token = (try outcome.decoded() as ReceivedAuthenticateResponse).token
            needsLogin = false
        case (.heartbeat, .failure(let status)) where state == .proven:
            _ = renew(token, after: status)
        case (.heartbeat(let term, let revision), _):
            let header = (try outcome.decoded() as ReceivedHeaderResponse).header
            guard header.clusterID == clusterID, header.revision >= revision,
                header.raftTerm >= term || state == .proven
            else { throw .diverged("the endpoint leads to another cluster, or to a restored one") }
            heartbeat = (sent, header.revision)
            unconfirmedSince = nil
            slowestMilliseconds = max(now.since(sent), slowestMilliseconds * 3 / 4)
            isProofDue = state == .proving || lacksProof
        case (.proof, .failure(let status)) where status.isAny(of: .compacted):
            state = .proven
            lacksProof = true
            unconfirmedSince = nil
        case (.proof(let proof), _):
            guard try Self.holds(proof, by: outcome) else {
                throw .diverged(SourceClient.separateCluster)
            }
            state = .proven
            lacksProof = false
            unconfirmedSince = nil
        }
    }

    private static func holds(_ proof: ExpectedSource.Proof, by outcome: RequestOutcome)
        throws(StandbyFailure) -> Bool
    {
        guard case .newestChange(let page) = proof else {
            return (try outcome.decoded() as ReceivedLeaseResponse).granted > 0
        }
        _ = try outcome.get()
        return page.matches(outcome)
    }
}
