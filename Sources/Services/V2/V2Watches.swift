// V2Watches.swift: the watches of API v2 on one event loop.
// Belongs here: registering watches, delivering events. Never here: matching events (V2WatchFilter), HTTP.
// While it has watches, the loop asks the replica to notify it of the next published state, and then reads the new
// events from the store. This works on any member and across leader changes, and costs nothing without watches.

internal import Calls
internal import Etcd
internal import Member
internal import Storage
package import V2Store

/// One API v2 watch; confined to its event loop.
package final class V2Watch {
    let eventFilter: V2WatchFilter
    /// Whether the watch continues after its first event.
    let isStream: Bool
    fileprivate var clientAddress = ""
    /// The lowest event index that the watch wants.
    fileprivate(set) var next: Int64
    /// Sends an encoded event; returns false if the client is too slow.
    fileprivate let send: ([UInt8]) -> Bool
    /// Called once, when the watch finishes.
    fileprivate let end: () -> Void

    fileprivate init(
        _ eventFilter: V2WatchFilter, isStream: Bool, next: Int64,
        send: @escaping ([UInt8]) -> Bool,
        end: @escaping () -> Void
    ) {
        self.eventFilter = eventFilter
        self.isStream = isStream
        self.next = next
        self.send = send
        self.end = end
    }
}

/// All API v2 watches of one event loop; confined to that loop.
package final class V2Watches {
    private unowned let router: RequestRouter
    /// Keyed by path, so that an event visits only the watches that it may match.
    private var watches: [[UInt8]: [V2Watch]] = [:]
    /// The index of the next event to deliver.
    private var next: Int64 = 0
    /// Whether every watch was created, and thus authorized, while v3 auth was enabled.
    private var wereAllCreatedWithAuth = false
    private let admissions: WatchAdmissions
    /// The watches that a lagging member may have authorized wrongly, oldest first; rechecked before they get events.
    private var unconfirmed: [Admission] = []

    private struct Admission {
        let number: UInt64
        let watch: V2Watch
        let need: V2AccessRequirement
        let client: V2Client
    }

    /// The maximum size of the past events that one request replays.
    private static let historyBytesMax = 1 << 20

    init(router: RequestRouter) {
        self.router = router
        admissions = WatchAdmissions(context: router.context, replicaClient: router.replicaClient)
    }

    /// Starts a watch, and immediately replays the past events that match it.
    ///
    /// - Parameters:
    ///   - need: the permission that the client must have.
    ///   - index: the first event index to deliver; 0 for future events only.
    ///   - begin: called with the tree's current index, before any event is sent.
    ///   - send: sends an event; returns false if the client is too slow.
    ///   - end: called once, when the watch finishes.
    /// - Returns: the error if the watch is refused; otherwise nil.
    package func begin(
        _ eventFilter: V2WatchFilter, _ need: V2AccessRequirement, by client: V2Client,
        from index: Int64,
        isStream: Bool, begin: (Int64, V2Watch) -> Void, send: @escaping ([UInt8]) -> Bool,
        end: @escaping () -> Void
    ) throws(CallFailure) -> V2Error? {
        router.context.status.waiters.notifyOnNextPublish(loop: router.context.loop)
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
                    guard eventFilter.includes(event, isPast: true) else { return true }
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
            eventFilter, isStream: isStream, next: max(index, response.index + 1), send: send,
            end: end
        )
        watch.clientAddress = client.remoteAddress ?? ""
        begin(response.index, watch)
        // If the replay hit its size limit or the client is too slow, end the watch; the client resumes it.
        let shouldContinue = history.allSatisfy(send) && byteCount < Self.historyBytesMax
        guard shouldContinue, isStream || history.isEmpty else {
            end()
            return nil
        }
        if watches.isEmpty {
            next = response.index + 1
            wereAllCreatedWithAuth = true
        }
        wereAllCreatedWithAuth = wereAllCreatedWithAuth && router.auth.state.isEnabled
        watches[eventFilter.path, default: []].append(watch)
        // A discovery token does not depend on users or roles, so it needs no second check.
        guard client.discoveryToken == nil else { return nil }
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

    package func remove(_ watch: V2Watch) {
        unconfirmed.removeAll { $0.watch === watch || admissions.isConfirmed($0.number) }
        watches[watch.eventFilter.path]?.removeAll { $0 === watch }
        if watches[watch.eventFilter.path]?.isEmpty == true {
            watches[watch.eventFilter.path] = nil
        }
    }

    /// Finishes all watches, for example when the member stops or stalls.
    package func endAll() {
        let all = watches.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap(\.value)
        watches = [:]
        unconfirmed = []
        for watch in all { watch.end() }
    }

    /// Delivers the events of a newly published state.
    func published() {
        guard !watches.isEmpty else { return }
        router.context.status.waiters.notifyOnNextPublish(loop: router.context.loop)
        do throws(CallFailure) {
            let shouldContinue = try router.context.reading { (keys, view) throws(StorageError) in
                // Check permissions inside the read, so that they are at least as new as the events.
                let isEnabled = Result { () throws(CallFailure) in
                    try router.auth.isEnabled(reading: view)
                }
                // End all watches if v3 auth was enabled after one began; clients must retry with credentials.
                guard wereAllCreatedWithAuth || isEnabled == .success(false) else { return false }
                endUnauthorized()
                return try deliverEvents(of: V2Reader(keys.tree))
            }
            guard shouldContinue else { return endAll() }
            confirm()
        } catch {
            // The store could not be read. The clients can resume on another member.
            endAll()
        }
    }

    /// Delivers the new events; returns false if some were already trimmed from the event history.
    ///
    /// The caller then ends all watches, and a client that resumes from a trimmed index gets an error.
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
            where event.index >= watch.next && watch.eventFilter.includes(event, isPast: false) {
                // If the event does not fit in memory, close the watch; its client retries from the same index.
                let memory = router.context.memory
                let fits = memory.admits(response: event.body.count, canWait: false)
                if !fits { memory.shared.record(.watchRefused, client: watch.clientAddress) }
                let isDelivered = fits && watch.send(event.body)
                guard !watch.isStream || !isDelivered else { continue }
                remove(watch)
                watch.end()
            }
        }
    }

    /// The watched paths that an event may match: its own, its ancestors, and the descendants of a removed directory.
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
