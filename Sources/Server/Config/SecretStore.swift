// SecretStore.swift: the secrets that the cluster settings name, in a member's files and for its peers.
// Belongs here: sharing, fetching and dropping them. Never here: their files (SecretFiles.swift), their use.

internal import Backup
internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Raft
internal import Settings
internal import Storage
internal import Synchronization
internal import Transport

final class SecretStore: Sendable {
    private struct Shared {
        var keys = ""
        /// By ID.
        var credentials: [String: String] = [:]
        var peerHosts: [String] = []
    }

    /// Longer than a request takes from storing its credentials to naming them in the record.
    private static let sweepMilliseconds: UInt64 = 60_000

    let folder: CAFolder
    private let lock: Monitor
    private let ca: CAKeeper?
    private let shared = Mutex(Shared())
    /// The stored credentials that the record did not name at the last sweep.
    private let unused = Mutex<(ids: [String], since: Tick)>(([], Tick(milliseconds: 0)))

    /// Nil if the member stores no secrets.
    init?(_ flags: Configuration, ca: CAKeeper?) {
        guard let path = flags.secretsDirectory else { return nil }
        folder = CAFolder(path)
        lock = ca?.folderLock ?? Monitor()
        self.ca = ca
    }

    func withFolder(_ body: (CAFolder) throws(CommandError) -> Void) throws(CommandError) {
        lock.lock()
        defer { lock.unlock() }
        try body(folder)
    }

    /// Stores secrets, and offers all that are stored to the peers.
    func add(_ secrets: BackupSecrets) throws(CommandError) {
        try withFolder { (folder) throws(CommandError) in
            try folder.add(secrets)
            let keys = try folder.recoveryKeys().text
            let credentials = try folder.storedCredentials()
            shared.withLock {
                $0.keys = keys
                $0.credentials = credentials
            }
        }
    }

    /// The response to a request that has the IDs of the wanted credentials; nil unless it is from a member's host.
    func response(to request: BackupSecrets, from certificate: PeerCertificate?) -> BackupSecrets? {
        let shared = shared.withLock { $0 }
        // With a managed CA, a certificate proves nothing, because a removed host can sign one.
        let isMember =
            ca.map { $0.view.withLock { $0.record }.host(withKey: certificate?.pin) != nil }
            ?? shared.peerHosts.contains { certificate?.isFor($0) == true }
        guard isMember else { return nil }
        return .with {
            $0.keys = shared.keys
            $0.credentials = request.credentials.prefix(3).compactMap { shared.credentials[$0] }
        }
    }

    /// Asks the other members for what the record names and this one lacks.
    ///
    /// - Parameter keyFileKeys: the keys of `--martlet-backup-key-file`; nil without that flag.
    func fetch(
        for state: ClusterRecords.State, keyFileKeys: [RecoveryKey]?, as member: MemberID,
        by client: BootstrapClient
    ) throws(CommandError) {
        let record = state.config
        let configs = [record.backup, record.inherited, record.proposal.backup]
        let sources = [record.source, record.proposal.source ?? .empty].filter { !$0.isPaused }
        let ids = (configs.map(\.credentials) + sources.map(\.credentials)).filter { !$0.isEmpty }
        let urls = state.members.flatMap(\.peerURLs).compactMap(EndpointURL.init(valid:))
        shared.withLock { $0.peerHosts = urls.map(\.host) }
        try sweep(keeping: ids + [record.source.credentials])
        try add(.empty)
        var missing: [String] {
            shared.withLock { all in ids.filter { all.credentials[$0] == nil } }
        }
        func isComplete() throws(CommandError) -> Bool {
            let keys = if let keyFileKeys { keyFileKeys } else { try folder.recoveryKeys() }
            return missing.isEmpty
                && configs.filter(\.hasKey).map(\.key).allSatisfy(keys.map(\.recipient).contains)
        }
        try client.askOthers(
            among: state.members.filter { $0.id != member.rawValue }, .backupSecretsRequest,
            BackupSecrets.with { $0.credentials = missing }.encoded(), until: isComplete
        ) { (response) throws(CommandError) in
            guard var secrets = BackupSecrets(valid: response) else { return }
            secrets.credentials.removeAll { !ids.contains(BucketCredentials.id(of: $0)) }
            try add(secrets)
        }
    }

    private func sweep(keeping ids: [String]) throws(CommandError) {
        let last = unused.withLock { $0 }
        guard MonotonicClock.now.since(last.since) >= Self.sweepMilliseconds else { return }
        let surplus = try folder.storedCredentials().keys.filter { !ids.contains($0) }
        for id in surplus where last.ids.contains(id) { try folder.removeCredentials(id) }
        unused.withLock { $0 = (Array(surplus), MonotonicClock.now) }
    }
}
