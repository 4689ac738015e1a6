// StatefulSetWatch.swift: the leader polls the replica count of its StatefulSet.
// Belongs here: polling, and logging failed requests. Never here: removing members (MemberTracker+ScaleDown.swift).
// Why: a pod on a failed host never runs its preStop hook, and a scale-up must be known before new members join.

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Settings
internal import Storage

/// Reports the desired replica count to the cluster, on its own thread because the API server may be slow.
final class StatefulSetWatch: Sendable {
    private let set: StatefulSet
    private let ownID: MemberID
    private let status: RaftStatus
    private let inbox: ReplicaInbox
    private let logger: Logger
    private let worker = Worker("StatefulSet")

    private static let pollMilliseconds: UInt64 = 10_000

    /// Nil without `--martlet-members`, or outside a StatefulSet.
    init?(
        _ configuration: Configuration, of identity: Identity, status: RaftStatus,
        inbox: ReplicaInbox, logger: Logger
    ) {
        guard !configuration.martletMembers.isEmpty, let set = StatefulSet.current else {
            return nil
        }
        self.set = set
        ownID = identity.member
        self.status = status
        self.inbox = inbox
        self.logger = logger
    }

    func start() {
        worker.start { [self] in
            var declared: (request: DeclareMembersRequest, term: Term)?
            var lastWarning = ""
            while worker.wait(milliseconds: Self.pollMilliseconds) {
                guard status.leader == ownID else { continue }
                do throws(KubernetesError) {
                    guard var desired = try set.desiredState()?.request else { continue }
                    desired.isCurrent = true
                    // Submit the count once per term, and again when it changes.
                    let term = status.term
                    guard declared?.request != desired || declared?.term != term else { continue }
                    if inbox.submit(.declareMembers(desired), byteCount: 64) {
                        declared = (desired, term)
                    }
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

    /// Signals the thread to exit without joining it, because it may be waiting for the API server.
    func stop() { worker.cancel() }
}
