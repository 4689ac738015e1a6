// StandbyHost.swift: what a `SourceFollower` needs from the process that runs it.
// Belongs here: the interfaces and their errors. Never here: sockets and threads (Server/Standby).

package import Calls
package import Etcd
package import Member
internal import Offline
package import Settings

/// Why a step of a standby failed.
package enum StandbyFailure: Error, Equatable, CustomStringConvertible {
    /// The process is stopping, this member no longer leads, or an operator has changed the phase.
    case interrupted
    /// The source rejected a call.
    case refused(RPCStatus)
    /// A response exceeds `MemoryBudget.sourceMessageBytes`.
    case tooLarge
    /// The connection has failed, or its member does not respond.
    case disconnected(String)
    /// Another attempt may succeed.
    case failed(String)
    /// A revision exceeds a limit of the standby, so another attempt would only load the source.
    case blocked(String)
    /// The source does not continue the standby's history, or that can no longer be proved.
    case diverged(String)
    /// The source has compacted the standby's revision.
    case overtaken

    /// Whether the same step may succeed later.
    var isTransient: Bool {
        switch self {
        case .refused, .tooLarge, .disconnected, .failed: true
        case .interrupted, .blocked, .diverged, .overtaken: false
        }
    }

    /// Whether the member could not be used at all, so that any that responds will do.
    var isOutage: Bool {
        switch self {
        case .disconnected: true
        case .refused(let status): status.code == .unavailable
        default: false
        }
    }

    package var description: String {
        switch self {
        case .interrupted: "the leader or the phase of the standby has changed"
        case .refused(let status):
            status.message
                + (status.isAny(of: .userNameEmpty, .userNotFound, .permissionDenied)
                    ? ": the login or the certificate for the source must name a user with the role root"
                    : "")
        case .tooLarge: "a response exceeds an eighth of the memory limit"
        case .overtaken: "the source has compacted the standby's last revision"
        case .disconnected(let reason), .failed(let reason), .blocked(let reason),
            .diverged(let reason):
            reason
        }
    }
}

/// The clocks, the connections and the replica of one member.
package protocol StandbyHost: AnyObject {
    var now: Tick { get }
    /// The wall clock, in seconds since 1970.
    var second: Int64 { get }
    var isStopping: Bool { get }
    /// Blocks until a connection has news since the last wait, or for `milliseconds`.
    func wait(milliseconds: UInt64)
    /// Blocks for a moment, whatever arrives.
    func sleep(microseconds: UInt64)
    /// Starts to connect; the connection reports a failure like any later one.
    ///
    /// - Parameter windowBytes: how much the source may send ahead of the standby's reads.
    func connect(to endpoint: EndpointURL, windowBytes: Int32) -> any SourceConnection
    /// Starts to read the quota in the metrics of a member of the source; the function returns the result so far.
    func readQuota(at endpoint: EndpointURL) -> () -> SourceQuota
    /// Starts to try a member of the source without a certificate; the function returns the result so far.
    func tryWithoutCertificate(at endpoint: EndpointURL) -> () -> AnonymousTrial
    /// The key digests of the CAs that the source may accept for clients; none if a managed CA's record decides.
    var sourceAuthorities: [String] { get }
    /// Asks for a backup of the present state, which has `revision`; called repeatedly until there is one.
    func backUp(revision: Int64) -> BackupState
    /// Passes a request to the replica, without waiting for the outcome.
    func submit(_ request: ReplicaRequest.Body)
    /// Blocks until the replica has committed or refused a command.
    func execute(_ command: StandbyCommand) throws(StandbyFailure) -> RequestOutcome
    /// Called whenever the progress changes.
    func publish(_ progress: StandbyProgress)
}

package enum SourceQuota: Equatable, Sendable {
    case pending, unknown
    case bytes(Int64)
}

/// What a source does with a client that has no certificate.
package enum AnonymousTrial: Sendable {
    case pending, admitted, refused
    /// The member could not be reached, which proves nothing.
    case unknown
}

/// Whether a standby's state is in a backup, which stays once the standby has left its timeline.
package enum BackupState {
    case notConfigured, pending
    case done(name: String)
}

/// What a member's configuration means for its part in a standby.
package struct StandbyOptions: Sendable {
    package var settings: StandbySettings
    package let clusterID: UInt64
    package let budget: MemoryBudget
    /// Temporary files are stored next to this path.
    package let spoolPath: String
    /// The limits that apply to clients after a promotion.
    package var quotaBytes: Int64?
    package var requestBytesMax = Int.max
    package var operationsMax = Int.max
    /// Why the member's settings do not allow relaying.
    package var misconfiguration: String?
    // Only the simulation lowers this.
    var backlogRevisionsMax = EventStream.backlogRevisionsMax

    package init(
        _ settings: StandbySettings, clusterID: UInt64, budget: MemoryBudget, spoolPath: String
    ) {
        self.settings = settings
        self.clusterID = clusterID
        self.budget = budget
        self.spoolPath = spoolPath
    }
}

/// What the leader of a standby knows of its source.
package struct StandbyProgress: Sendable {
    /// The standby has every revision that the source had at this time; nil if this leader has never caught up.
    package internal(set) var currentAt: Tick?
    package internal(set) var sourceRevision: Int64 = 0
    /// Why the last attempt failed; empty once the standby has caught up again.
    package internal(set) var failure = ""
    /// Whether the other site was promoted, and accepts writes.
    package internal(set) var isReplaced = false
    /// A member whose relayed writes are not known; empty for none.
    package internal(set) var unreportedMember = ""
    package internal(set) var sourceQuota = SourceQuota.unknown

    package init() {}
}

extension MemoryBudget {
    /// The limit on a response of the source, and on one revision.
    package var sourceMessageBytes: Int { min(limitBytes / 8, 1 << 30) }
}

/// Runs an operation on a downloaded snapshot.
func spooling<Result>(_ body: () throws(CommandError) -> Result) throws(StandbyFailure) -> Result {
    do throws(CommandError) {
        return try body()
    } catch {
        throw .failed("\(error)")
    }
}
