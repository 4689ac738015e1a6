// Invariants+Format.swift: the rules of the format version and of encoded values.
// Belongs here: checks of the stored data. Never here: whether clients read the right values (Checkers/).

@testable import Member
@testable import Storage

extension Invariants {
    /// Checks that no member uses a format above `.plain` until every member has restarted with the new release.
    func checkFormat(_ process: MemberProcess) {
        guard world.setup.isUpgraded, process.status.published.format > .plain else { return }
        for node in world.nodes where node.starts == 1 {
            world.fail(
                "format of all members",
                "\(process.node.name) has format \(process.status.published.format), which \(node.name) cannot read"
            )
        }
    }

    /// Checks that every encoded value decodes, and that no base (the full value to which deltas refer) has leaked.
    func checkValues(_ process: MemberProcess) throws(StorageError) {
        let lost = try LoopStore(pages: process.store.pages) { _ in }.read {
            (reader, _) throws(StorageError) in
            try StoreCheck(connection: reader.connection).verifyValues()
        }
        guard lost > 0 else { return }
        world.fail("bases", "\(process.node.name) has \(lost) bases that nothing would ever remove")
    }
}
