// StoreState+Growth.swift: how much space the files of a database still need for a state.
// Belongs here: the calculation. Never here: handling a lack of space (Checkpoint.swift, Snapshot/).

extension StoreState {
    /// Bytes by which `db` and `db.pages` have to grow before they can hold this state.
    func growth(of database: any DiskFile, _ side: SideFile) throws(StorageError) -> UInt64 {
        let pageBytes = UInt64(pageCount) << PageLimits.pageShift
        let sideBytes = UInt64(pageCount) * UInt64(SideFile.entryBytes)
        let currentBytes = try onDisk { () throws(DiskError) in try database.size() }
        return pageBytes - min(pageBytes, currentBytes) + sideBytes
            - min(sideBytes, try side.size())
    }
}
