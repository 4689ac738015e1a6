// Comparison.swift: compares all keys with the source's, a page at a time, while the standby keeps following.
// Belongs here: pages and their pace. Never here: what a difference causes (SourceFollower.swift).
// Source: etcd's mvcc/index.go and hash.go: etcd applies no write during HashKV, or while a Range walks its index.
//
// Each page is read at the revision that the standby has then. Later events keep that page equal, so all keys are equal
// once the last page is.

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Settings
internal import Storage

/// The recurring comparison, which continues across reconnections.
final class Comparison {
    private static let keysPerPage = 500
    private static let bytesPerPage = 128 << 10
    /// The pause after a page; a page that took longer is followed by a pause of its own length.
    private static let pauseMillisecondsMin: UInt64 = 15

    private unowned let store: StandbyStore
    private var schedule: Schedule
    /// The first key of the next page; nil between comparisons.
    private var cursor: Bytes?
    private var nextPage = Tick(milliseconds: 0)
    /// The time that the pages so far have taken.
    private var milliseconds: UInt64 = 0
    private var taskNumber: UInt64 = 0

    init(_ store: StandbyStore) {
        self.store = store
        schedule = Schedule(
            milliseconds: UInt64(store.options.settings.compareInterval.milliseconds),
            pauseFactor: 10)
    }

    var isRunning: Bool { cursor != nil }
    /// The time until the next page is due; nil between comparisons.
    var pauseMilliseconds: UInt64? { isRunning ? nextPage.since(store.host.now) : nil }

    /// The seconds since the last comparison ended, under any leader.
    var age: Int64 {
        let age = store.host.second - store.record.comparedSecond
        return age < 0 ? .max : age
    }

    func restart() { (cursor, milliseconds) = ([0], 0) }

    /// Restarts once for an operator's task, which a reconnection does not begin again.
    func restart(for task: StandbyTask) {
        if exchange(&taskNumber, with: task.number) != task.number { restart() }
    }

    func startIfDue() {
        guard !isRunning, schedule.isDue(at: store.host.now),
            age >= store.options.settings.compareInterval.components.seconds
        else { return }
        restart()
    }

    /// Compares the next page, and records the comparison after the last; returns false if the source cannot be read at
    /// the standby's revision, because it has compacted that.
    func comparePage(with source: SourceClient) throws(StandbyFailure) -> Bool {
        guard let key = cursor else { return true }
        let start = store.host.now
        let page = try Self.page(from: key, of: store)
        let isCompared = try page.compare(with: source)
        let (end, duration) = (store.host.now, store.host.now.since(start))
        let pause = max(Self.pauseMillisecondsMin, duration)
        nextPage = end.advanced(milliseconds: pause)
        guard isCompared else { return false }
        (cursor, milliseconds) = (page.end, milliseconds + duration)
        guard cursor == nil else { return true }
        schedule.ran(for: milliseconds, until: end)
        try store.apply(.compared(second: store.host.second))
        return true
    }

    private static func page(from key: Bytes, of store: StandbyStore) throws(StandbyFailure)
        -> KeyPage
    {
        try KeyPage(
            from: key, at: store.revision, keysMax: keysPerPage, bytesMax: bytesPerPage, of: store)
    }
}

/// The standby's keys in a range, at one revision.
struct KeyPage {
    private let start: Bytes
    /// The first key after the page; nil if the page extends to the end of all keys.
    let end: Bytes?
    private let revision: Int64
    private let keys: [WireKeyValue]
    private let isSmall: Bool

    /// Reads keys until one of the maximums is reached, or until `limit`.
    init(
        from start: Bytes, before limit: Bytes? = nil, at revision: Int64, keysMax: Int = .max,
        bytesMax: Int = .max, of store: StandbyStore
    ) throws(StandbyFailure) {
        var (keys, bytes): ([WireKeyValue], Int) = ([], 0)
        end = try store.read { (reader, _) throws(StorageError) -> Bytes? in
            let cursor = try RangeCursor.make(
                reader: reader, bounds: KeyBounds(key: start, rangeEnd: limit ?? [0]),
                at: revision < store.revision ? revision : nil, values: .full)
            defer { cursor.close() }
            while try cursor.next() {
                let key = Bytes(Array(cursor.key))
                guard keys.count < keysMax, bytes < bytesMax else { return key }
                let value = try cursor.withValue { Bytes(Array($0)) }
                keys.append(WireKeyValue(key, cursor.record, value: value))
                bytes += key.count + value.count
            }
            return limit
        }
        (self.start, self.revision, self.keys) = (start, revision, keys)
        isSmall = 2 * bytes < store.options.budget.sourceMessageBytes
    }

    /// Returns false if the source has compacted the revision.
    ///
    /// - Throws: `diverged` if a key, its value, its revisions, its version or its lease differs.
    func compare(with source: SourceClient) throws(StandbyFailure) -> Bool {
        // etcd walks the whole range whatever the limit, so the range ends with the page.
        let request = RangeRequest.with {
            ($0.key, $0.rangeEnd, $0.limit) = (start, end ?? [0], Int64(keys.count + 1))
            $0.revision = revision
        }
        do throws(StandbyFailure) {
            let theirs: ReceivedRangeResponse = try source.range(request)
            if theirs.kvs == keys { return true }
        } catch .refused(let status) where status.isAny(of: .compacted) {
            return false
        } catch .tooLarge where isSmall {
            // The source's page is far larger than the standby's.
        }
        throw .diverged("the source's keys at revision \(revision) differ from the standby's")
    }
}

extension WireKeyValue {
    init(_ key: Bytes, _ record: KeyRecord, value: Bytes) {
        self = .with {
            ($0.key, $0.value, $0.lease, $0.version) = (key, value, record.lease, record.version)
            ($0.createRevision, $0.modRevision) = (record.createRevision, record.revision.main)
        }
    }
}
