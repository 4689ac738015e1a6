// ClusterFiles.swift: info.yaml and cluster.yaml, from which tools built for k8s-dqlite learn the cluster's nodes.
// Belongs here: rewriting them on membership changes, and removing init.yaml and update.yaml once they are applied.
// Never here: reading them at startup (StorageFolder.swift), membership itself (Replica).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Storage
internal import Synchronization

/// Keeps the files of a storage directory up to date, on a thread of its own.
final class ClusterFiles: @unchecked Sendable {
    // @unchecked Sendable: `written` belongs to the thread.
    private let worker = Worker("cluster files")
    /// The members that are yet to be written.
    private let pending = Mutex<[MemberRow]?>(nil)
    private var written: StorageFolder
    private let directory: String
    /// This member, with its currently configured addresses.
    private let member: MemberRow
    private let inbox: ReplicaInbox
    private let disk: any Disk
    private let logger: Logger

    /// Returns nil unless the member runs as a replacement for k8s-dqlite.
    init?(
        _ settings: K8sDqliteSettings, of member: MemberRow, inbox: ReplicaInbox, disk: any Disk,
        logger: Logger
    ) {
        guard settings.isOn else { return nil }
        directory = settings.directory
        written = settings.folder
        self.member = member
        self.inbox = inbox
        self.disk = disk
        self.logger = logger
        worker.start { [self] in
            var isRunning = true
            while isRunning {
                isRunning = worker.wait()
                guard let rows = pending.withLock({ $0.take() }) else { continue }
                if !updateAddressIfMoved(rows) { write(rows) }
            }
        }
    }

    /// Reports a membership change; thread-safe.
    func set(_ rows: [MemberRow]) {
        pending.withLock { $0 = rows }
        worker.wake()
    }

    /// Writes the last change, and stops the thread.
    func stop() { worker.stop() }

    /// Submits a member update if this node's address has changed in a single-node cluster.
    ///
    /// - Returns: true if an update was submitted; `update.yaml` must then be kept until the update is applied.
    private func updateAddressIfMoved(_ rows: [MemberRow]) -> Bool {
        guard let known = rows.first(where: { $0.id == member.id }),
            known.peerURLs != member.peerURLs
        else { return false }
        guard rows.count == 1 else {
            logger.warning(
                """
                this node's listen address differs from the one that the others dial: \
                \(K8sDqliteSettings.addressChangeAdvice)
                """,
                metadata: ["listens": "\(member.peerURLs)", "they call": "\(known.peerURLs)"])
            return false
        }
        var change = MemberUpdateRequest.empty
        change.id = member.id
        change.peerURLs = member.peerURLs
        inbox.submit(.memberUpdate(change), byteCount: 256, as: .member)
        return true
    }

    private func write(_ rows: [MemberRow]) {
        // A joining node first sees member tables from before it was added.
        guard rows.contains(where: { $0.id == member.id }) else { return }
        let nodes = Self.nodes(rows, after: written.nodes)
        do throws(DiskError) {
            // As in dqlite, a change of role alone does not rewrite info.yaml.
            if let own = nodes.first(where: { $0.id == member.id }),
                own.address != written.info?.address || own.id != written.info?.id
                    || written.hasUnquotedAddresses
            {
                try disk.replace("\(directory)/info.yaml", with: own.text(indent: ""))
                written.info = own
            }
            if nodes != written.nodes || written.hasUnquotedAddresses {
                let text = nodes.map { "- " + $0.text(indent: "  ") }.joined()
                try disk.replace("\(directory)/cluster.yaml", with: text)
                written.nodes = nodes
            }
            written.hasUnquotedAddresses = false
            // The member table now reflects what these files requested.
            for name in ["init.yaml", "update.yaml"] where try disk.exists("\(directory)/\(name)") {
                try disk.remove("\(directory)/\(name)")
            }
        } catch {
            logger.error(
                "cannot write the files that list the cluster's nodes",
                metadata: ["error": "\(error)"])
        }
    }

    /// Converts members to nodes, keeping the order of the nodes that the existing cluster.yaml lists.
    static func nodes(
        _ rows: [MemberRow], after known: [StorageFolder.Node]
    ) -> [StorageFolder.Node] {
        let nodes = rows.map { row in
            let url = row.peerURLs.first ?? ""
            return StorageFolder.Node(
                id: row.id, address: url.splitOnce(at: "://").1 ?? url,
                role: row.role == .voter ? 0 : 1)
        }
        let old = known.compactMap { node in nodes.first { $0.id == node.id } }
        return old + nodes.filter { node in !old.contains { $0.id == node.id } }
    }
}
