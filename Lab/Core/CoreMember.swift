// CoreMember.swift: one member in world `core`, with its Raft node, clock and disk.
// Belongs here: configuring the node from the settings, and its ticks. Never here: the cluster (CoreWorld.swift).

import Raft

struct CoreMember {
    var node: RaftNode
    var disk = CoreDisk()
    var isUp = true
    var isPaused = false
    private(set) var restartCount = 0
    /// Events that arrived while the process was paused.
    var deferredEvents: [CoreEvent] = []
    /// The time of the next scheduled `wake` event; `Int.max` if there is none.
    var wakeAt = Int.max

    /// The time of tick zero, randomized so that members do not tick in phase.
    private var clockOrigin: Int
    /// The number of ticks delivered to the node.
    private var ticks = 0
    private let tick: Int

    init(_ index: Int, _ settings: Settings, _ random: inout SeededGenerator) {
        tick = settings.tick.microseconds
        clockOrigin = -Int(random.next(below: UInt64(tick)))
        let voters = (1...UInt64(settings.members)).map { MemberID($0) }
        node = RaftNode(
            configuration: Self.configuration(index, settings, seed: random.next()),
            restoring: Restored(voters: voters))
    }

    /// Maps the experiment's settings to a Raft configuration.
    private static func configuration(
        _ index: Int, _ settings: Settings, seed: UInt64
    ) -> Configuration {
        let tick = settings.tick.microseconds
        func ticks(_ span: Span) -> Int { (span.microseconds + tick / 2) / tick }
        var result = Configuration(id: MemberID(UInt64(index) + 1), seed: seed)
        result.heartbeatTicks = max(1, ticks(settings.heartbeatSpan))
        // Raft requires 2 * heartbeat < detection <= election timeout, which rounding to ticks could violate.
        result.detectionTicks = settings.detection.map {
            max(2 * result.heartbeatTicks + 1, ticks($0))
        }
        result.electionTimeoutTicks = max(
            result.detectionTicks ?? result.heartbeatTicks + 1, ticks(settings.timeout))
        result.electionJitterTicks = max(1, ticks(settings.jitter))
        result.preVote = settings.preVote
        result.checkQuorum = settings.checkQuorum
        result.failureDetector = settings.detector?.make(result, tick: settings.tick)
        return result
    }

    /// Restarts the process from the durable state on its disk.
    mutating func restart(
        _ index: Int, _ settings: Settings, now: Int, _ random: inout SeededGenerator
    ) {
        var restored = Restored(voters: (1...UInt64(settings.members)).map { MemberID($0) })
        restored.hardState = disk.hardState
        restored.entries = disk.entries
        node = RaftNode(
            configuration: Self.configuration(index, settings, seed: random.next()),
            restoring: restored)
        clockOrigin = now - Int(random.next(below: UInt64(tick)))
        ticks = 0
        restartCount += 1
        wakeAt = Int.max
        isUp = true
        isPaused = false
    }

    /// The time of the next tick that may have an effect; `mutating` avoids a copy out of the array.
    var nextTickTime: Int { mutating get { clockOrigin + (ticks + node.ticksUntilDue) * tick } }

    /// Skips the idle ticks up to `now`; returns true if a tick is due, which the caller must then deliver.
    mutating func advanceClock(now: Int) -> Bool {
        let passed = (now - clockOrigin) / tick
        guard ticks < passed else { return false }
        let idle = min(node.ticksUntilDue - 1, passed - ticks)
        node.skip(ticks: idle)
        ticks += idle
        guard ticks < passed else { return false }
        ticks += 1
        return true
    }

    /// Discards the ticks missed during a pause, as the server does, so queued messages are handled before any timeout.
    mutating func discardPausedTime(now: Int) { clockOrigin = now - ticks * tick }
}
