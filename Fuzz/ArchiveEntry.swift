// ArchiveEntry.swift: any bytes as a file of an archive.
// Belongs here: handing an input over. Never here: expectations of single files (BackupTests, Tests/Conformance).
// The first byte chooses the file: a segment, a part, a manifest or a name. The rest is its message, which gets a valid
// checksum, because no mutation would keep one. A trap or a replay without end is the finding.

@testable import Backup
@testable import Etcd
@testable import Member
@testable import Storage

/// Restores from an archive of three files, one of which is the input.
func fuzzArchive(_ input: [UInt8]) {
    guard let choice = input.first.map({ $0 % 4 }) else { return }
    let message = Array(input.dropFirst())
    let page = [UInt8](repeating: 0, count: PageLimits.pageBytes)
    let hash = page.withUnsafeBytes { $0.baseAddress.map { PageHash.hash(page: 1, $0) } } ?? 0
    let start = ArchivePosition(index: 1, hash: hash, revision: 1, second: 1)
    let end = ArchivePosition(index: 9, hash: 0, revision: 9, second: 9)
    let names = [
        SegmentName.folder + SegmentName(end: end, first: 2, byteCount: 1).text,
        PartName.folder + PartName(start: 1, nonce: 0, number: 0).text,
        BaseName.folder + BaseName(start: 1, nonce: 0, end: start, since: 2).text,
    ]
    let messages = [
        [], ArchivePart(pages: Bytes(page)).encoded(),
        BaseManifest(pageCount: 1, partCount: 1).encoded(),
    ]
    let store = FixedArchive()
    for (place, name) in names.enumerated() {
        let path = FixedArchive.chain + name
        store.files[path] = ArchiveFile.seal(place == choice ? message : messages[place], as: path)
    }
    if choice == 3 {
        store.files[FixedArchive.chain + String(decoding: message, as: UTF8.self)] = message
    }
    do throws(ArchiveError) {
        for chain in try ArchiveChain.list(in: store) { try restore(chain, from: store) }
    } catch {
        precondition(!"\(error)".isEmpty, "an error without a message")
    }
}

private func restore(_ chain: ArchiveChain, from store: FixedArchive) throws(ArchiveError) {
    _ = chain.windows
    _ = try chain.lookUp(5, jumps: chain.clockJumps, in: store)
    _ = [chain].heads
    for base in chain.bases {
        let replay = try ArchiveReplay(
            base, of: chain, in: store, into: SmallFile(), cachedPages: 2)
        try replay.loadBase()
        while try replay.peek() != nil { try replay.applyNext() }
        try replay.flush()
    }
}

private final class FixedArchive: ArchiveStore {
    static let chain = "1-1-1/"
    let location = "/"
    var files: [String: [UInt8]] = [:]

    func list(_ folder: String, after: String, before: String?) -> [String] {
        guard !folder.isEmpty else { return [String(Self.chain.dropLast())] }
        return files.keys.filter { $0.hasPrefix(folder) }.map { String($0.dropFirst(folder.count)) }
            .sorted()
    }

    func read(_ path: String) throws(ArchiveError) -> [UInt8] {
        guard let bytes = files[path] else { throw .missing(file: path) }
        return bytes
    }

    func createFolder(_ path: String) {}
    func write(_ path: String, _ bytes: [UInt8]) {}
    func remove(_ path: String) {}
}

/// A file that reads as zeroes, on a disk of 256 KiB.
private final class SmallFile: DiskFile {
    let path = "scratch"

    func size() -> UInt64 { 0 }
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) -> Int { 0 }
    func truncate(to size: UInt64) {}
    func sync() {}

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        guard offset < 256 << 10 else { throw .full(path: path) }
    }
}
