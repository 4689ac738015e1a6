// RelayReports.swift: passes the members' reports of relayed writes from the replica to the standby's thread.
// Belongs here: the queue. Never here: what a report means (Standby/Relay/Attribution.swift).

package import Etcd
internal import Synchronization

/// A bounded, thread-safe queue; its reader notices a dropped report as a gap.
package final class RelayReports: Sendable {
    private static let countMax = 256

    private let reports = Mutex<[RelayReport]>([])

    func add(_ report: RelayReport) {
        reports.withLock {
            if $0.count == Self.countMax { $0.removeFirst() }
            $0.append(report)
        }
    }

    package func take() -> [RelayReport] { reports.withLock { exchange(&$0, with: []) } }
}
