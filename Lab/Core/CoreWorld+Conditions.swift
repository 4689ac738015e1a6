// CoreWorld+Conditions.swift: process stalls and round-trip probes in world `core`.
// Belongs here: their events. Never here: their distributions (Conditions/), the main fault (CoreWorld+Faults.swift).

import Raft

extension CoreWorld {
    var isDisturbed: Bool { network != nil || settings.conditions.stalls != nil }

    /// Schedules a member's next stall, if the series has any.
    mutating func scheduleStall(_ member: Int) {
        guard let stalls = settings.conditions.stalls else { return }
        events.add(at: now + stalls.interval(&stallRandom), .stall(member))
    }

    mutating func beginStall(_ member: Int) {
        guard let stalls = settings.conditions.stalls else { return }
        if members[member].isUp, !members[member].isPaused {
            advanceClock(member)
            members[member].isPaused = true
            diagram?.note(at: now, member, "stalls")
        }
        events.add(at: now + stalls.length(&stallRandom), .stallEnded(member))
    }

    mutating func endStall(_ member: Int) {
        scheduleStall(member)
        // Stay paused if a `stop` fault is also pausing this member; `endFault` resumes it.
        if settings.fault.kind == .stop, faultedMembers.contains(member),
            let began = record.fault?.time,
            began <= now, now - began < settings.fault.duration?.microseconds ?? .max
        {
            return
        }
        diagram?.note(at: now, member, "continues")
        resume(member)
    }

    /// Schedules the results of a probe sent with a heartbeat.
    mutating func probe(from leader: Int, to follower: Int) {
        let base = drawLatency(from: leader, to: follower) + drawLatency(from: follower, to: leader)
        let getsResponse =
            reaches[leader][follower] && reaches[follower][leader] && members[follower].isUp
            && !members[follower].isPaused
        let (time, leaderDelay, followerDelay) = NetworkModel.probe(
            in: &network, from: leader, to: follower, now: now, base: base,
            getsResponse: getsResponse)
        events.add(at: now + leaderDelay, .roundTrip(at: leader, to: follower, microseconds: time))
        guard reaches[leader][follower] else { return }
        events.add(
            at: now + followerDelay, .roundTrip(at: follower, to: leader, microseconds: time))
    }

    mutating func noteRoundTrip(at member: Int, to other: Int, microseconds: Int?) {
        guard members[member].isUp, !members[member].isPaused else { return }
        advanceClock(member)
        members[member].node.noteRoundTrip(
            to: MemberID(UInt64(other) + 1),
            ticks: microseconds.map { Double($0) / Double(settings.tick.microseconds) })
        schedule(member)
    }
}
