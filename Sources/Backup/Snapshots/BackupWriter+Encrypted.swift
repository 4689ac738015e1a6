// BackupWriter+Encrypted.swift: writes a scheduled backup as an age file, without any plaintext on the disk.
// Belongs here: the snapshot's format, and verifying the file. Never here: names and retention (BackupWriter.swift).
// The plaintext has etcd's format, so that age and etcdutl suffice to restore it. That format cannot hold the keys of
// API v2, so a store that has any is written as an SQLite file instead.

internal import Etcd
internal import Machine
internal import Member
internal import Offline
internal import Raft
internal import Storage
internal import Synchronization

/// One committed state as a snapshot, without its checksum.
private enum PlainSource {
    case etcd(EtcdExporter, LoopReader)
    case sqlite(SnapshotReader)

    init(_ pages: PageStore) throws(StorageError) {
        let reader = try LoopReader(try pages.openReader())
        try reader.open()
        let hasV2 = try reader.readResumable { (keys) throws(StorageError) in try keys.tree.exist()
        }
        self =
            hasV2
            ? .sqlite(try pages.openPlainSnapshot())
            : .etcd(EtcdExporter(reader.keys.connection), reader)
    }

    var revision: Int64 {
        switch self {
        case .etcd(_, let reader): reader.view.revision
        case .sqlite(let reader): reader.state.header.revision
        }
    }

    /// Does a bounded part of a first pass; returns the snapshot's size after the last.
    func measure() throws(StorageError) -> UInt64? {
        switch self {
        case .etcd(let exporter, let reader):
            _ = try reader.readResumable { (_) throws(StorageError) in try exporter.step() }
            return exporter.byteCount
        case .sqlite(let reader): return try reader.measure() ? reader.totalBytes : nil
        }
    }

    /// Appends the next bytes; returns whether more follow.
    func read(into bytes: inout [UInt8]) throws(StorageError) -> Bool {
        switch self {
        case .etcd(let exporter, let reader):
            defer { exporter.takeOutput(into: &bytes) }
            return try reader.readResumable { (_) throws(StorageError) in try exporter.step() }
        case .sqlite(let reader): return try reader.read(pages: 32, into: &bytes) > 0
        }
    }

    func isTooOld(overlayBytesMax: Int) -> Bool {
        switch self {
        case .etcd(_, let reader): reader.isTooOld(overlayBytesMax: overlayBytesMax)
        case .sqlite(let reader): reader.isTooOld(overlayBytesMax: overlayBytesMax)
        }
    }
}

/// A write on a thread of its own, so that a hung disk cannot keep the reader from releasing its state.
private final class DetachedWrite: @unchecked Sendable {
    // @unchecked Sendable: the caller uses neither `output` nor `result` before `ended` is triggered.
    let ended = StopSignal()
    private(set) var result: Result<Void, CommandError> = .success(())
    private let output: OutputFile

    /// The directories in which such a write is running; a hung one must not be joined by more.
    static let busyDirectories = Mutex<Set<String>>([])

    init?(_ bytes: [UInt8], at offset: UInt64, to output: OutputFile) {
        let directory = DataDirectory.parent(of: output.path)
        guard Self.busyDirectories.withLock({ $0.insert(directory).inserted }) else { return nil }
        self.output = output
        _ = SystemThread("backup write") { [self] in
            result = Result { () throws(CommandError) in try self.output.write(bytes, at: offset) }
            Self.busyDirectories.withLock { _ = $0.remove(directory) }
            ended.trigger()
        }
    }
}

extension BackupWriter {
    private static let writeBytes = 1 << 20
    private static let pollNanoseconds: UInt64 = 200_000_000

    func write(encryptingWith key: RecoveryKey) throws(BackupError) -> Report {
        let copy = try copyState(encryptingWith: key)
        try withOutputErrors { () throws(CommandError) in
            try copy.output.finish(
                byteCount: copy.byteCount, hasChecksum: false, proceed: throwIfStopping
            ) {
                (path) throws(CommandError) in
                try AgeStream.decrypt(try InputFile(path), as: copy.name.text, with: [key]) {
                    (_) throws(CommandError) in try throwIfStopping()
                }
            }
        }
        return Report(name: copy.name, byteCount: copy.byteCount)
    }

    private func copyState(encryptingWith key: RecoveryKey) throws(BackupError) -> Copy {
        // Nothing but a detached write touches the backup disk while the state is pinned.
        var name = try currentName()
        let existing = try listed()
        let space = try space()
        let output = try withOutputErrors { () throws(CommandError) in
            try OutputFile(
                "\(directory)/\(name.text)", disk: disk, writer: identity.member.rawValue)
        }
        let source = try storing { () throws(StorageError) in try PlainSource(pages) }
        name.revision = source.revision
        guard !existing.contains(name) else { throw .alreadyMade(name) }
        output.path = "\(directory)/\(name.text)"
        var size: UInt64?
        while size == nil {
            try checkProgress(of: source)
            size = try storing(source.measure)
        }
        try space(size ?? 0)
        let header = AgeHeader(for: key, name: name.text)
        var stream = AgeStream(header)
        var sealed = header.bytes
        var plain = [UInt8]()
        var offset = UInt64(0)
        var due = MonotonicClock.nanoseconds
        var hasMore = true
        let digest = SHA256()
        while hasMore {
            let hashed = plain.count
            while hasMore, plain.count < Self.writeBytes {
                hasMore = try storing { () throws(StorageError) in try source.read(into: &plain) }
            }
            plain[hashed...].withUnsafeBytes(digest.update)
            if !hasMore { plain += digest.finish() }
            plain = Array(stream.seal(plain[...], isEnd: !hasMore, into: &sealed))
            guard let write = DetachedWrite(sealed, at: offset, to: output) else { throw .tooSlow }
            while write.ended.pause(until: MonotonicClock.nanoseconds + Self.pollNanoseconds) {
                try checkProgress(of: source)
            }
            try withOutputErrors(write.result.get)
            offset += UInt64(sealed.count)
            due += bytesPerSecond.map { UInt64(sealed.count) * 1_000_000_000 / UInt64($0) } ?? 0
            sealed = []
            if source.isTooOld(overlayBytesMax: pacedOverlayBytesMax ?? pages.pinnedBytesMax / 4) {
                due = MonotonicClock.nanoseconds
            }
            guard !hasMore || stopping.pause(until: due) else { throw .stopped }
            if hasMore { try checkProgress(of: source) }
        }
        return Copy(name: name, output: output, byteCount: offset)
    }

    private func checkProgress(of source: PlainSource) throws(BackupError) {
        guard !stopping.isTriggered else { throw .stopped }
        guard !source.isTooOld(overlayBytesMax: pages.pinnedBytesMax) else { throw .tooSlow }
    }

    private func storing<Result>(_ body: () throws(StorageError) -> Result) throws(BackupError)
        -> Result
    {
        try wrappingErrors(in: BackupError.storage, body)
    }
}
