// ChainResumption.swift: whether a member can append to an existing chain (an unbroken log in the backup archive).
// Belongs here: comparing the chain's end with the local log. Never here: acting on the result (Archiver+Chains.swift).

internal import Etcd
internal import Member
internal import Raft
internal import Storage

/// How a chain's end relates to a member's state.
enum ChainResumption {
    case continues(LogTail)
    /// The member has the chain's last entry, and has yet to learn that it is committed.
    case uncommitted
    /// The chain has entries beyond the member's log: the member lags, or its data was put back from an older copy.
    case ahead
    /// The member's log no longer has the entries that follow the chain.
    case released
    /// The member's database had a different hash at the chain's last index.
    case diverged

    /// No-op entries carry no database hash, so the search for a hash goes back over at most this many.
    private static let skippedEntriesMax: UInt64 = 64

    init(
        _ chain: ChainName, endingAt end: ArchivePosition, state: StoreState, log: LogStore
    ) throws(ArchiveError) {
        guard end.index <= state.index else {
            self = end.index <= log.lastIndex ? .uncommitted : .ahead
            return
        }
        #if SIMULATION
            if ServerBug.archiveResumeSkips.isPlanted {
                self = .continues(LogTail(chain: chain, end: end, cursor: state.logIndex))
                return
            }
        #endif
        guard state.databaseHash != end.hash else {
            self = .continues(LogTail(chain: chain, end: end, cursor: state.logIndex))
            return
        }
        guard let summary = try Self.summary(at: end.index, in: log) else {
            self = .released
            return
        }
        let tail = LogTail(
            chain: chain, end: end, cursor: LogIndex(end.index), isInBatch: summary.isContinued)
        self = summary.databaseHash == end.hash ? .continues(tail) : .diverged
    }

    /// Summarizes the newest entry with page changes at or before `index`; nil if the log does not have it.
    private static func summary(
        at index: UInt64, in log: LogStore
    ) throws(ArchiveError) -> EntrySummary? {
        do throws(StorageError) {
            for index in (index - min(index, skippedEntriesMax)...index).reversed() {
                guard let entry = try log.entries(from: index, through: index, maxBytes: 1)?.first
                else { break }
                if let changes = try Entry(entry).pageChanges {
                    return changes.withUnsafeBytes { EntrySummary($0) }
                }
            }
            return nil
        } catch .corrupt {
            return nil
        } catch {
            throw .storage(error)
        }
    }
}
