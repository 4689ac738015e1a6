// Configuration+UnsupportedSettings.swift: settings that end the first start of a member, and no later one.
// Belongs here: whether this is a first start. Never here: which settings they are (FlagTable*.swift).
// Source: etcd passes over --discovery and --proxy where its data directory has a member.

internal import Logging
internal import Member
internal import Settings

extension Configuration {
    /// Ends a start that would found a cluster where clients of another one look for theirs; of a member that has its
    /// cluster it warns.
    func checkUnsupportedSettings(in directory: DataDirectory, logger: Logger) throws(NodeError) {
        guard let first = unsupportedSettings.first else { return }
        guard try retainedIdentity(in: directory) != nil else {
            throw .configuration(.refused(setting: first.setting, reason: first.reason))
        }
        for unsupported in unsupportedSettings {
            logger.warning(
                "no effect: \(unsupported.setting): this member already has data and stays in its cluster"
            )
        }
    }
}
