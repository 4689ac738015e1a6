// MigrationAgreement.swift: the members of a migrating cluster agree on whose data to use, and install it.
// Belongs here: the ports and clients for the vote, and applying its outcome. Never here: the vote
// (MigrationVote.swift), reading the old data (EtcdMigration.swift, K8sDqliteStart.swift).

internal import Calls
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Offline
internal import Raft
internal import Settings
internal import Storage
internal import Transport

/// Runs this member's part of the agreement, before it has a store.
struct MigrationAgreement {
    let configuration: Configuration
    let directory: DataDirectory
    let origin: MigrationOrigin
    let logger: Logger
    private let began = MonotonicClock.nanoseconds

    private var files: MigrationFiles { MigrationFiles(directory) }

    /// The vote state that this member persisted at an earlier start; nil if there is none.
    ///
    /// - Parameter outline: a summary of the log that the old server left.
    /// - Throws: `refused` if the old server has run since the state was persisted.
    func earlierState(_ outline: EtcdLogOutline) throws(CommandError) -> MigrationState? {
        let stored = try withStorageErrors(in: directory.path) { () throws(StorageError) in
            try files.state()
        }
        guard stored?.outline.hasSameEnd(outline) != false else {
            throw .refused(origin.restartedMessage(since: directory.path))
        }
        return stored
    }

    /// Agrees with the other members on whose data to use, and initializes the directory; blocks until a majority
    /// votes.
    ///
    /// - Parameters:
    ///   - state: the vote state to resume from.
    ///   - termMin: the Raft term that this member had reached under the old server.
    ///   - makeImage: converts this member's data to the pages of a new store.
    ///   - bootstrapped: called once the cluster is bootstrapped, before the directory gets a member identity.
    /// - Returns: the elapsed time, formatted for the log.
    func run(
        _ identity: Identity, members: [MemberRow], from state: MigrationState,
        termMin: Term = .zero, makeImage: () throws(CommandError) -> MigrationImage,
        bootstrapped: () throws(CommandError) -> Void = {}
    ) throws(CommandError) -> String {
        let agreed = try agree(identity, members: members, from: state, makeImage: makeImage)
        try bootstrapped()
        try apply(agreed, for: identity, members: members, termMin: termMin)
        return "\((MonotonicClock.nanoseconds - began) / 1_000_000)ms"
    }

    /// Runs the vote that chooses the cluster's initial database image.
    private func agree(
        _ identity: Identity, members: [MemberRow], from state: MigrationState,
        makeImage: () throws(CommandError) -> MigrationImage
    ) throws(CommandError) -> MigrationState {
        let vote = MigrationVote(
            identity: identity, voters: members.filter { $0.role == .voter }.map(\.member),
            state: state, seed: .random(in: 0 ... .max), now: MonotonicClock.now)
        let group = MultiThreadedEventLoopGroup.named("migration loop")
        defer {
            group.shutdownGracefully { [logger] error in
                if let error { logger.warning("an event loop failed to shut down: \(error)") }
            }
        }
        let tls = try loadedTLS()
        var known = members
        if let image = state.image {
            // Also poll members that only the image lists: once they have bootstrapped, they no longer poll this one.
            known += try files.members(of: image).filter { row in
                !members.contains { $0.id == row.id }
            }
        }
        let session = MigrationSession(
            vote, members: known, files: files,
            client: BootstrapClient(
                name: configuration.name, group: group, tls: tls, logger: logger),
            origin: origin, logger: logger)
        let ports = EarlyPeerPorts(
            configuration,
            identity: PeerIdentity(
                clusterID: identity.clusterID, memberID: identity.member.rawValue,
                name: configuration.name),
            group: group, tls: tls, logger: logger, respond: session.respond)
        defer { ports.close() }
        return try session.run(makeImage: makeImage)
    }

    /// Initializes the data directory as a member of the bootstrapped cluster.
    private func apply(
        _ state: MigrationState, for identity: Identity, members: [MemberRow], termMin: Term
    ) throws(CommandError) {
        if let image = state.image, image.digest == state.finalDigest {
            try files.install(
                image, identity: identity, termMin: termMin, seed: .random(in: 0 ... .max))
        } else {
            // The cluster was bootstrapped without this member, but has every entry that this member acknowledged.
            // `termMin` is not persisted, because a log with a term would let this member vote and campaign without
            // data. Clients do not notice: etcd showed them only the terms of applied entries, which the cluster has.
            try files.join(identity, members: members)
        }
    }

    private func loadedTLS() throws(CommandError) -> PeerTLS? {
        do throws(TransportError) {
            return try configuration.loadedPeerTLS { [logger] in logger.warning("\($0)") }
        } catch {
            throw .refused(configuration.explain(error))
        }
    }
}
