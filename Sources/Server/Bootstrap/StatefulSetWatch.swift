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

    private static let pollNanoseconds: UInt64 = 10_000_000_000

    /// Nil where Kubernetes has no say.
    init?(
        _ configuration: Configuration, of identity: Identity, status: SharedStatus,
        inbox: ReplicaInbox, logger: Logger
    ) {
        guard !configuration.martletMembers.isEmpty, let set = StatefulSet.current else {
            return nil
        }
        (self.set, ownID, self.status) = (set, identity.memberID, status)
        (self.inbox, self.logger) = (inbox, logger)
    }

    func start() {
        _ = SystemThread { [self] in
            var declared: (request: DeclareMembersRequest, term: UInt64)?
            var lastWarning = ""
            while stopping.pause(until: MonotonicClock.nanoseconds + Self.pollNanoseconds) {
                guard status.leader == ownID else { continue }
                do throws(StatefulSet.RequestError) {
                    guard var desired = try set.desiredState()?.request else { continue }
                    desired.isCurrent = true
                    // Each leader says it once, and again when it changes.
                    let term = status.term
                    guard declared?.request != desired || declared?.term != term else { continue }
                    var request = [
                        ReplicaRequest(
                            origin: .nobody, body: .declareMembers(desired), byteCount: 64)
                    ]
                    inbox.add(&request)
                    if request.isEmpty { declared = (desired, term) }
                } catch {
                    if error.reason != lastWarning {
                        logger.warning(
                            "cannot read the StatefulSet's replica count; surplus members will not be removed",
                            metadata: ["reason": "\(error.reason)"])
                    }
                    lastWarning = error.reason
                }
            }
        }
    }

    /// Has it end; nobody waits for the API server.
    func stop() { stopping.trigger() }
}
