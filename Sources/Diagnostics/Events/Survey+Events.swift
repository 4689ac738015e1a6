// Survey+Events.swift: the members' events as one history, and since when a finding has applied.
// Belongs here: merging what several members saw. Never here: presentation (EventsCommand.swift, the status page).

package import Formatting
internal import Member

/// An event with the members that have recorded it.
package struct ClusterEvent {
    package var event: MemberEvent
    package var witnesses: [String]

    /// A sentence without its subject.
    package var text: String {
        event.kind == MemberEvent.Kind.unreachable.rawValue
            ? "\(event.text) from \(witnesses.joined(separator: ", "))" : event.text
    }

    package var json: JSON {
        let seconds = event.isOngoing ? nil : Double(event.end - event.start) / 1000
        return JSON([
            ("time", JSON(Units.time(seconds: event.start / 1000))),
            ("member", JSON(event.member.isEmpty ? nil : event.member)), ("kind", JSON(event.kind)),
            ("description", JSON(text)), ("duration_seconds", JSON(seconds)),
            ("ongoing", JSON(event.isOngoing)), ("recorded_by", JSON(strings: witnesses)),
        ])
    }
}

extension Survey {
    /// How far two members' times of one event may differ, through sampling and reconnecting.
    private static let toleranceMilliseconds: Int64 = 3000

    /// The events of all reporting members, the oldest first.
    package var events: [ClusterEvent] {
        let all = reporting.flatMap { name, report in
            (report.events?.events ?? []).map { recorded in
                var event = recorded
                // An outage ends before it starts if the host has booted with its clock behind.
                if !event.isOngoing { event.start = min(event.start, event.end) }
                return ClusterEvent(event: event, witnesses: [name])
            }
        }
        var merged: [ClusterEvent] = []
        var latest: [[String]: Int] = [:]
        for next in all.sorted(by: { $0.event.start < $1.event.start }) {
            let event = next.event
            let key = [next.event.kind, next.event.member, next.event.text]
            // What one member has recorded twice did happen twice, unless others saw it last meanwhile.
            let isNew = latest[key].map { !merged[$0].witnesses.contains(next.witnesses[0]) }
            guard let index = latest[key],
                event.start - (isNew == true ? Self.toleranceMilliseconds : 0)
                    < merged[index].event.limit
            else {
                latest[key] = merged.count
                merged.append(next)
                continue
            }
            if merged[index].event.end != merged[index].event.start {
                let limit = max(merged[index].event.limit, event.limit)
                merged[index].event.end = limit == .max ? 0 : limit
            }
            if isNew == true {
                merged[index].witnesses = (merged[index].witnesses + next.witnesses).sorted()
            }
        }
        let outages = merged.map(\.event).filter(\.isOutage)
        return merged.filter { entry in !outages.contains(where: entry.event.isExplained) }
    }

    private static let kindsByFinding: [Finding.Kind: [String]] = {
        let unreachable = MemberEvent.Kind.unreachable
        let alarm = MemberEvent.Kind.alarm
        func states(_ states: ServiceState...) -> [String] { states.map(\.rawValue) }
        return [
            .memberDown: [unreachable.rawValue], .partition: [unreachable.rawValue],
            .peerRejected: [unreachable.rawValue], .quorumLost: states(.noLeader, .noCommits),
            .hung: states(.hung) + [unreachable.rawValue], .lagging: states(.lagging),
            .diskFull: states(.diskFull, .outOfSpace), .slowDisk: states(.slowDisk, .diskStalled),
            .corruption: states(.corrupt) + [alarm.rawValue], .quota: [alarm.rawValue],
            .turnsClientsAway: states(
                .outOfSpace, .diskStalled, .corrupt, .lagging, .starved, .noLeader, .hung),
            .noBackups: [MemberEvent.Kind.backup.rawValue],
        ]
    }()

    /// Adds the start of the ongoing event behind each finding, preferring one about a member that it names.
    func addingStarts(to findings: [Finding]) -> [Finding] {
        let ongoing = findings.isEmpty ? [] : events.map(\.event).filter(\.isOngoing)
        return findings.map { finding in
            let words = finding.summary.split(separator: " ").map { word in
                String(word.last.map(".,".contains) == true ? word.dropLast() : word)
            }
            let named = members.map(\.name).filter(words.contains)
            var finding = finding
            finding.since = ongoing.first { event in
                Self.kindsByFinding[finding.kind]?.contains(event.kind) == true
                    && (named.isEmpty || event.member.isEmpty || named.contains(event.member))
            }.map { $0.start / 1000 }
            return finding
        }
    }
}

extension MemberEvent {
    /// The end, which for an ongoing event is later than any other.
    fileprivate var limit: Int64 { isOngoing ? .max : end }

    fileprivate var isOutage: Bool { [.stopped, .crashed, .paused].contains(Kind(rawValue: kind)) }

    /// Whether this says only that others missed a member which has recorded its own outage.
    fileprivate func isExplained(by outage: MemberEvent) -> Bool {
        // The start is dated by the last sign of activity, and peers take some seconds to reconnect.
        let margin: Int64 = 5000
        return kind == Kind.unreachable.rawValue && member == outage.member
            && start >= outage.start - margin && limit <= outage.end + margin
    }
}
