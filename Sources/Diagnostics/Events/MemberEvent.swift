// MemberEvent.swift: something that happened to a member or its cluster, and for how long.
// Belongs here: fields and their numbers. Never here: noticing events (Server/Events), merging them
// (Survey+Events.swift).
// Invariant: no key or value is in an event. Only those of the kind `access` name users or clients, and their texts
// are not for every reader (MemberReport+Names.swift).

package import Etcd

package struct MemberEvent: FieldMessage, Hashable {
    /// The kinds other than a member's `ServiceState`, whose raw value is a kind too.
    package enum Kind: String {
        case stopped, crashed, paused, unreachable, alarm, backup, snapshot
        case started, leader, membership, maintenance, settings, clock, standby, access
    }

    /// In milliseconds since 1970, by the clock of the member that has recorded it.
    package var start: Int64 = 0
    /// Equal to `start` for a moment, and 0 while the event lasts.
    package var end: Int64 = 0
    package var kind = ""
    /// The name of the member that it is about; empty for the whole cluster.
    package var member = ""
    package var text = ""

    package static var empty: Self { Self() }

    package init() {}

    package init(
        _ kind: String, of member: String, text: String, start: Int64 = 0, end: Int64 = 0
    ) {
        self.kind = kind
        self.member = member
        self.text = String(text.prefix(200))
        self.start = start
        self.end = end
    }

    package init(_ kind: Kind, of member: String, text: String, start: Int64 = 0, end: Int64 = 0) {
        self.init(kind.rawValue, of: member, text: text, start: start, end: end)
    }

    package var isOngoing: Bool { end == 0 }

    /// Whether two events differ at most in their times.
    package func isLike(_ other: MemberEvent) -> Bool {
        (kind, member, text) == (other.kind, other.member, other.text)
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &start)
        try fields.field(2, &end)
        try fields.field(3, &kind)
        try fields.field(4, &member)
        try fields.field(5, &text)
        // Masked, so that arithmetic on a time from a file or a peer cannot overflow.
        start = start & (1 << 48 - 1)
        end = end & (1 << 48 - 1)
    }
}

/// A member's events, the oldest first.
package struct EventLog: FieldMessage {
    package var events: [MemberEvent] = []
    /// The start of the newest event that was left out or dropped; 0 if there is none.
    package var omittedThrough: Int64 = 0
    /// Only in the member's file: the kernel's boot ID, and how the member has stopped; empty while it runs.
    package var boot = ""
    package var stopReason = ""
    /// The time of the host's boot, from which the times since then are counted; 0 from release 0.11.0.
    package var bootTime: Int64 = 0
    /// How many events started before that boot; the last of them is the outage, which ended after it.
    package var earlierCount: Int64 = 0
    /// Only in a report: the milliseconds since the boot.
    package var uptime: Int64 = 0

    package static var empty: Self { Self() }

    /// Dates the times since the boot by another clock, which keeps their order and distances.
    ///
    /// Earlier times stay, because a clock is often wrong only from a boot until it is synchronized.
    package mutating func move(toBootTime time: Int64) {
        let step = time - bootTime
        for index in events.indices {
            if index >= earlierCount { events[index].start += step }
            if index + 1 >= earlierCount, !events[index].isOngoing { events[index].end += step }
        }
        if earlierCount == 0, omittedThrough != 0 { omittedThrough += step }
        bootTime = time
    }

    /// Dates a reported log by the reader's clock, unless the transit can explain the difference.
    package mutating func adjust(receivedAt now: Int64) {
        guard bootTime != 0, abs(now - uptime - bootTime) > 3000 else { return }
        move(toBootTime: now - uptime)
    }

    /// Drops the oldest events that have ended, until at most `count` are left.
    package mutating func keep(_ count: Int) {
        var surplus = events.count - count
        guard surplus > 0 else { return }
        events = events.filter { event in
            guard surplus > 0, !event.isOngoing else { return true }
            surplus = surplus - 1
            omittedThrough = max(omittedThrough, event.start)
            earlierCount = max(0, earlierCount - 1)
            return false
        }
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &events)
        try fields.field(2, &omittedThrough)
        try fields.field(3, &boot)
        try fields.field(4, &stopReason)
        try fields.field(5, &bootTime)
        try fields.field(6, &earlierCount)
        try fields.field(7, &uptime)
        // Masked like the times of an event. Field 15 is the padding of the member's file.
        let mask: Int64 = 1 << 48 - 1
        omittedThrough &= mask
        bootTime &= mask
        earlierCount &= mask
        uptime &= mask
    }
}
