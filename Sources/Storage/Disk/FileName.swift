// FileName.swift: the names in a data directory that several modules use.
// Belongs here: names, which are part of the format on disk. Never here: paths, or the files' contents.

package enum FileName {
    package static let identity = "identity"
    package static let lock = "LOCK"
    package static let migration = "takeover"
    package static let leaderChanges = "leader-changes"
    package static let events = "events"
    package static let sideFile = "db.pages"
    /// In DATA/member: etcd's directory, or the file that keeps etcd out.
    package static let snap = "snap"
    /// In DATA/member: the store's folder.
    package static let store = "martlet"
}
