// ClusterRecords.swift: the small replicated records that a member's background jobs follow.
// Belongs here: reading them, and telling the jobs of a change. Never here: acting on them, or changing them.

internal import Etcd
internal import Machine
internal import Member
internal import NIOCore
internal import Storage

/// Reads the published state, for any thread but the replica's.
final class ClusterRecords: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `query`.

    struct State: Equatable {
        var config = ConfigRecord.empty
        var archive = ArchiveRecord.empty
        var timeline: StoreTimeline?
        /// Nil until the database has tables.
        var ca: CARecord?
        /// A standby's whole record changes too often.
        var standby = StandbyStage(.empty)
        /// See `StandbyRecord.demands`.
        var demands = StandbyRecord.empty
        var members: [WireMember] = []
        /// Whether authentication is on.
        var hasUsers = false
        var authRevision: Int64 = 0
    }

    private let monitor = Monitor()
    private let query: WatchedQuery<State>
    private let worker = Worker("records")

    /// The least time between two reads; the records share their pages with the cursors of compactions and quotas.
    private static let gapNanoseconds: UInt64 = 50_000_000
    private static let retryMilliseconds: UInt64 = 500

    init(_ pages: PageStore) {
        query = WatchedQuery(of: pages, empty: State()) { (connection) throws(StorageError) in
            let standby = try StandbyRecord(storedOn: connection)
            return State(
                config: try ConfigRecord(storedOn: connection),
                archive: try ArchiveRecord(storedOn: connection),
                timeline: try StoreTimeline(storedOn: connection),
                ca: try CARecord(storedOn: connection),
                standby: StandbyStage(standby), demands: standby.demands,
                members: try MemberTable(connection: connection).all().map(WireMember.init),
                hasUsers: try MetaTable(connection: connection).value(.authEnabled) == 1,
                authRevision: try MetaTable(connection: connection).value(.authRevision) ?? 0)
        }
    }

    /// Nil while the database cannot be read, which the replica reports and repairs.
    var current: State? {
        monitor.lock()
        defer { monitor.unlock() }
        do throws(StorageError) { return try query.current() } catch { return nil }
    }

    /// Calls `changed` with the present records, and then with each new state that it finds, and the one before.
    ///
    /// - Parameter loop: the replica's, whose turn must have ended so that `SharedStatus` agrees with the records.
    func start(
        publishedOn loop: any EventLoop, changed: @escaping @Sendable (State, State?) -> Void
    ) {
        monitor.withLock {
            query.onChange { [worker] in
                if loop.inEventLoop { loop.execute(worker.wake) } else { worker.wake() }
            }
        }
        worker.start { [self] in
            var known: State?
            repeat {
                let state = current
                if let state, state != known { changed(state, known) }
                known = state
                _ = worker.stopping.pause(until: MonotonicClock.nanoseconds + Self.gapNanoseconds)
            } while worker.wait(milliseconds: known == nil ? Self.retryMilliseconds : .max)
        }
    }

    func stop() { worker.stop() }
}
