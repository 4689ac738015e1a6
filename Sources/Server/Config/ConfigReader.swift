// ConfigReader.swift: reads the cluster settings from the published state, for any thread but the replica's.
// Belongs here: reading and caching. Never here: acting on them (ConfigKeeper.swift).

internal import Etcd
internal import Member
internal import Storage

final class ConfigReader: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `store` and `cached`.

    struct State: Equatable {
        var record = ConfigRecord.empty
        var lacksInheritedArchive = false
        var members: [WireMember] = []
    }

    private let monitor = Monitor()
    private let pages: PageStore
    private let store: LoopStore
    private var cached = (state: State(), hash: UInt64(0))

    init(_ pages: PageStore) {
        self.pages = pages
        store = LoopStore(pages: pages) { _ in }
    }

    /// Nil while the database cannot be read, which the replica reports and repairs.
    var current: State? {
        monitor.lock()
        defer { monitor.unlock() }
        let published = pages.committedState
        guard published.pageCount > 0, published.databaseHash != cached.hash else {
            return cached.state
        }
        do throws(StorageError) {
            let state = try store.read { (keys, _) throws(StorageError) in
                State(
                    record: try ConfigRecord(storedOn: keys.connection),
                    lacksInheritedArchive: try ArchiveRecord(storedOn: keys.connection)
                        .lacksInheritedArchive,
                    members: try MemberTable(connection: keys.connection).all().map(WireMember.init)
                )
            }
            cached = (state, published.databaseHash)
            return state
        } catch {
            return nil
        }
    }
}
