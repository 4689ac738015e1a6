// LogTail.swift: the committed entries that a chain (an unbroken log in the backup archive) does not have yet.
// Belongs here: reading them from the log, and writing them as a segment. Never here: scheduling (Archiver.swift).

internal import Etcd
internal import Member
internal import Raft
internal import Storage

/// The end of a chain, and the entries buffered for its next segment (log file).
struct LogTail {
    let chain: ChainName
    /// Where the chain's files end.
    private(set) var end: ArchivePosition
    /// The last segment written by `write`; nil if there is none, or retention has removed it.
    private(set) var lastSegment: SegmentName?
    /// The index of the last entry read from the log.
    private(set) var cursor: LogIndex
    private var entries: [ArchivedEntry] = []
    private var byteCount = 0
    /// The state after the last buffered entry; `end` if the buffer is empty.
    private var newest: ArchivePosition
    /// Whether the last entry that was buffered or archived belongs to a batch that continues in the next entry.
    private var isInBatch: Bool

    /// - Parameter cursor: reading starts after this index; entries between `end` and `cursor` must change no pages.
    init(chain: ChainName, end: ArchivePosition, cursor: LogIndex, isInBatch: Bool = false) {
        self.chain = chain
        self.end = end
        self.cursor = cursor
        newest = end
        self.isInBatch = isInBatch
    }

    var isEmpty: Bool { entries.isEmpty }

    func isFull(bytesMax: Int) -> Bool {
        byteCount >= bytesMax || entries.count >= ArchiveSegment.entriesMax
    }

    /// Records that retention removed a file, so that its absence is not reported as a gap.
    mutating func forget(removed path: String) {
        if lastSegment.map({ chain.path + SegmentName.folder + $0.text }) == path {
            lastSegment = nil
        }
    }

    /// Buffers durable entries up to index `last` or until the buffer is full; returns false if the next entry is gone.
    mutating func collect(
        from log: LogStore, through last: LogIndex, bytesMax: Int, clock: Int64
    ) throws(ArchiveError) -> Bool {
        do throws(StorageError) {
            while cursor < last, !isFull(bytesMax: bytesMax) {
                let end = min(last, cursor.advanced(by: ArchiveSegment.entriesMax - entries.count))
                guard
                    let read = try log.entries(
                        from: cursor.next.rawValue, through: end.rawValue,
                        maxBytes: bytesMax - byteCount)
                else { return cursor.next >= LogIndex(log.firstIndex) }
                for entry in read { try add(entry, clock: clock) }
            }
            return true
        } catch .corrupt {
            return false
        } catch {
            throw .storage(error)
        }
    }

    private mutating func add(_ entry: LogEntry, clock: Int64) throws(StorageError) {
        let changes = try Entry(entry).pageChanges
        cursor = LogIndex(entry.index)
        guard let changes, let summary = changes.withUnsafeBytes({ EntrySummary($0) }),
            summary.databaseHash != newest.hash || summary.isContinued || isInBatch
        else { return }
        entries.append(
            ArchivedEntry(
                index: entry.index, term: entry.term, second: clock, changes: Bytes(changes)))
        byteCount += changes.count
        isInBatch = summary.isContinued
        newest.index = entry.index
        newest.hash = summary.databaseHash
        if !isInBatch { newest.revision = summary.header.revision }
    }

    /// Writes the buffered entries as one file; returns its length.
    mutating func write(
        to store: any ArchiveStore, times reader: LoopStore, age: Int64
    ) throws(ArchiveError) -> Int {
        var position = newest
        let spans = try archiving { [end] () throws(StorageError) in
            try reader.read { (keys, _) throws(StorageError) in
                try RevisionTimes(connection: keys.connection)
                    .spans(after: end.revision, through: position.revision)
            }
        }
        position.second = spans.last?.second ?? end.second
        let message = ArchiveSegment(
            entries: entries,
            spans: spans.map { ArchivedSpan(first: $0.first, last: $0.last, second: $0.second) },
            age: age
        ).encoded()
        let name = SegmentName(
            end: position, first: end.index + 1,
            byteCount: message.count + ArchiveFile.overheadBytes)
        let path = chain.path + SegmentName.folder + name.text
        try store.write(path, ArchiveFile.seal(message, as: path))
        end = position
        newest = position
        entries = []
        byteCount = 0
        lastSegment = name
        return name.byteCount
    }
}
