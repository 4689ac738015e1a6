// WriteSizes.swift: the largest writes among the changes that a standby copies.
// Belongs here: measuring them. Never here: comparing them with limits (PromotionWarnings.swift).

internal import Etcd
internal import Member
internal import Storage

/// Lower bounds of the source's largest request: deletions and comparisons leave no trace of their size.
struct WriteSizes {
    private var current = (revision: Int64(0), bytes: Int64(0), puts: Int64(0))
    private(set) var bytesMax: Int64 = 0
    private(set) var putsMax: Int64 = 0

    mutating func add(_ changes: [SourceChange]) {
        for change in changes where change.record.isLive {
            // A revision that is sent again after a failure starts again.
            if change.record.revision.main != current.revision || change.record.revision.sub == 0 {
                current = (change.record.revision.main, 0, 0)
            }
            current.bytes += Int64(change.key.count + change.value.count)
            current.puts += 1
            bytesMax = max(bytesMax, current.bytes)
            putsMax = max(putsMax, current.puts)
        }
    }
}
