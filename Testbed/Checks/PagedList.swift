// PagedList.swift: a list that a limit has truncated, and the pages that continue it.
// Belongs here: recognizing the next page. Never here: the watch that follows the list (WatchWindows.swift).

import Etcd
import SimulationShared

final class PagedList {
    /// The keys that the first page asked for.
    let bounds: KeyBounds
    private let client: Client
    private let began = Moment.now
    private let isDescending: Bool
    /// The last key of the latest page; nil once the list is complete.
    private var lastKey: Bytes?
    private var hasSeveralPages = false
    /// The testbed's change to a key of an earlier page, made before a later page was read.
    var change: (key: Bytes, revision: Int64)?
    /// Whether a read or another watch has shown that change to the program.
    var isChangeSeen = false

    /// Nil unless the response is truncated and sorted by key.
    init?(_ request: RangeRequest, _ response: ReceivedRangeResponse, of client: Client) {
        guard response.more, request.sortTarget == .key, let last = response.kvs.last else {
            return nil
        }
        bounds = KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
        self.client = client
        isDescending = request.sortOrder == .descend
        lastKey = last.key.detached
    }

    /// Whether all pages may have the same revision only because no key changed between them.
    var isUntested: Bool { hasSeveralPages && change == nil }

    /// The keys of the earlier pages, if a read of `page` continues the list.
    ///
    /// Some clients begin the next page just after the last key, and others with that key.
    func keys(before page: KeyBounds, of reader: Client) -> KeyBounds? {
        guard let lastKey, page != bounds else { return nil }
        var earlier: KeyBounds?
        if !isDescending, page.end == bounds.end, !(page.start < lastKey) {
            earlier = KeyBounds(start: bounds.start, end: .before(page.start))
        } else if isDescending, page.start == bounds.start, case .before(let end) = page.end,
            !(Bytes(lastKey.array + [0]) < end)
        {
            earlier = KeyBounds(start: end, end: bounds.end)
        }
        return earlier != nil && reader.mayContinue(client, from: began) ? earlier : nil
    }

    func add(_ page: ReceivedRangeResponse) {
        hasSeveralPages = true
        lastKey = page.more ? page.kvs.last?.key.detached : nil
    }
}
