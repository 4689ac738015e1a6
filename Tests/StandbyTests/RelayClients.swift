// RelayClients.swift: clients on both sides of a standby that relays, and the check that they see one store.
// Belongs here: the operations and the invariants. Never here: the operator (StandbySimulation+Relay.swift).
//
// Every put creates a key of its own, so the final keys are the whole history, and a read's count identifies its state.

import Calls
import Storage

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services
@testable import Standby

final class RelayClients {
    /// `floor` is the newest revision that any client had seen when the call began.
    private typealias Operation = (call: FakeCall, key: String?, floor: Int64)

    /// Whether clients use the source too.
    var usesSource = true
    var isIdle = false
    /// How many calls have failed, and the longest time without an acknowledged put, since `resetMeasures`.
    private(set) var failureCount = 0
    private(set) var outageMilliseconds: UInt64 = 0
    private var lastPut = Tick(milliseconds: 0)
    private var relays: [Int: SimulatedRelay] = [:]
    private unowned let simulation: StandbySimulation
    private var open: [Operation] = []
    private var floor: Int64 = 0
    private var written: [(key: String, revision: Int64)] = []
    private var counts: [(revision: Int64, count: Int64)] = []
    private var watch: (rig: RouterRig, call: FakeCall, takenCount: Int)?
    private var watched: [(key: String, revision: Int64)] = []

    init(_ simulation: StandbySimulation) {
        self.simulation = simulation
    }

    deinit { closeWatch() }

    var responseCount: Int { written.count + counts.count }

    func resetMeasures() {
        failureCount = 0
        outageMilliseconds = 0
        lastPut = simulation.now
    }

    private var anyMember: RouterRig {
        let site = usesSource && simulation.random(2) == 0 ? simulation.source : simulation.standby
        return site.routers[simulation.random(3)]
    }

    func tick() throws {
        let milliseconds = simulation.now.milliseconds
        for member in 0..<3 where relays[member]?.rig !== simulation.standby.routers[member] {
            relays[member] = SimulatedRelay(of: member, simulation)
        }
        // A promotion is short, so it gets more writes.
        if !isIdle, try milliseconds % 100 == 0 || simulation.isHolding() {
            let key = "w\(milliseconds)"
            open.append(
                (
                    anyMember.call(.put, PutRequest.with { $0.key = Bytes(key) }.encoded()), key,
                    floor
                ))
        }
        if milliseconds % 200 == 50 {
            let read = RangeRequest.with {
                $0.key = "w"
                $0.rangeEnd = "x"
                $0.countOnly = true
            }
            open.append((anyMember.call(.range, read.encoded()), nil, floor))
        }
        if milliseconds % 1000 == 0 {
            let renewal = LeaseKeepAliveRequest.with { $0.id = StandbySimulation.lockLease }
            anyMember.call(.leaseKeepAlive, renewal.encoded()).work = .none
            moveWatch()
        }
        for member in 0..<3 { relays[member]?.step() }
        simulation.network.deliver()
        simulation.source.settle()
        simulation.standby.settle()
        outageMilliseconds = max(outageMilliseconds, simulation.now.since(lastPut))
        try takeResponses()
        try takeEvents()
    }

    private func takeResponses() throws {
        for (call, key, earlier) in open where !call.isOpen {
            guard let message = call.messages.first else {
                failureCount += 1
                continue
            }
            let revision = try ReceivedHeaderResponse(decoding: message).header.revision
            try simulation.require(
                key == nil ? revision >= earlier : revision > earlier,
                "a call has returned revision \(revision) after \(earlier)")
            floor = max(floor, revision)
            if let key {
                written.append((key, revision))
                lastPut = simulation.now
            } else {
                counts.append((revision, try ReceivedRangeResponse(decoding: message).count))
            }
        }
        open.removeAll { !$0.call.isOpen }
    }

    private func closeWatch() {
        guard let (rig, call, _) = watch.take() else { return }
        call.isOpen = false
        rig.router.cancel(call.work)
        call.work = .none
    }

    private func moveWatch() {
        closeWatch()
        let rig = anyMember
        let start = (watched.last?.revision ?? 0) + 1
        let request = WatchCreateRequest.with {
            $0.key = "w"
            $0.rangeEnd = "x"
            $0.startRevision = start
        }
        watch = (rig, rig.call(.watch, WatchRequest.create(request).encoded()), 0)
    }

    private func takeEvents() throws {
        guard let (_, call, takenCount) = watch else { return }
        for message in call.messages.dropFirst(takenCount) {
            for event in try ReceivedWatchResponse(decoding: message).events {
                watched.append(
                    (String(decoding: event.kv.key.array, as: UTF8.self), event.kv.modRevision))
                floor = max(floor, event.kv.modRevision)
            }
        }
        watch?.takenCount = call.messages.count
    }

    /// The revision that a compaction must not pass, or the watch would miss events.
    var watchedRevision: Int64 { watched.last?.revision ?? 0 }

    /// Compares all responses with the keys of the standby.
    ///
    /// - Parameter isForced: whether the promotion may have lost what clients have seen on the source.
    func verify(isForced: Bool) throws {
        let keys = try simulation.standby.newest.content().keys.filter { $0.key.hasPrefix("w") }
        let history = keys.map { (key: $0.key, revision: $0.value.modified) }
            .sorted { $0.revision < $1.revision }
        try simulation.require(keys.values.allSatisfy { $0.version == 1 }, "a put ran twice")
        for (key, revision) in written {
            try simulation.require(
                keys[key]?.modified == revision, "the acknowledged put of \(key) is lost")
        }
        for (revision, count) in counts {
            try simulation.require(
                count == history.count { $0.revision <= revision },
                "a read has counted \(count) keys at revision \(revision)")
        }
        try simulation.require(
            history.starts(with: watched, by: ==)
                && (isForced || watched.count > history.count - 30),
            "the watch has got \(watched.count) of \(history.count) events, or others")
        let revision =
            try simulation.standby.record().relays
            ? simulation.standby.newest.status.published.revision : .max
        guard !isForced else { return }
        for (key, value) in try simulation.source.newest.content().keys
        where key.hasPrefix("w") && value.modified <= revision {
            try simulation.require(keys[key] == value, "\(key) was written to the source only")
        }
    }
}
