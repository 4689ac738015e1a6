// PeerEvidence.swift: what a running member does when a peer shows that it has newer data.
// Belongs here: recording the evidence, stopping, and waiting for peers at a first start. Never here: what counts as
// evidence (Supersession.swift, MigrationVote.swift).

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Settings
internal import Storage

/// Acts on evidence that a peer has newer data; called on the peer event loop, except for `awaitPeers`.
final class PeerEvidence: Sendable {
    private let directory: DataDirectory
    private let portOpener: ClientPortOpener
    private let logger: Logger
    private let warnings: RateLimitedWarning
    private let ended: @Sendable (NodeExitReason) -> Void
    private let superseded = StopSignal()

    /// Twice the longest pause before a peer redials a starting member (`PeerLimits.startingBackoffMaxNanoseconds`).
    private static let waitNanoseconds: UInt64 = 400_000_000

    init(
        directory: DataDirectory, portOpener: ClientPortOpener, logger: Logger,
        ended: @escaping @Sendable (NodeExitReason) -> Void
    ) {
        self.directory = directory
        self.portOpener = portOpener
        self.logger = logger
        self.ended = ended
        warnings = RateLimitedWarning(logger)
    }

    /// Whether this member is stopping because a peer has shown that its data is outdated.
    var isSuperseded: Bool { superseded.isTriggered }

    /// Gives peers time to connect before clients are served, in case this member lost the data of an existing cluster.
    ///
    /// A member that advertises only loopback URLs does not wait, since it is a test or development instance.
    func awaitPeers(advertising urls: [EndpointURL]) {
        let isLocal = urls.allSatisfy {
            $0.scheme.isUnix || ["localhost", "::1"].contains($0.host) || $0.host.hasPrefix("127.")
        }
        guard !isLocal else { return }
        _ = superseded.pause(until: MonotonicClock.nanoseconds + Self.waitNanoseconds)
    }

    /// Records the evidence, so that no later start serves this store either, and stops the member.
    func stop(for supersession: Supersession) {
        let evidence = "\(supersession)"
        let marker = directory.supersededPath
        var refusal = BootstrapError.superseded(evidence, marker: marker)
        do throws(StorageError) {
            try directory.record(supersession)
            if try directory.state() == .diverged { refusal = .diverged(evidence, marker: marker) }
        } catch {
            logger.error(
                """
                cannot record that this member's data does not match its cluster; do not restart this member while \
                its peers are down
                """,
                metadata: ["error": "\(error)"])
        }
        logger.critical("\(refusal)")
        superseded.trigger()
        ended(.failed)
    }

    /// Warns of a peer that may have newer data, and keeps clients out until a quorum confirms this member's data.
    func contest(by member: MemberID, _ message: Logger.Message) {
        portOpener.record(.contested)
        warnings.log(message, ["member": "\(member.idText)"], at: MonotonicClock.now)
    }
}
