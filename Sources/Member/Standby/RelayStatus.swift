// RelayStatus.swift: what the threads of a standby's member know about its relay, and about those of the others.
// Belongs here: the shared values. Never here: finding them, or what they prove (Standby/Relay).

package import Etcd
package import Raft
internal import Synchronization

/// What one member's relay has last found.
package struct RelayCondition: Equatable, Sendable {
    /// A heartbeat to which the source has responded.
    package struct Contact: Equatable, Sendable {
        package let endpoint: EndpointURL
        package let sent: Tick

        package init(_ endpoint: EndpointURL, sent: Tick) {
            self.endpoint = endpoint
            self.sent = sent
        }
    }

    package enum Writes: Equatable, Sendable {
        case off, relayed
        /// They wait for an obstacle that usually ends within moments.
        case delayed
        case failing(reason: String)
    }

    package var writes = Writes.off
    /// Whether the member is in the state `cannotRelay`.
    package var isUnavailable = false
    /// Whether its watches may be missing the source's events.
    package var isStale = false
    package var contact: Contact?
    package var sourceAlarms: [AlarmMember] = []
    package var sourceBytes: Int64 = 0

    package init() {}

    package func hasSourceAlarm(_ kind: AlarmType) -> Bool {
        sourceAlarms.contains { $0.alarm == kind }
    }
}

/// Thread-safe.
package final class RelayStatus: Sendable {
    /// The reader notices a dropped report as a gap.
    private static let reportsMax = 256

    private let atomicHasSource = Atomic<Bool>(false)
    private let lockedCondition = Mutex(RelayCondition())
    private let reports = Mutex<[RelayReport]>([])
    private let lockedVolunteer = Mutex<(member: MemberID, reported: Tick)?>(nil)

    /// Whether the member has a source.
    package var hasSource: Bool {
        get { atomicHasSource.load(ordering: .acquiring) }
        set { atomicHasSource.store(newValue, ordering: .releasing) }
    }

    package var condition: RelayCondition {
        get { lockedCondition.withLock { $0 } }
        set { lockedCondition.withLock { $0 = newValue } }
    }

    /// On the leader, the voter that has last reported that it reaches the source.
    package var volunteer: (member: MemberID, reported: Tick)? { lockedVolunteer.withLock { $0 } }

    func add(_ report: RelayReport, isFromVoter: Bool, now: Tick) {
        if report.reachesSource, isFromVoter {
            lockedVolunteer.withLock { $0 = (MemberID(report.member), now) }
        }
        reports.withLock {
            if $0.count == Self.reportsMax { $0.removeFirst() }
            $0.append(report)
        }
    }

    package func takeReports() -> [RelayReport] { reports.withLock { exchange(&$0, with: []) } }
}
