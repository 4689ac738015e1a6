// PageStore+Repair.swift: repairs corrupt pages of the database file from intact copies in memory.
// Belongs here: local copies. Never here: other members' copies (PageRepair+Log.swift), detection (Storage/Pages).

internal import Storage

extension PageStore {
    /// Writes a bad page anew if memory still has it as it was; false if somebody else has to help.
    ///
    /// - Throws: as `repair`. A write or a sync that failed ends the node, as in a checkpoint.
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
