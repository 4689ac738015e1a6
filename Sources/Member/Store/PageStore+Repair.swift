// PageStore+Repair.swift: repairs corrupt pages of the database file from intact copies in memory.
// Belongs here: local copies. Never here: other members' copies (PageRepair+Log.swift), detection (Storage/Pages).

internal import Storage

extension PageStore {
    /// Rewrites a corrupt page from an intact copy in memory; returns false if there is no such copy.
    ///
    /// - Throws: the errors of `repair`. A failed write or sync stops the node, as in a checkpoint.
    func repairFromMemory(_ page: UInt32) throws(StorageError) -> Bool {
        guard let copy = ownCopy(of: page) else { return false }
        try repair([copy])
        return true
    }

    private func ownCopy(of page: UInt32) -> PageImage? {
        do throws(StorageError) {
            guard let known = expected(of: page),
                let copy = try image(of: page, notAfter: known.index), copy.hash == known.hash
            else { return nil }
            return copy
        } catch {
            return nil
        }
    }
}
