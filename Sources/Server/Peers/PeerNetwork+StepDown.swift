// PeerNetwork+StepDown.swift: what happens to the connections of a leader that hears from no quorum.
// Belongs here: the notice to its followers, and choosing links to verify. Never here: replacing one (PeerLink.swift).
// Source: Replication.md, "Failure detection".

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Member
internal import NIOCore
internal import Raft
internal import Transport

extension PeerNetwork {
    /// Tells an unresponsive member that this one no longer leads, so that it need not wait for its detection timeout.
    ///
    /// The notice is an unsolicited report, which older releases ignore. In an asymmetric partition it would wait
    /// behind unacknowledged entries, so it also goes on the almost idle connection that the member dialed.
    func announceStepDown(to member: MemberID) {
        var notice = MemberReport(id: identity.memberID)
        notice.term = inbox.status.raft.term.rawValue
        notice.set(.steppedDown)
        let dialed = links.filter { $0.member == member }.compactMap(\.log.connection)
        for connection in dialed + accepted.filter({ $0.peer == member && $0.channel == .log })
        where connection.version >= PeerFrame.logTakesReports {
            _ = connection.send(kind: PeerFrame.report.rawValue, notice.encoded())
        }
        verifyLinks(to: member)
    }

    func receiveStepDown(of member: MemberID, in term: Term) {
        inbox.add(.steppedDown(member, in: term))
        verifyLinks(to: member)
    }

    /// Probes the connections to a member, and replaces those that stay idle; a firewall may have forgotten them.
    ///
    /// Only the log channel has probes, so the response to this empty one stands for the forward connection too. If
    /// that is suspect already, the log connection may be a new one that proves nothing, so the probe has a byte.
    func verifyLinks(to member: MemberID) {
        for link in links where link.member == member {
            _ = link.log.send([(PeerFrame.echo.rawValue, link.forward.isSuspect ? [0] : [])])
            link.log.replaceIfIdle()
            link.forward.replaceIfIdle()
        }
    }

    /// Connects again, with this member's present certificate; callable from any thread.
    ///
    /// The old connections close first, or an acknowledgement on them could overtake the last index in the new hello.
    func replaceLinks(to member: MemberID) {
        loop.execute { [self] in
            for link in links where link.member == member {
                link.log.connection?.close()
                link.forward.connection?.close()
            }
        }
    }
}
