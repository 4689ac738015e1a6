// PeerNetworkTests.swift: whom a member speaks to, also while it is busy for long, and how clocks are compared.
// Belongs here: two members' connections on loopback sockets, probes. Never here: frames and pings (TransportTests).

import Calls
import Glibc
import Logging
import NIOCore
import NIOPosix
import Raft
import Storage
import Testing
import Transport

@testable import Member
@testable import MemberTestSupport
@testable import Server

@Suite struct PeerNetworkTests {
    private static let rows = [1, 2, 3].map { (id: UInt64) in
        MemberRow(
            id: id, name: "m\(id)", peerURLs: ["http://127.0.0.1:1"], clientURLs: [], role: .voter)
    }

    private static func network(
        _ id: UInt64, _ group: MultiThreadedEventLoopGroup, _ inbox: ReplicaInbox,
        _ rig: ReplicaRig, url: String = "", limits: PeerLimits = PeerLimits(),
        logger: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    ) -> PeerNetwork {
        let metrics = PeerMetrics()
        let snapshots = SnapshotExchange(
            pages: rig.pages, log: rig.log, disk: rig.disk, directory: ReplicaRig.directory,
            metrics: metrics, bytesPerSecond: 0, logger: logger, notify: { _ in }, completed: {})
        return PeerNetwork(
            identity: PeerIdentity(clusterID: 0xc1, memberID: id, name: "m\(id)", url: url),
            group: group, tls: nil, inbox: inbox,
            directory: PeerDirectory(
                rows, ownID: MemberID(id), isBootstrapping: false, status: inbox.status),
            snapshots: snapshots, metrics: metrics, limits: limits, logger: logger, removed: {})
    }

    /// Opens a port of a member, and returns its address.
    private static func listen(
        _ network: PeerNetwork, port: Int = 0
    ) throws -> (PeerListener, MemberRow) {
        let listener = try PeerListener.bind(
            host: "127.0.0.1", port: port, isTLS: false, settings: network.settings)
        var row = rows[Int(network.identity.memberID) - 1]
        row.peerURLs = ["http://127.0.0.1:\(listener.boundPort)"]
        return (listener, row)
    }

    /// Does something on the loop that has a member's connections.
    private static func onLoop(
        of network: PeerNetwork, _ body: @escaping @Sendable () -> Void
    ) throws {
        try network.group.next().submit(body).wait()
    }

    /// Waits for an event, at most two minutes; false if it never came.
    private static func hears(_ inbox: ReplicaInbox, _ isWanted: (ReplicaNotification) -> Bool)
        -> Bool
    {
        for _ in 0..<120_000 {
            var requests: [ReplicaRequest] = []
            var news: [ReplicaNotification] = []
            inbox.take(&requests, &news)
            if news.contains(where: isWanted) { return true }
            usleep(1_000)
        }
        return false
    }

    @Test("probe: clock skew of more than a second is reported once a minute")
    func clocks() {
        let second: Int64 = 1_000_000_000
        let lines = LoggedLines()
        let counts = PeerCounts()
        var probe = PeerProbe(of: 0xb2, counts: counts, logger: lines.logger)
        /// Asks at a moment; the other clock is ahead by `lead`, and the response needs `trip`.
        func ask(lead: Int64, trip: Int64 = 0, at start: Int64) {
            let request = PeerProbe.request(at: UInt64(start))
            let response = PeerProbe.response(to: request, timeOfDay: 1_000 * second + start + lead)
            probe.handleResponse(
                response, now: UInt64(start + trip), timeOfDay: 1_000 * second + start + trip)
        }
        ask(lead: second, at: 0)
        ask(lead: -second, at: 0)
        // The peer may have read its clock at the start of the round trip.
        ask(lead: 0, trip: 5 * second, at: 0)
        #expect(lines.all.isEmpty)
        ask(lead: 3 * second, at: 0)
        ask(lead: 3 * second, at: 5 * second)
        #expect(lines.all.count == 1)
        #expect(lines.all.last?.hasSuffix("its clock=3.000000s ahead member=b2") == true)
        ask(lead: -2 * second, at: 60 * second)
        #expect(lines.all.count == 2)
        #expect(
            lines.all.last?.hasSuffix("its clock=2.000000s behind lines left out=1 member=b2")
                == true)
        #expect(counts.roundTripSeconds.snapshot().cumulative.last == 6)
    }

    // Without this, one slow response in five minutes triggers etcd's alert.
    @Test(
        "probe: the reported latency is a moving average that weights the newest round trip by 1/8")
    func meanTrip() {
        let counts = PeerCounts()
        var probe = PeerProbe(of: 0xb2, counts: counts, logger: LoggedLines().logger)
        for milliseconds in [1, 1, 801] as [UInt64] {
            probe.handleResponse(PeerProbe.request(at: 0), now: milliseconds * 1_000_000)
        }
        #expect(counts.roundTripSeconds.snapshot().sum == 0.103)
        #expect(probe.recentRoundTrip == 1_000_000)
        probe.handleResponse(PeerProbe.request(at: 0), now: 801_000_000)
        #expect(probe.recentRoundTrip > 100_000_000)
    }

    @Test("probe: a short probe is echoed, and a short or absurd response does no harm")
    func malformedProbes() {
        let lines = LoggedLines()
        let counts = PeerCounts()
        var probe = PeerProbe(of: 0xb2, counts: counts, logger: lines.logger)
        let short: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8]
        #expect(PeerProbe.response(to: short) == short)
        probe.handleResponse(
            PeerProbe.response(to: PeerProbe.request(at: 5), timeOfDay: .min), now: 7)
        probe.handleResponse(short, now: 7)
        #expect(counts.roundTripSeconds.snapshot().cumulative.last == 1)
    }

    // If they are flushed only where this member has dialed, the other one closes its own, which says nothing.
    @Test("a flush during a turn writes to all of a peer's connections, whichever side dialed")
    func sendAtOnce() throws {
        let rig = try ReplicaRig.started()
        let groups = (0..<2).map { _ in MultiThreadedEventLoopGroup(numberOfThreads: 1) }
        let inbox = ReplicaInbox(status: SharedStatus())
        let busy = Self.network(1, groups[0], ReplicaInbox(status: SharedStatus()), rig)
        let other = Self.network(2, groups[1], inbox, rig)
        // Given a member that has dialed the other, which has dialed nobody
        let (listener, row) = try Self.listen(busy)
        try Self.onLoop(of: other) { other.update([row]) }
        let isConnected = Self.hears(inbox) {
            if case .forwardReady = $0 { true } else { false }
        }
        #expect(isConnected)
        // When that one does not leave its loop
        let isHeard = try groups[0].next().submit {
            var traffic = PeerTraffic(member: 2)
            traffic.responses = [ForwardedResponse(sequence: 1, index: 0, content: .notTaken)]
            busy.sendAtOnce(&traffic)
            return Self.hears(inbox) { if case .responses = $0 { true } else { false } }
        }.wait()
        // Then it is heard all the same
        #expect(isHeard)
        other.stop()
        busy.stop()
        try listener.close().wait()
        for group in groups { try group.syncShutdownGracefully() }
    }

    // A member speaks only on connections that it made: without this, the next leader has to wait for the vote of one
    // that restarts, up to a second.
    @Test("a peer that reconnects is dialed back at once, regardless of the backoff")
    func comeback() throws {
        let rig = try ReplicaRig.started()
        let groups = (0..<2).map { _ in MultiThreadedEventLoopGroup(numberOfThreads: 1) }
        let inboxes = (0..<2).map { _ in ReplicaInbox(status: SharedStatus()) }
        let lines = LoggedLines()
        var limits = PeerLimits()
        limits.backoffMaxNanoseconds = 3_600_000_000_000
        limits.backoffMinNanoseconds = limits.backoffMaxNanoseconds
        limits.linkReportNanoseconds = 0
        let member = Self.network(
            1, groups[0], inboxes[0], rig, limits: limits, logger: lines.logger)
        let other = Self.network(2, groups[1], inboxes[1], rig)
        let (closed, otherRow) = try Self.listen(other)
        let port = closed.boundPort
        try closed.close().wait()
        // Given one that has tried twice on both channels, and would try again in half an hour
        try Self.onLoop(of: member) { member.update([otherRow]) }
        for _ in 0..<120_000 where lines.all.count < 4 { usleep(1_000) }
        #expect(lines.all.count == 4)
        // When the other one is there again
        let (otherListener, _) = try Self.listen(other, port: port)
        let (listener, row) = try Self.listen(member)
        try Self.onLoop(of: other) { other.update([row]) }
        // Then it is reached
        let isReached = Self.hears(inboxes[0]) {
            if case .forwardReady = $0 { true } else { false }
        }
        #expect(isReached)
        other.stop()
        member.stop()
        for listener in [listener, otherListener] { try listener.close().wait() }
        for group in groups { try group.syncShutdownGracefully() }
    }

    // If the link is gone by the end of the turn that removes the member, it is not notified, and a client that asks it
    // for its own removal gets no response.
    @Test("K5: a removed member is notified before it is disconnected")
    func removal() throws {
        let rig = try ReplicaRig.started()
        let groups = (0..<2).map { _ in MultiThreadedEventLoopGroup(numberOfThreads: 1) }
        let inboxes = (0..<2).map { _ in ReplicaInbox(status: SharedStatus()) }
        let removed = Self.network(1, groups[0], inboxes[0], rig)
        let leader = Self.network(2, groups[1], inboxes[1], rig)
        let (listener, row) = try Self.listen(removed)
        try Self.onLoop(of: leader) { leader.update([row]) }
        let isConnected = Self.hears(inboxes[1]) {
            if case .connected(1) = $0 { true } else { false }
        }
        #expect(isConnected)
        // When a turn takes it out of the table, and then sends its messages
        try Self.onLoop(of: leader) {
            leader.update([])
            var traffic = PeerTraffic(member: 1)
            traffic.messages = [
                Message(
                    from: MemberID(2), to: MemberID(1), term: Term(1),
                    body: .heartbeat(commit: LogIndex(1), round: .zero))
            ]
            leader.send(&traffic)
        }
        // Then it hears that, and the connection ends
        let isNotified = Self.hears(inboxes[0]) { if case .message = $0 { true } else { false } }
        #expect(isNotified)
        let isLetGo = Self.hears(inboxes[1]) {
            if case .disconnected(1) = $0 { true } else { false }
        }
        #expect(isLetGo)
        leader.stop()
        removed.stop()
        try listener.close().wait()
        for group in groups { try group.syncShutdownGracefully() }
    }

    // Without this, it is judged by what it said of its log when it connected, under the leader that is lost. All have
    // gone on writing since, so two of three have no leader for as long as that connection stands.
    @Test("K7: a peer from an unknown URL must reconnect once there is no leader")
    func lostLeader() throws {
        let rig = try ReplicaRig.started()
        let groups = (0..<2).map { _ in MultiThreadedEventLoopGroup(numberOfThreads: 1) }
        let inboxes = (0..<2).map { _ in ReplicaInbox(status: SharedStatus()) }
        let member = Self.network(1, groups[0], inboxes[0], rig)
        let other = Self.network(2, groups[1], inboxes[1], rig, url: "http://127.0.0.1:9")
        func connects() -> Bool {
            Self.hears(inboxes[0]) { if case .connected(2) = $0 { true } else { false } }
        }
        // Given one of three whose table has another URL of the member that connects, while the third leads
        member.directory.set(Self.rows, removed: [])
        inboxes[0].status.raft.leader = 3
        for inbox in inboxes { inbox.status.replica.incarnation = 0xF1 }
        let (listener, row) = try Self.listen(member)
        try Self.onLoop(of: other) { other.update([row]) }
        #expect(connects())
        // A forward connection that arrived after the leader's loss would supply the URL without a reconnect.
        let forwards = Self.hears(inboxes[1]) { if case .forwardReady = $0 { true } else { false } }
        #expect(forwards)
        #expect(!member.directory.isProvisionalPeer(2))
        // When both have new entries, and the leader is gone
        for inbox in inboxes {
            inbox.status.raft.note(last: EntryID(term: Term(1), index: LogIndex(9)))
        }
        inboxes[0].status.raft.leader = nil
        try Self.onLoop(of: member) { member.lostLeader() }
        // Then it dials that one where it says that it is
        #expect(connects())
        let urls = member.directory.peersToDial.first { $0.id == 2 }?.peerURLs
        #expect(urls == ["http://127.0.0.1:1", "http://127.0.0.1:9"])
        other.stop()
        member.stop()
        try listener.close().wait()
        for group in groups { try group.syncShutdownGracefully() }
    }
}
