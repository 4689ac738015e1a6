// SourceLink.swift: one member's connection to the source for relayed requests, with its login.
// Belongs here: when the connection may be used. Never here: clients' requests and reconnecting (SourceRelay.swift).

package import Calls
package import Etcd
internal import Member
internal import Settings

/// How a call to the source has ended.
package enum RelayReply {
    case response([UInt8])
    case refused(RPCStatus)
    /// The source certainly has not processed the call, because it is closing the connection.
    case notTaken
    /// The source has executed the call, and its response is too large to keep.
    case tooLarge
}

/// A connection with concurrent calls, each with one request and one response; nothing blocks for a response.
package protocol RelayConnection: AnyObject {
    func send(_ number: UInt64, _ method: Method, _ request: [UInt8], token: String)
    /// Returns the calls that have ended; after a failure, the outcome of all others is unknown.
    func receive() throws(StandbyFailure) -> [(number: UInt64, reply: RelayReply)]
}

/// Proves continually that its connection leads to the standby's source, and that this has a quorum.
final class SourceLink {
    /// What the link needs to know of the standby.
    struct Local {
        let clusterID: UInt64
        let revision: Int64
        let hasUsers: Bool
    }

    private static let heartbeatMilliseconds: UInt64 = 500
    /// Longer than an election of etcd, and shorter than the time for which a request waits for a connection.
    private static let retirementMilliseconds: UInt64 = 3000
    /// By then, the clients of all calls that were sent before the retirement have timed out.
    private static let unconfirmedMillisecondsMax: UInt64 = 10_000
    private static let loginMilliseconds: UInt64 = 5000
    /// The number of the link's own call, of which one at most is open.
    private static let ownNumber: UInt64 = 0

    let endpoint: EndpointURL
    private let connection: any RelayConnection
    private let loginRequest: [UInt8]?
    private(set) var token = ""
    private var needsLogin: Bool
    private var lastLogin: Tick
    /// The source's revision at the last heartbeat; nil before the first.
    private(set) var sourceRevision: Int64?
    /// Why the link takes no further call, although its open ones may still succeed; nil while it does.
    private(set) var retirement: String?
    /// The open own call, with the standby's revision when it was sent.
    private var own: (method: Method, revision: Int64)?
    private var nextHeartbeat: Tick
    private var confirmed: Tick

    init(
        _ connection: any RelayConnection, to endpoint: EndpointURL, _ settings: StandbySettings,
        now: Tick
    ) {
        (self.connection, self.endpoint, loginRequest) = (
            connection, endpoint, settings.loginRequest
        )
        (needsLogin, lastLogin, nextHeartbeat, confirmed) = (loginRequest != nil, now, now, now)
    }

    var isReady: Bool { sourceRevision != nil && !needsLogin }

    func send(_ number: UInt64, _ method: Method, _ request: [UInt8]) {
        connection.send(number, method, request, token: token)
    }

    /// Logs in again after the source has rejected `token`; returns false if a login cannot help.
    func renew(_ token: String, after status: RPCStatus) -> Bool {
        guard loginRequest != nil, status.asksForLogin else { return false }
        if token == self.token { needsLogin = true }
        return true
    }

    /// Returns the clients' calls that have ended.
    func receive(_ local: Local, now: Tick) throws(StandbyFailure) -> [(
        number: UInt64, reply: RelayReply
    )] {
        var replies = try connection.receive()
        for case (_, .notTaken) in replies { retirement = "the member is shutting down" }
        if let index = replies.firstIndex(where: { $0.number == Self.ownNumber }) {
            do throws(StandbyFailure) {
                try take(replies.remove(at: index).reply, clusterID: local.clusterID, now: now)
            } catch {
                retirement = "\(error)"
            }
        }
        if now.since(confirmed) >= Self.retirementMilliseconds {
            retirement = retirement ?? "no response within 3 s: the member hangs, or has no quorum"
        }
        if let retirement, replies.isEmpty, now.since(confirmed) >= Self.unconfirmedMillisecondsMax
        {
            throw .failed(retirement)
        }
        // Only a login shows that the source has disabled authentication, because it then ignores tokens.
        if !local.hasUsers, !token.isEmpty, now.since(lastLogin) >= Self.loginMilliseconds {
            needsLogin = true
        }
        if own == nil, retirement == nil { sendOwnCall(at: local.revision, now: now) }
        return replies
    }

    private func sendOwnCall(at revision: Int64, now: Tick) {
        if needsLogin, let loginRequest {
            (own, lastLogin) = ((.authenticate, revision), now)
            connection.send(Self.ownNumber, .authenticate, loginRequest, token: "")
        } else if now >= nextHeartbeat {
            (own, nextHeartbeat) = (
                (.range, revision), now.advanced(milliseconds: Self.heartbeatMilliseconds)
            )
            send(Self.ownNumber, .range, SourceClient.probe)
        }
    }

    /// Whether a new link would probably repeat a login that has failed.
    var hasFailedLogin: Bool { needsLogin && own == nil }

    private func take(_ reply: RelayReply, clusterID: UInt64, now: Tick) throws(StandbyFailure) {
        guard let (method, revision) = own.take() else { return }
        switch (method, reply) {
        case (.authenticate, .response(let message)):
            (token, needsLogin) = ((try SourceClient.decode(message) as LoginToken).token, false)
        case (.authenticate, .refused(let status)) where status.isAny(of: .authNotEnabled):
            (token, needsLogin) = ("", false)
        case (_, .response(let message)):
            let header = (try SourceClient.decode(message) as ReceivedHeaderResponse).header
            guard header.clusterID == clusterID, header.revision >= revision else {
                throw .failed("the endpoint leads to another cluster, or to a restored one")
            }
            (sourceRevision, confirmed) = (header.revision, now)
        case (.range, .refused(let status)) where sourceRevision != nil:
            _ = renew(token, after: status)
        case (_, .refused(let status)): throw .refused(status)
        case (_, .notTaken), (_, .tooLarge): break
        }
    }
}
