// Configuration+Objections.swift: settings that end the first start of a member, and no later one.
// Belongs here: whether this is a first start. Never here: which settings they are (FlagTable*.swift).
// Source: etcd passes over --discovery and --proxy where its data directory has a member.

internal import Logging
internal import Member
internal import Settings

extension Configuration {
    /// Ends a start that would found a cluster where clients of another one look for theirs; of a member that has its
    /// cluster it warns.
    func heedObjections(in directory: DataDirectory, logger: Logger) throws(NodeError) {
        guard let first = objections.first else { return }
        guard try memberKept(in: directory) != nil else {
            throw .configuration(.refused(setting: first.setting, reason: first.reason))
        }
        for objection in objections {
            logger.warning(
                "no effect: \(objection.setting): this member already has data and stays in its cluster"
            )
        }
    }
}
