// K8sDqliteGuard.swift: keeps k8s-dqlite from starting on a storage directory that Martlet serves.
// Belongs here: the marker file and the link to it. Never here: when they are made (K8sDqliteStart.swift).
// Source: go-dqlite, app/app.go and app/files.go, the same in every release that k8s-dqlite uses.
//
// Before it opens dqlite's files or any port, go-dqlite calls stat on DIR/join, and fails on any error but ENOENT.
// DIR/join is a symbolic link to a path below the regular file DIR/martlet.taken, so stat fails with ENOTDIR. The
// rollback removes martlet.taken: stat then fails with ENOENT, which is the usual state of a node.
//
// No other file would do: the snaps rewrite failure-domain, operators own tuning.yaml and update.yaml, and beside an
// init.yaml k8s-dqlite tells the operator to delete its log segments.

internal import Glibc
internal import Logging
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// The guard of one storage directory.
struct K8sDqliteGuard {
    let directory: String
    let disk: any Disk

    private static let markerName = K8sDqliteSettings.migratedName
    private static let target = "\(markerName)/k8s-dqlite-must-not-start-here"

    /// The file with the term and index of dqlite's last entry at the migration; zeros if there was none.
    var markerPath: String { "\(directory)/\(Self.markerName)" }

    private var link: String { "\(directory)/join" }

    /// Creates the marker and the link if they are missing, and syncs the directory.
    ///
    /// A failure is only logged, because the member's own data is not at risk.
    func install(logger: Logger) {
        let problem: String?
        do throws(DiskError) {
            if try !disk.exists(markerPath) { try disk.replace(markerPath, with: "0 0\n") }
            problem = try makeLink()
            try disk.syncDirectory(directory)
        } catch {
            return report("\(error)", to: logger)
        }
        if let problem { report(problem, to: logger) }
    }

    /// Creates the link, which unlike with `Paths.link` may exist already; returns the reason for a failure, or nil.
    private func makeLink() throws(DiskError) -> String? {
        guard symlink(Self.target, link) != 0 else { return nil }
        guard errno == EEXIST else { return "\(link): \(String(cString: strerror(errno)))" }
        guard try PathKind(link) != .link(to: Self.target) else { return nil }
        return
            "\(link) exists, because k8s-dqlite had not finished joining its cluster: move it away and restart"
    }

    private func report(_ problem: String, to logger: Logger) {
        logger.error(
            "k8s-dqlite can still start on this directory and serve stale data: keep its service disabled",
            metadata: ["error": "\(problem)"])
    }
}
