// StartRefusal+Text.swift: the error messages for a data directory whose contents prevent a start.
// Belongs here: the evidence and the remedy for each refusal. Never here: the decision (Member/Start).

package import Member
internal import Settings
internal import Storage

extension DataLayout {
    private static let rejoinAdvice =
        "if there are other members, start with --initial-cluster-state=existing and the member rejoins; if this is "
        + "the only one, restore a backup"

    var duplicateText: String {
        "there are two stores, one in \(root) and one in \(newFolder), and either may be the newer one. Nothing was "
            + "changed. Move \(member) away to use the first, or everything else in \(root) to use the second"
    }

    /// The recorded reason why a peer found this store superseded or diverged.
    private func supersession() -> String {
        do throws(StorageError) {
            return try DataDirectory(path: folder, disk: OverlayDisk()).supersession() ?? ""
        } catch {
            return "\(error)"
        }
    }

    /// Returns the message for a refusal, with its evidence and remedy.
    ///
    /// - Parameter walDirectory: the value of `--wal-dir`; empty if it is not given.
    package func text(of refusal: StartRefusal, walDirectory: String) -> String {
        let wal = walDirectory.isEmpty ? "\(member)/wal" : walDirectory
        let storePath = hasOldStore || !hasNewStore ? root : member
        return switch refusal {
        case .store(.unmounted):
            "\(member) was on another volume, which is now missing: mount it. Nothing was changed. If the volume "
                + "is gone on purpose, remove \(Paths.isLink(member) ? "that link and " : "")\(markerPath)"
        case .store(.duplicate): duplicateText
        case .store(.unfinished): "\(StorageError.unfinished(directory: root))"
        case .store(.identityMissing):
            "\(BootstrapError.identityMissing(directory: hasNewStore ? newFolder : root))"
        case .store(.logMissing):
            "\(folder) has the identity of a member, but \(folder)/log has no segment, so acknowledged writes may be "
                + "missing. Nothing was changed. Mount or put back the log. If it is lost, move \(storePath) away: "
                + Self.rejoinAdvice
        case .store(.deleted):
            "\(root) belonged to a Martlet member, but its store in \(newFolder) is missing. Nothing was changed. "
                + "Put it back. If it is lost, empty \(root): \(Self.rejoinAdvice)"
        case .store(.migrating):
            "\(folder)/\(FileName.migration) records a migration, but neither the member's identity nor etcd's "
                + "files are there. Nothing was changed. Put them back. If they are lost, move \(storePath) away: "
                + Self.rejoinAdvice
        case .twoStores:
            "etcd has run in \(root), or its files were restored there, and Martlet has a store there too. Nothing "
                + "was changed. To use Martlet's data, move \(member)/snap away. To use etcd's, on every member, "
                + "move away \(hasOldStore ? "everything in \(root) but member" : newFolder)"
                + (walDirectory.isEmpty ? "" : " and \(walDirectory)/martlet-log")
        case .etcd(.databaseMissing):
            "etcd's database \(member)/snap/db is missing or empty, and its WAL in \(wal) cannot rebuild it. Nothing "
                + "was changed. Put the database back. If it is lost, move \(member) away: \(Self.rejoinAdvice)"
        case .etcd(.walMissing):
            "etcd's database is in \(member)/snap, but there is no WAL in \(wal), so acknowledged writes may be "
                + "missing. Nothing was changed. Mount the WAL, or set --wal-dir. To start a new cluster "
                + "from the database alone, run \"martlet import \(member)/snap/db\" with another --data-dir"
        case .etcd(.strayWAL):
            "\(wal) has the WAL of an etcd member, but \(root) has no data: is it mounted? Nothing was changed. To "
                + "rebuild the data from that WAL, create the directory \(member)/snap. To start empty, move the WAL "
                + "away, or start with --initial-cluster-state=existing and the member rejoins"
        case .etcd(.twoWALs):
            "etcd has a WAL in \(wal) and a newer one in \(member)/wal, as a restore without --wal-dir leaves them. "
                + "Nothing was changed. Move away the one that does not belong to \(member)/snap/db"
        case .store(.refused): "\(BootstrapError.refusedBefore(file: "\(folder)/REFUSED"))"
        case .store(.superseded):
            "\(BootstrapError.superseded(supersession(), marker: "\(folder)/SUPERSEDED"))"
        case .store(.diverged) where InputFile.isFile("\(folder)/\(DataDirectory.divergedName)"):
            DataDirectory.divergenceAdvice(on: root)
        case .store(.diverged):
            "\(BootstrapError.diverged(supersession(), marker: "\(folder)/SUPERSEDED"))"
        case .store, .etcd, .peers:
            preconditionFailure("\(refusal) is not a refusal caused by the disk's contents")
        }
    }
}
