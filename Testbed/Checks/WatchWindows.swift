// WatchWindows.swift: finds the window between what a program knows of some keys and the start of its next watch.
// Belongs here: what it knows, and up to which revision. Never here: writing in the window (Injector+Races.swift).

import Etcd
import SimulationShared

struct WatchWindows {
    /// A list, or a watch that has ended.
    struct View {
        let bounds: KeyBounds
        let revision: Int64
        let client: Client
        let isList: Bool
        /// Set if this is the first page of a list.
        var pages: PagedList?
        let time = Moment.now

        var text: String {
            "At \(time.text) it \(isList ? "read" : "stopped watching") \(bounds.text)."
        }
    }

    enum Window {
        /// The watch delivers every change that the program has not seen.
        case closed(KeyBounds)
        case open(KeyBounds, View)
        /// The call asks for another page of a list, whose earlier pages hold these keys.
        case betweenPages(KeyBounds, PagedList)
    }

    private static let viewsMax = 400
    private static let pagedListsMax = 100

    private var views: [KeyBounds: View] = [:]
    private var lastList: (bounds: KeyBounds, wasWatched: Bool)?
    /// Oldest first.
    private var pagedLists: [PagedList] = []

    mutating func record(
        _ request: RangeRequest, _ response: ReceivedRangeResponse, at revision: Int64,
        of client: Client
    ) {
        let bounds = KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
        var view = View(bounds: bounds, revision: revision, client: client, isList: true)
        if let (list, _) = pagedList(continuedBy: bounds, of: client) {
            list.add(response)
        } else if bounds.end != .single {
            lastList = (bounds, views[bounds]?.isList == false)
            view.pages = PagedList(request, response, of: client)
            pagedLists = pagedLists.suffix(Self.pagedListsMax).filter { $0.bounds != bounds }
            if let list = view.pages { pagedLists.append(list) }
        }
        record(view)
    }

    /// The list that a read of `page` continues, and the keys of its earlier pages.
    func pagedList(continuedBy page: KeyBounds, of client: Client) -> (PagedList, KeyBounds)? {
        for list in pagedLists.reversed() {
            if let earlier = list.keys(before: page, of: client) { return (list, earlier) }
        }
        return nil
    }

    /// Marks the changes between pages that the program has now learned of.
    func markSeen(where isSeen: (Bytes, Int64) -> Bool) {
        for list in pagedLists {
            if let (key, revision) = list.change, isSeen(key, revision) { list.isChangeSeen = true }
        }
    }

    mutating func record(_ view: View) {
        views[view.bounds] = view
        guard views.count > Self.viewsMax else { return }
        let median = views.values.map { $0.time }.sorted()[Self.viewsMax / 2]
        views = views.filter { $0.value.time > median }
    }

    /// The keys that were just listed, if this call may supply the start revision of their watch.
    mutating func takeList(before call: Call) -> KeyBounds? {
        lastList.take().flatMap { $0.wasWatched || call.method == .status ? $0.bounds : nil }
    }

    /// The newest view of all these keys that `client` may rely on, or else a recent read of one of them.
    func view(of bounds: KeyBounds, for client: Client) -> View? {
        func newest(where isIncluded: (View) -> Bool) -> View? {
            views.values.filter { isIncluded($0) && client.mayContinue($0.client, from: $0.time) }
                .max { $0.time < $1.time }
        }
        return newest { $0.bounds.covers(bounds) }
            ?? newest { bounds.covers($0.bounds) && $0.isList && $0.time.age < .seconds(10) }
    }
}
