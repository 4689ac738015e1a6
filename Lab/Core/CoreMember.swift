// CoreMember.swift: one member of a cluster of cores: the core, its clock, its disk.
// Belongs here: how settings become a core, and how its clock ticks. Never here: the others (CoreWorld.swift).

import Raft

/// One member.
struct CoreMember {
    /// Its part in the agreement.
    var node: RaftNode
    /// Its disk.
    var disk = CoreDisk()
    /// Whether its process is there.
    var isUp = true
    /// Whether its process stalls.
    var isPaused = false
    /// How often its process has been started.
    private(set) var restartCount = 0
    /// What came while it stalled.
    var deferredEvents: [CoreEvent] = []
    /// When it looks at its clock next.
    var wakeAt = Int.max

    /// When its clock stood at zero; clocks of different members tick at different moments.
    private var clockOrigin: Int
    /// Ticks that the core has been told of.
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

    /// A setting of the core that experiments may change is handed on here.
    private static func configuration(
        _ index: Int, _ settings: Settings, seed: UInt64
    ) -> Configuration {
        let tick = settings.tick.microseconds
        func ticks(_ span: Span) -> Int { (span.microseconds + tick / 2) / tick }
        var result = Configuration(id: MemberID(UInt64(index) + 1), seed: seed)
        result.heartbeatTicks = max(1, ticks(settings.heartbeatSpan))
        // Times that differ may be the same number of ticks; the core wants them in their order.
        result.suspicionTicks = settings.detection.map {
            max(2 * result.heartbeatTicks + 1, ticks($0))
        }
        result.electionTimeoutTicks = max(
            result.suspicionTicks ?? result.heartbeatTicks + 1, ticks(settings.timeout))
        result.electionJitterTicks = max(1, ticks(settings.jitter))
        result.preVote = settings.preVote
        result.checkQuorum = settings.checkQuorum
        result.failureDetector = settings.detector?.make(result, tick: settings.tick)
        return result
    }

    /// Starts its process again, from what its disk has.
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

    /// When the next tick that may have an effect comes.
    var nextTickTime: Int { clockOrigin + (ticks + node.ticksUntilDue) * tick }

    /// Hands in the ticks until now that only count; true if one that may do more is left, and it is taken off.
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

    /// Forgets the time in which it stalled, as the server does: what came meanwhile is heard first.
    mutating func discardPausedTime(now: Int) { clockOrigin = now - ticks * tick }
}
