// SourceScout.swift: lets a member that can reach the source take over from a leader that cannot.
// Belongs here: the other members' part. Never here: the leader's part (Succession.swift).
//
// The leader records that it cannot reach the source. Only then do the other members try, and one that succeeds
// volunteers. The leader tries once more and then transfers its leadership, so an outage of the source moves nothing.

internal import Etcd
package import Member
package import Raft
internal import Settings
package import Storage

/// Runs during one Raft term on a member that does not lead; confined to one thread, on which it blocks.
package final class SourceScout {
    private static let pauseMilliseconds: UInt64 = 5000
    /// The leases of a restored etcd run from its start, and it has no clients to protect.
    private static let rollbackPauseMilliseconds: UInt64 = 500

    private let store: StandbyStore
    private let member: MemberID
    private var endpoints: SourceEndpoints
    private var backoff = Backoff()

    package init(
        _ options: StandbyOptions, member: MemberID, term: Term, pages: PageStore,
        status: SharedStatus, host: any StandbyHost
    ) {
        store = StandbyStore(options: options, pages: pages, status: status, term: term, host: host)
        self.member = member
        endpoints = SourceEndpoints(store)
    }

    package var term: Term { store.term }

    /// Tries one endpoint, if the leader has asked for that and an attempt is due.
    package func step() {
        guard store.options.settings.isOn, store.host.now >= backoff.nextAttempt else { return }
        do throws(StandbyFailure) {
            try store.reload()
            guard store.record.unreachableTerm == term.rawValue, !store.status.raft.isLearner else {
                return
            }
            let clusterID = try endpoints.connect().header.clusterID
            // A rollback needs any etcd but the former source.
            let isExpected =
                (clusterID == store.record.sourceClusterID) != store.record.rollback.isActive
            guard store.record.phase == .copying || isExpected else {
                throw .failed("the endpoint leads to another cluster")
            }
            let request = StandbyRequest.with {
                $0.action = .volunteer
                $0.member = member.rawValue
            }
            store.host.submit(.control(.standby(request)))
            backoff.nextAttempt = store.host.now.advanced(milliseconds: Self.pauseMilliseconds)
        } catch {
            // The leader reports the failure to reach the source.
            endpoints.advance()
            backoff.failed(at: store.host.now, cost: store.cost, endpointCount: endpoints.count)
            if store.record.rollback.isActive {
                backoff.nextAttempt = store.host.now.advanced(
                    milliseconds: Self.rollbackPauseMilliseconds)
            }
        }
        store.cost = SourceCost()
    }
}
