// Inheritance.swift: the settings and secrets that `martlet cluster restore` gives the new cluster.
// Belongs here: what a replacement and a copy each get, and what they lose. Never here: storing it
// (ClusterRestoreCommand.swift).

internal import Backup
internal import Etcd
internal import Host
internal import Machine
internal import Offline
internal import Settings

struct Inheritance {
    private(set) var config: ConfigRecord
    private(set) var secrets = BackupSecrets.empty
    /// The settings and credentials that do not come back, for the operator.
    private(set) var losses: [String] = []

    init(from lost: LostCluster, replaces: Bool) throws(CommandError) {
        let former = lost.record.config
        let known = (lost.catalog.store as? EncryptedArchive)?.keys ?? []
        let keys = try RecoveryKey.all(in: lost.heir.keys, from: "the recovery record").adding(
            known)
        config = former
        config.backup = .with { $0.key = keys[0].recipient }
        config.inherited = .empty
        // Settings that were paused in the lost cluster are kept too.
        var values = former.inherited.values.filter { paused in
            !former.backup.values.contains { $0.name == paused.name }
        }
        values = (values + former.backup.values).sorted { $0.name < $1.name }
        guard replaces else {
            // A copy is no descendant, so it can never declare that it has replaced the original.
            config.timeline = 0
            config.ancestors = []
            config.originalPlaces += [lost.place, values[.bucket]?.text].compactMap { $0 }
                .map(ArchiveLocation.canonical)
            losses = ["the CA, the backup settings, the recovery key and the bucket's credentials"]
            return
        }
        secrets.keys = keys.text
        config.backup.values = values
        if lost.heir.timeline != lost.record.timeline {
            config.ancestors = lost.heir.config.ancestors + [lost.heir.timeline.idText]
            config.ancestors.removeAll { $0 == lost.record.timeline.idText }
        }
        if case .success(let bucket) = Result(catching: {
            try ClusterSetting.bucket.parse(lost.place)
        }) {
            config.backup.values[.bucket] = bucket
        }
        try addAccess()
    }

    private mutating func addAccess() throws(CommandError) {
        guard let bucket = config.backup.values[.bucket]?.text else {
            // `martlet status` warns of the missing archive.
            config.backup.values[.continuous] = nil
            losses.append("the setting for backups to a directory, which only flags can name")
            return
        }
        // After a restore from a directory, this shell may have no AWS settings.
        guard
            case .success(let credentials?) = Result(catching: {
                try BucketCredentials(ofShellFor: bucket)
            })
        else {
            losses.append(
                "the bucket's credentials: this shell has no permanent access key, so give the members their own, "
                    + "or run \"martlet backup resume --send-credentials\" with one")
            return
        }
        secrets.credentials = [credentials.text]
        config.backup.credentials = BucketCredentials.id(of: credentials.text)
        losses.append(
            "the bucket's credentials: the members will store this shell's access key instead")
    }
}
