// CoreWorld+Conditions.swift: stalls and round-trip probes in a cluster of cores.
// Belongs here: their events. Never here: their distributions (Conditions/), the one fault (CoreWorld+Faults.swift).

import Raft

extension CoreWorld {
    var isDisturbed: Bool { network != nil || settings.conditions.stalls != nil }

    /// Schedules a member's next stall, if the series has any.
    mutating func scheduleStall(_ place: Int) {
        guard let stalls = settings.conditions.stalls else { return }
        agenda.add(at: now + stalls.interval(&stallDice), .stall(place))
    }

    mutating func beginStall(_ place: Int) {
        guard let stalls = settings.conditions.stalls else { return }
        if members[place].isUp, !members[place].isPaused {
            pass(place)
            members[place].isPaused = true
            picture?.note(at: now, place, "stalls")
        }
        agenda.add(at: now + stalls.length(&stallDice), .stallEnded(place))
    }

    mutating func endStall(_ place: Int) {
        scheduleStall(place)
        if settings.fault.kind == .stop, hit.contains(place), let began = record.fault?.time,
            began <= now, now - began < settings.fault.lasts?.microseconds ?? .max
        {
            return
        }
        picture?.note(at: now, place, "continues")
        resume(place)
    }

    /// Sends a probe beside a heartbeat; the leader learns its time with the response, and the follower after that.
    mutating func probe(from leader: Int, to follower: Int) {
        let base = settings.way.draw(&networkDice) + settings.way.draw(&networkDice)
        let extra = network == nil ? 0 : network?.roundTrip(from: leader, to: follower, now: now)
        let isAnswered =
            reaches[leader][follower] && reaches[follower][leader] && members[follower].isUp
            && !members[follower].isPaused
        let time = isAnswered ? extra.map { base + $0 } : nil
        let wait = time ?? base
        agenda.add(at: now + wait, .roundTrip(at: leader, to: follower, microseconds: time))
        guard reaches[leader][follower] else { return }
        agenda.add(at: now + wait * 3 / 2, .roundTrip(at: follower, to: leader, microseconds: time))
    }

    mutating func noteRoundTrip(at place: Int, to other: Int, microseconds: Int?) {
        guard members[place].isUp, !members[place].isPaused else { return }
        pass(place)
        members[place].node.noteRoundTrip(
            to: MemberID(UInt64(other) + 1),
            ticks: microseconds.map { Double($0) / Double(settings.tick.microseconds) })
        schedule(place)
    }
}
