// Configuration+UnsupportedSettings.swift: settings that are fatal at a member's first start, but ignored later.
// Belongs here: whether this is a first start. Never here: which settings they are (FlagTable*.swift).
// Source: etcd ignores --discovery and --proxy if its data directory already has a member.

internal import Logging
internal import Member
internal import Settings

extension Configuration {
    /// Refuses unsupported settings at a first start, where ignoring them would bootstrap a separate cluster; only
    /// warns if the member already has data.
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
