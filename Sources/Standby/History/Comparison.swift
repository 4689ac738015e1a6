// Comparison.swift: compares all keys with the source's, a page at a time, while the standby keeps following.
// Belongs here: pages and their pace. Never here: what a difference causes (SourceFollower.swift).
// Source: etcd's mvcc/index.go and hash.go: etcd applies no write during HashKV, or while a Range walks its index.
//
// Each page is read at the revision that the standby has then. Later events keep that page equal, so all keys are equal
// once the last page is.

internal import Etcd
internal import Member
internal import Settings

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
        return age < 0 || store.record.needsComparison ? .max : age
    }

    func restart() {
        cursor = [0]
        milliseconds = 0
    }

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
        let page = try store.page(
            from: key, at: store.revision, keysMax: Self.keysPerPage, bytesMax: Self.bytesPerPage)
        let isCompared = try page.compare(with: source)
        let end = store.host.now
        let duration = store.host.now.since(start)
        let pause = max(Self.pauseMillisecondsMin, duration)
        nextPage = end.advanced(milliseconds: pause)
        guard isCompared else { return false }
        cursor = page.end
        milliseconds = milliseconds + duration
        guard cursor == nil else { return true }
        schedule.ran(for: milliseconds, until: end)
        try store.apply(.compared(second: store.host.second))
        return true
    }
}
