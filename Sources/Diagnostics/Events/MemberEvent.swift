// MemberEvent.swift: something that happened to a member or its cluster, and for how long.
// Belongs here: fields and their numbers. Never here: noticing events (Server/Events), merging them
// (Survey+Events.swift).
// Invariant: as in a report, no key, value, user or client address is in an event.

package import Etcd

package struct MemberEvent: FieldMessage, Hashable {
    /// The kinds other than a member's `ServiceState`, whose raw value is a kind too.
    package enum Kind: String {
        case stopped, crashed, paused, unreachable, alarm, backup, snapshot
        case started, leader, membership, maintenance, settings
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
        _ kind: String, of member: String, _ text: String, start: Int64 = 0, end: Int64 = 0
    ) {
        (self.kind, self.member, self.text) = (kind, member, String(text.prefix(200)))
        (self.start, self.end) = (start, end)
    }

    package init(_ kind: Kind, of member: String, _ text: String, start: Int64 = 0, end: Int64 = 0)
    {
        self.init(kind.rawValue, of: member, text, start: start, end: end)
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
        (start, end) = (start & (1 << 48 - 1), end & (1 << 48 - 1))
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

    package static var empty: Self { Self() }

    /// Drops the oldest events that have ended, until at most `count` are left.
    package mutating func keep(_ count: Int) {
        var surplus = events.count - count
        guard surplus > 0 else { return }
        events = events.filter { event in
            guard surplus > 0, !event.isOngoing else { return true }
            (surplus, omittedThrough) = (surplus - 1, max(omittedThrough, event.start))
            return false
        }
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &events)
        try fields.field(2, &omittedThrough)
        try fields.field(3, &boot)
        try fields.field(4, &stopReason)
    }
}
