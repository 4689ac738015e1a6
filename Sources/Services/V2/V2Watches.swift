// V2Watches.swift: the watches of API v2 on one event loop.
// Belongs here: who waits, and what comes next. Never here: which events concern a watch (V2WatchFilter), HTTP.
// The replica says once that a newer state is published; the loop reads what happened from the last events, on any
// member, and after a change of leaders. While nobody waits, nothing is said and nothing read.

internal import Calls
internal import Etcd
package import Member
internal import Storage

/// Somebody who waits for changes; confined to its event loop.
package final class V2Watch {
    let interest: V2WatchFilter
    /// Whether it goes on after the first event.
    let isStream: Bool
    fileprivate var clientAddress = ""
    /// The first index that it wants to hear of.
    fileprivate(set) var next: Int64
    /// Takes the bytes of an event; false if its client does not keep up.
    fileprivate let send: ([UInt8]) -> Bool
    /// Called once when nothing more comes.
    fileprivate let end: () -> Void

    fileprivate init(
        _ interest: V2WatchFilter, isStream: Bool, next: Int64, send: @escaping ([UInt8]) -> Bool,
        end: @escaping () -> Void
    ) {
        self.interest = interest
        self.isStream = isStream
        self.next = next
        self.send = send
        self.end = end
    }
}

/// All of them; confined to its event loop.
package final class V2Watches {
    private unowned let router: RequestRouter
    /// By path, since an event concerns few of many.
    private var watches: [[UInt8]: [V2Watch]] = [:]
    /// The first event that nobody here has been told.
    private var next: Int64 = 0
    /// Whether all of them began while v3's users were checked.
    private var areAuthorized = false
    private let admissions: WatchAdmissions
    /// The watches that are checked again before they get events, oldest first.
    private var unconfirmed: [Admission] = []

    private struct Admission {
        let number: UInt64
        let watch: V2Watch
        let need: V2AccessRequirement
        let client: V2Client
    }

    /// What a watch is told of the past at once.
    private static let historyBytesMax = 1 << 20

    init(router: RequestRouter) {
        self.router = router
        admissions = WatchAdmissions(router.context, router.replicaClient)
    }

    /// Begins a watch and tells it at once what it wants to hear of the past.
    ///
    /// - Parameters:
    ///   - need: what its client has to be allowed, now.
    ///   - index: the first index that counts; 0 for whatever happens from now on.
    ///   - begin: called before all else with the tree's index.
    ///   - send: takes an event; false if its client does not keep up.
    ///   - end: called once when nothing more comes.
    /// - Returns: why there is no watch; nil if it has begun.
    package func begin(
        _ interest: V2WatchFilter, _ need: V2AccessRequirement, by client: V2Client, from index: Int64,
        isStream: Bool, begin: (Int64, V2Watch) -> Void, send: @escaping ([UInt8]) -> Bool,
        end: @escaping () -> Void
    ) throws(CallFailure) -> V2Error? {
        router.context.status.notifyOnNextPublish(loop: router.context.loop)
        var history: [[UInt8]] = []
        var byteCount = 0
        let response = try router.readingV2(need, by: client) { (reader) throws(V2Failure) in
            #if SIMULATION
                let replaysHistory = index > 0 && !ServerBug.treeWaitForgetsPast.isPlanted
            #else
                let replaysHistory = index > 0
            #endif
            if replaysHistory {
                try reader.forEachEvent(from: index) { event in
                    guard interest.includes(event, isPast: true) else { return true }
                    history.append(event.body)
                    byteCount += event.body.count
                    return isStream && byteCount < Self.historyBytesMax
                }
            }
            return try reader.indexResponse()
        }
        if let refusal = response.error { return refusal }
        if byteCount > 0 { try router.admitV2(responseBytes: byteCount, for: client) }
        let watch = V2Watch(
            interest, isStream: isStream, next: max(index, response.index + 1), send: send, end: end)
        watch.clientAddress = client.remoteAddress ?? ""
        begin(response.index, watch)
        // Whoever wants more than that comes again with the index behind the last event.
        let shouldContinue = history.allSatisfy(send) && byteCount < Self.historyBytesMax
        guard shouldContinue, isStream || history.isEmpty else {
            end()
            return nil
        }
        if watches.isEmpty { (next, areAuthorized) = (response.index + 1, true) }
        areAuthorized = areAuthorized && router.auth.state.isEnabled
        watches[interest.path, default: []].append(watch)
        // A discovery token is valid whatever the users are.
        guard client.token == nil else { return nil }
        let number = admissions.admit()
        if !admissions.isConfirmed(number) {
            unconfirmed.append(Admission(number: number, watch: watch, need: need, client: client))
            confirm()
        }
        return nil
    }

    private func confirm() {
        admissions.confirm { [weak self] in self?.endUnauthorized() }
    }

    /// Ends the unconfirmed watches that the newest state does not permit; their clients are refused when they retry.
    private func endUnauthorized() {
        unconfirmed.removeAll { admissions.isConfirmed($0.number) }
        for admission in unconfirmed {
            let verdict = Result { () throws(CallFailure) in
                try router.authorizeV2(admission.need, by: admission.client)
            }
            guard verdict != .success(.empty) else { continue }
            remove(admission.watch)
            admission.watch.end()
        }
    }

    /// Forgets a watch whose client is gone.
    package func remove(_ watch: V2Watch) {
        unconfirmed.removeAll { $0.watch === watch || admissions.isConfirmed($0.number) }
        watches[watch.interest.path]?.removeAll { $0 === watch }
        if watches[watch.interest.path]?.isEmpty == true { watches[watch.interest.path] = nil }
    }

    /// Ends all of them: the member stops, or does not get on.
    package func endAll() {
        let all = watches.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap(\.value)
        (watches, unconfirmed) = ([:], [])
        for watch in all { watch.end() }
    }

    /// A newer state is there.
    func published() {
        guard !watches.isEmpty else { return }
        router.context.status.notifyOnNextPublish(loop: router.context.loop)
        do throws(CallFailure) {
            let shouldContinue = try router.context.reading { (keys, view) throws(StorageError) in
                // Permissions are checked after the state with the events is pinned.
                let isEnabled = Result { () throws(CallFailure) in
                    try router.auth.isEnabled(reading: view)
                }
                // Whoever may go on comes again, and says who it is.
                guard areAuthorized || isEnabled == .success(false) else { return false }
                endUnauthorized()
                return try deliverEvents(of: V2Reader(keys.tree))
            }
            guard shouldContinue else { return endAll() }
            confirm()
        } catch {
            // Clients go on with another member.
            endAll()
        }
    }

    /// Returns false if more has happened than is kept: a client that comes again with its index is told so.
    private func deliverEvents(of reader: V2Reader) throws(StorageError) -> Bool {
        let response = try respondingV2 { () throws(V2Failure) in
            try reader.forEachEvent(from: next) { event in
                next = event.index + 1
                deliver(event)
                return true
            }
            return .empty
        }
        return response.error == nil
    }

    private func deliver(_ event: TreeEvent) {
        for path in paths(of: event) {
            for watch in watches[path] ?? []
            where event.index >= watch.next && watch.interest.includes(event, isPast: false) {
                // Without memory the watch ends, and its client asks again from the same index.
                let memory = router.context.memory
                let fits = memory.admits(response: event.body.count)
                if !fits { memory.memory.record(.watchRefused, client: watch.clientAddress) }
                let isDelivered = fits && watch.send(event.body)
                guard !watch.isStream || !isDelivered else { continue }
                remove(watch)
                watch.end()
            }
        }
    }

    /// The paths under which somebody may wait for an event: its own and those above; below too where a directory went.
    private func paths(of event: TreeEvent) -> [[UInt8]] {
        var paths: [[UInt8]] = [[]]
        for index in event.path.indices.dropFirst() where event.path[index] == UInt8(ascii: "/") {
            paths.append(Array(event.path[..<index]))
        }
        if !event.path.isEmpty { paths.append(event.path) }
        guard event.removesDirectory else { return paths }
        let below = watches.keys.filter {
            $0.count > event.path.count && $0.starts(with: event.path)
        }
        return paths + below.sorted { $0.lexicographicallyPrecedes($1) }
    }
}
