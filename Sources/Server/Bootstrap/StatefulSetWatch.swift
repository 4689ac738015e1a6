// StatefulSetWatch.swift: the leader's pod looks how many members its StatefulSet is to have.
// Belongs here: when it looks. Never here: the question (StatefulSet.swift), what follows (Replica+ScaleDown.swift).
// Why: the preStop hook of a pod that died with its machine never ran, and scaling up has to be known before others
// join.

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage

/// Tells the cluster what Kubernetes wants; a thread of its own, for the API server may be slow.
final class StatefulSetWatch: Sendable {
    private let set: StatefulSet
    private let ownID: UInt64
    private let status: SharedStatus
    private let inbox: ReplicaInbox
    private let logger: Logger
    private let stopping = StopSignal()

    private static let pauseNanoseconds: UInt64 = 10_000_000_000

    /// Nil where Kubernetes has no say.
    init?(
        _ configuration: Configuration, of identity: Identity, status: SharedStatus,
        inbox: ReplicaInbox, logger: Logger
    ) {
        guard !configuration.martletMembers.isEmpty, let set = StatefulSet.ofThisPod else {
            return nil
        }
        (self.set, ownID, self.status) = (set, identity.memberID, status)
        (self.inbox, self.logger) = (inbox, logger)
    }

    func start() {
        _ = SystemThread { [self] in
            var declared: (request: DeclareMembersRequest, term: UInt64)?
            var told = ""
            while stopping.pause(until: MonotonicClock.nanoseconds + Self.pauseNanoseconds) {
                guard status.leader == ownID else { continue }
                do throws(StatefulSet.Fault) {
                    guard var found = try set.wish()?.request else { continue }
                    found.isCurrent = true
                    // Each leader says it once, and again when it changes.
                    let term = status.term
                    guard declared?.request != found || declared?.term != term else { continue }
                    var request = [
                        ReplicaRequest(
                            origin: .nobody, body: .declareMembers(found), byteCount: 64)
                    ]
                    inbox.add(&request)
                    if request.isEmpty { declared = (found, term) }
                } catch {
                    if error.reason != told {
                        logger.warning(
                            "cannot read the StatefulSet's replica count; surplus members will not be removed",
                            metadata: ["reason": "\(error.reason)"])
                    }
                    told = error.reason
                }
            }
        }
    }

    /// Has it end; nobody waits for the API server.
    func stop() { stopping.give() }
}
