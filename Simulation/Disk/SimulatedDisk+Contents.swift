// SimulatedDisk+Contents.swift: how tests and the simulator inspect and corrupt the files of a disk.
// Belongs here: access that bypasses `Disk`. Never here: failing operations (SimulatedDisk+Faults.swift).

import Storage

extension SimulatedDisk {
    /// The matching paths of files and directories, sorted.
    package func files(where matches: (String) -> Bool) -> [String] {
        locked { tree.names }.keys.filter(matches).sorted()
    }

    /// The total size of all files.
    package var usedBytes: UInt64 { locked { tree.usedBytes } }

    /// The bytes that a program would read now; empty if there is no such file.
    package func contents(_ path: String) -> [UInt8] {
        locked { tree.inode(path)?.contents.allBytes ?? [] }
    }

    /// Creates or replaces a file durably.
    package func plant(_ path: String, _ bytes: [UInt8]) {
        let inode = Inode()
        bytes.withUnsafeBytes { inode.contents.write($0, at: 0) }
        inode.contents.sync()
        locked { tree.addDurably(.file(inode), at: path) }
    }

    // MARK: corruption

    /// Makes the 4 KiB blocks that overlap `range` unreadable, until each is written as a whole.
    package func spoil(_ path: String, _ range: Range<Int>) {
        locked { existingInode(path).contents.spoil(range) }
    }

    /// Flips a bit both in the page cache and on the medium.
    package func flipBit(_ path: String, offset: Int, bit: Int = 0) {
        locked {
            existingInode(path).contents.flip(bit: bit, at: offset)
            injector.noteFlippedBit()
        }
    }

    /// Flips a bit in one of `files`, chosen at random; returns false if there is no byte to flip.
    package func flipBit(in files: [String]) -> Bool {
        guard !files.isEmpty else { return false }
        let path = files[draw(below: files.count)]
        guard size(of: path) > 0 else { return false }
        flipBit(path, offset: draw(below: size(of: path)), bit: draw(below: 8))
        return true
    }

    /// Whether a bit was flipped, or `faults` ever affected writes; read errors leave the stored bytes intact.
    package var mayHaveWrongBytes: Bool { locked { injector.mayHaveWrongBytes } }

    /// The files that contain corrupt bytes, sorted by name.
    package var corruptFiles: [String] { files { !corruptRanges(of: $0).isEmpty } }

    // MARK: the database file, whose pages are numbered from 1

    package var databasePages: Int { (databasePath.map(size) ?? 0) / PageLimits.pageBytes }

    package var corruptPages: [UInt32] {
        (databasePath.map(corruptRanges) ?? []).map {
            UInt32($0.lowerBound / PageLimits.pageBytes + 1)
        }
    }

    /// Flips a random bit in a page, if the file has that page.
    package func flipBit(inPage page: UInt32) {
        guard let databasePath, page <= databasePages else { return }
        let offset = (Int(page) - 1) * PageLimits.pageBytes + draw(below: PageLimits.pageBytes)
        flipBit(databasePath, offset: offset, bit: draw(below: 8))
    }

    private var databasePath: String? { files { $0.hasSuffix("/db") }.first }

    private func draw(below bound: Int) -> Int { locked { injector.draw(below: bound) } }

    private func size(of path: String) -> Int { locked { tree.inode(path)?.contents.size ?? 0 } }

    private func corruptRanges(of path: String) -> [Range<Int>] {
        locked { tree.inode(path)?.contents.corruptRanges ?? [] }
    }

    private func existingInode(_ path: String) -> Inode {
        guard let inode = tree.inode(path) else { preconditionFailure("no file \(path)") }
        return inode
    }
}
