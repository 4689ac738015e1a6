// EtcdSurvivor.swift: what is left of an etcd cluster that has lost a majority: one member's directory.
// Belongs here: taking it over without asking anybody. Never here: what becomes of the cluster (Recovery.swift), how
// several members agree (MigrationVote.swift).

internal import Etcd
internal import Member
package import Settings
internal import Storage

/// An etcd member whose data is to be taken over alone.
package struct EtcdSurvivor {
    private let layout: DataLayout
    private let etcd: EtcdFiles
    private let member: EtcdMember
    private var path: String { layout.root }

    /// Opens the directory, and changes nothing; nil unless a start would migrate etcd's data in it.
    ///
    /// - Throws: `refused` if a start would refuse etcd's files.
    package init?(_ path: String, _ configuration: Configuration) throws(CommandError) {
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

    /// What the directory holds: of several the one with the highest term has most, and of equal terms that with the
    /// highest index.
    package var report: String {
        let members = member.members.rows.map { $0.name.isEmpty ? $0.id.idText : $0.name }
        return """
            \(path): member \(member.identity.memberID.idText) of etcd's cluster \(member.identity.clusterID.idText)
              members known: \(members.joined(separator: ", "))
              last entry: term \(member.outline.lastTerm), index \(member.outline.last)
            """
    }

    /// Makes the directory a member's of Martlet, with all that etcd had written down here.
    ///
    /// - Returns: what is worth a word.
    package func migrate() throws(CommandError) -> [String] {
        let directory = try layout.open(logFolder: nil, on: layout.disk())
        let files = MigrationFiles(directory)
        var state =
            try withStorageErrors(in: path) { () throws(StorageError) in try files.state() }
            ?? MigrationState(member.outline)
        // Pages of another member have more than this one's log, and a cluster may have begun with them.
        let image = if let held = state.image { held } else { try files.makeImage(of: member) }
        (state.image, state.finalDigest) = (image, image.digest)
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
