// EtcdSurvivor.swift: the data directory of a surviving member of an etcd cluster that has lost its quorum.
// Belongs here: migrating it without contacting peers. Never here: forming the new cluster (Recovery.swift), agreement
// among several members (MigrationVote.swift).

internal import Etcd
internal import Member
package import Settings
internal import Storage

/// An etcd member whose data is migrated without its peers.
package struct EtcdSurvivor {
    private let layout: DataLayout
    private let etcd: EtcdFiles
    private let member: EtcdMember
    private var path: String { layout.root }

    /// Opens the directory without changing it; nil unless a server start would migrate etcd's data in it.
    ///
    /// - Throws: `refused` if a start would refuse etcd's files.
    package init?(path: String, configuration: Configuration) throws(CommandError) {
        layout = try DataLayout(path)
        etcd = EtcdFiles(layout, walDirectory: configuration.walDirectory)
        guard InputFile.isDirectory(etcd.snap) else { return nil }
        try layout.checkConsistent()
        let found = try layout.survey(etcd: etcd, logFolder: nil)
        switch StartDecision(StartFacts(store: found.store, etcd: found.etcd, joins: false)) {
        case .migrate: member = try etcd.open()
        case .refuse(let refusal):
            throw .refused(layout.text(of: refusal, walDirectory: configuration.walDirectory))
        default: return nil
        }
    }

    /// Describes the member and its last entry; the most up-to-date survivor has the highest term, then index.
    package var report: String {
        let members = member.members.rows.map { $0.name.isEmpty ? $0.id.idText : $0.name }
        return """
            \(path): member \(member.identity.member.idText) of etcd's cluster \(member.identity.clusterID.idText)
              members known: \(members.joined(separator: ", "))
              last entry: term \(member.outline.lastTerm), index \(member.outline.last)
            """
    }

    /// Converts the directory to a Martlet member with all the data that etcd persisted here.
    ///
    /// - Returns: notes for the operator.
    package func migrate() throws(CommandError) -> [String] {
        let directory = try layout.open(logFolder: nil, on: layout.disk())
        let files = MigrationFiles(directory)
        var state =
            try withStorageErrors(in: path) { () throws(StorageError) in try files.state() }
            ?? MigrationState(member.outline)
        // Prefer an existing image: one fetched from a peer is ahead of this log, and a cluster may already use it.
        let image = if let held = state.image { held } else { try files.makeImage(of: member) }
        state.image = image
        state.finalDigest = image.digest
        try withStorageErrors(in: path) { () throws(StorageError) in try files.save(state) }
        var generator = SystemRandomNumberGenerator()
        try files.install(
            image, identity: member.identity, termMin: member.term, seed: generator.next())
        let command = try withDiskErrors(of: path) { () throws(DiskError) in
            try etcd.moveAside(on: directory.disk)
        }
        try withStorageErrors(in: path) { () throws(StorageError) in try files.dropImages() }
        let rollback = command.map { "migrated etcd's data; this command rolls back to it: \($0)" }
        return [member.v2Outcome.note, rollback].compactMap(\.self)
    }
}
