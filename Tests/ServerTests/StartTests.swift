// StartTests.swift: what a node that can't start, or stops before it has, leaves and waits for.
// Belongs here: whole nodes and initial members that never come to serve. Never here: decisions (BootstrapPlanTests).

@testable import Host
import Calls
import Foundation
import Glibc
import Logging
import NIOCore
import NIOPosix
import Offline
import SimulationDisk
import Storage
import Synchronization
import Testing
import Transport

@testable import Etcd
@testable import Machine
@testable import Member
@testable import MemberTestSupport
@testable import Server
@testable import SettingsTestSupport

@Suite struct StartTests {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test("start: an unusable certificate for clients is reported before a member is created")
    func certificate() throws {
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString)"
        let configuration = try loadConfiguration(
            "--data-dir=\(path)", "--cert-file=\(path)/none.pem", "--key-file=\(path)/none.key",
            "--listen-client-urls=https://127.0.0.1:0",
            "--advertise-client-urls=https://127.0.0.1:2379",
            "--listen-peer-urls=http://127.0.0.1:0"
        ).configuration
        let directory = try StartPreparation(
            configuration, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ).open().directory
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: path) } }
        let sink = try LogSink([])
        do throws(NodeError) {
            _ = try ServerNode(
                configuration: configuration, directory: directory, logger: Self.logger,
                sink: sink, audit: nil, ended: { _ in })
            Issue.record("it started")
        } catch {
            #expect("\(error)".contains("none.pem") && "\(error)".contains("--cert-file"))
        }
        #expect(try directory.identity() == nil)
    }

    @Test("start: a read error names the file and does not blame permissions")
    func badDisk() {
        let error = NodeError.storage(
            .disk(.failed(path: "d/db.meta", operation: "pread", code: EIO)), directory: "d")
        #expect("\(error)".hasPrefix("d/db.meta: input/output error (pread)"))
        #expect("\(error)".contains("--initial-cluster-state=existing"))
        #expect(!"\(error)".contains("writable"))
    }

    // Without this, a user with the directory on a network share without locks is advised to make it writable, "with
    // space left in it".
    @Test("start: advice about permissions or space appears only if they are the cause")
    func advice() {
        func text(_ error: DiskError) -> String {
            "\(NodeError.storage(.disk(error), directory: "d"))"
        }
        let lacking: [DiskError] = [
            .denied(path: "d", operation: "open"), .readOnly(path: "d"), .full(path: "d"),
        ]
        for error in lacking { #expect(text(error).contains("make the data directory writable")) }
        for code in [ENOLCK, EINVAL, EOPNOTSUPP, ENOSYS] {
            let said = text(.failed(path: "d/LOCK", operation: "flock", code: code))
            let words = String(cString: strerror(code))
            #expect(said.hasPrefix("d/LOCK: \(words) (flock, errno \(code)): "))
            #expect(said.hasSuffix("use a local disk"))
        }
        let other = text(.failed(path: "d/LOCK", operation: "open", code: ENOTDIR))
        #expect(other == "d/LOCK: Not a directory (open, errno \(ENOTDIR))")
    }

    // Without this, a new voter that needs more than 5 s to catch up opens its ports, and refuses nearly everything.
    @Test("K4: a joining voter serves no clients until it can vote, but a learner does")
    func joining() {
        let member = MemberRow(
            id: 1, name: "m1", peerURLs: [], clientURLs: ["http://m1:2379"], role: .voter)
        func reasons(
            _ role: MemberRow.Role, isLearner: Bool, isPublished: Bool = true
        ) -> [ClientGate.Condition] {
            var row = member
            row.role = role
            if !isPublished { row.name = "" }
            return ClientGate.conditions(in: row, of: member, isLearner: isLearner)
        }
        #expect(reasons(.joining, isLearner: true) == [])
        #expect(reasons(.voter, isLearner: false) == [.known, .published])
        #expect(reasons(.voter, isLearner: false, isPublished: false) == [.known])
        #expect(reasons(.learner, isLearner: true) == [.known, .published])
        // After a crash the log may have its promotion, and the others may be gone.
        #expect(reasons(.joining, isLearner: false) == [.known])
    }

    // Without this, a kubelet ends each start that takes longer than its liveness probe waits, and the next begins
    // again.
    @Test("start: probes report liveness before the store exists, and full status afterwards")
    func probes() throws {
        // Given an initial member whose peers accept connections but never respond
        let others = try (1...3).map { _ in try #require(SilentPort()) }
        let cluster = others.map { ",m\($0.number)=http://127.0.0.1:\($0.number)" }.joined()
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString.prefix(8))"
        let configuration = try loadConfiguration(
            "--data-dir=\(path)", "--listen-metrics-urls=unix://\(path).probes",
            "--listen-client-urls=unix://\(path).clients",
            "--advertise-client-urls=http://127.0.0.1:2379",
            "--listen-peer-urls=http://127.0.0.1:0",
            "--initial-advertise-peer-urls=http://127.0.0.1:1",
            "--initial-cluster=default=http://127.0.0.1:1\(cluster)", "--unsafe-no-fsync"
        ).configuration
        let directory = try StartPreparation(
            configuration, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ).open().directory
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: path) } }
        // When probes come while it waits for them
        let targets = ["/livez", "/health?serializable=true", "/health", "/readyz", "/metrics"]
        let responses = Mutex<[String]>([])
        let asking = SystemThread("test") {
            for target in targets {
                let response = UnixClient(path: "\(path).probes")?.get(target) ?? ""
                responses.withLock { $0.append(response) }
            }
            for other in others { other.refuse() }
        }
        let node = try ServerNode(
            configuration: configuration, directory: directory, logger: Self.logger,
            sink: try LogSink([]), audit: nil, ended: { _ in })
        asking.join()
        // Then only liveness probes succeed
        let early = responses.withLock { $0 }
        let succeeded = early.map { $0.hasPrefix("HTTP/1.1 200 ") }
        #expect(succeeded == [true, true, false, false, false])
        #expect(early.suffix(3).allSatisfy { $0.contains("the member is starting") })
        // And the same port reports more once there is a store
        try node.start()
        defer { node.stop() }
        var health = ""
        while !health.contains("RAFT NO LEADER") {
            health = try #require(UnixClient(path: "\(path).probes")).get("/health")
        }
    }

    @Test("stop: an initial member does not wait for its peers to respond")
    func initialMember() throws {
        // Given others who take connections and say nothing
        let silent = try #require(SilentPort())
        let initialMembers = (1...5).map { id in
            MemberRow(
                id: id, name: "m\(id)", peerURLs: ["http://127.0.0.1:\(silent.number)"],
                clientURLs: [], role: .voter)
        }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        var client = BootstrapClient(name: "m1", group: group, tls: nil, logger: Self.logger)
        client.timeoutSeconds = 120
        let check = InitialMemberCheck(
            StoredIdentity(Identity(clusterID: 9, memberID: 1), initialMembers: initialMembers),
            client: client,
            directory: try DataDirectory(path: "data", disk: SimulatedDisk()), logger: Self.logger)
        check.start(confirmed: {}, failed: {})
        // The silent port does not report connections. A pause that is too short only weakens the test.
        usleep(100_000)
        // When it stops
        let began = MonotonicClock.nanoseconds
        check.stop()
        // Then it does so long before the first probe times out
        #expect(MonotonicClock.nanoseconds - began < 100_000_000_000)
        try group.syncShutdownGracefully()
    }

    @Test("a request reaches a member although another connection to it fails", arguments: [1, 2])
    func otherConnection(number: Int) throws {
        // Given a proxy that leaves the first connection silent, or ends the second before the first is greeted
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString.prefix(8)).peers"
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let member = EarlyPeerPorts(
            try loadConfiguration("--listen-peer-urls=unix://\(path)").configuration,
            identity: PeerIdentity(clusterID: 7, memberID: 2, name: "m2"), group: group, tls: nil,
            logger: Self.logger, respond: { _, bytes, _ in bytes.reversed() })
        let proxy = try #require(SilentPort())
        let relay = SystemThread("test") {
            let first = proxy.take()
            let second = proxy.take()
            if number == 2 { close(second) }
            proxy.forward(number == 1 ? second : first, to: path)
            if number == 1 { close(first) }
        }
        // When the member is asked once
        var client = BootstrapClient(name: "m1", group: group, tls: nil, logger: Self.logger)
        client.timeoutSeconds = 120
        let url = try #require(EndpointURL(valid: "http://127.0.0.1:\(proxy.number)"))
        let response = client.sendRequest(url, .migrationRequest, [1, 2, 3])
        // Then the other connection brings the response
        #expect(response == [3, 2, 1])
        relay.join()
        member.close()
        try group.syncShutdownGracefully()
    }
}

extension StartTests {
    // If another member is replaced while one is away, that one never responds to the new one without this, and both
    // wait for a third.
    @Test("migration: a member added while another was down gets responses and pages from it")
    func addedMeanwhile() throws {
        // Given a member whose log names three, and that holds pages
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString.prefix(8)).peers"
        let url = try #require(EndpointURL(valid: "unix://\(path)"))
        let rows = ([1, 2, 3] as [UInt64]).map { id in
            MemberRow(
                id: id, name: "m\(id)", peerURLs: ["\(url)"], clientURLs: [], role: .voter)
        }
        let disk = SimulatedDisk()
        let files = MigrationFiles(try DataDirectory(path: "data", disk: disk))
        let image = MigrationImage.sample(1)
        let pages = try disk.open("data/takeover-\(image.digest.prefix(16)).db", create: true)
        try pages.write([1, 2, 3], at: 0)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let client = BootstrapClient(name: "m4", group: group, tls: nil, logger: Self.logger)
        let session = MigrationSession(
            .sample(id: 1, voters: [1, 2, 3], last: 20), members: rows, files: files,
            client: client, origin: .etcd, logger: Self.logger)
        let member = EarlyPeerPorts(
            try loadConfiguration("--listen-peer-urls=\(url)").configuration,
            identity: PeerIdentity(clusterID: 7, memberID: 1, name: "m1"), group: group, tls: nil,
            logger: Self.logger, respond: session.respond)
        func agrees(_ request: MigrationRequest) -> Bool? {
            client.sendRequest(url, .migrationRequest, request.encoded())
                .flatMap(MigrationResponse.init(valid:))?.isGranted
        }
        func piece() -> [UInt8]? {
            let request = MigrationChunkRequest.with {
                $0.from = 4
                $0.digest = image.digest
            }
            return client.sendRequest(url, .migrationChunk, request.encoded())
        }
        // When an unlisted member asks, then it gets no response without sufficient evidence
        var request = MigrationRequest.sample(from: 4, .vote, ballot: 1, last: 19)
        request.peerURLs = ["http://m4:2380"]
        #expect(agrees(request) == nil)
        #expect(piece() == nil)
        request = .sample(from: 4, .vote, ballot: 1, last: 40)
        #expect(agrees(request) == nil, "it does not say where it is")
        // And is one of them once it has shown all that is committed here
        request.peerURLs = ["http://m4:2380"]
        #expect(agrees(request) == true)
        #expect(piece()?.prefix(3) == [1, 2, 3])
        member.close()
        try group.syncShutdownGracefully()
    }
}

/// A port whose connections stay in the kernel's backlog until a test accepts them.
private final class SilentPort: Sendable {
    private let descriptor: Int32
    let number: UInt16

    init?() {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(INADDR_LOOPBACK).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let code = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, length) | listen(descriptor, 16)
                    | getsockname(descriptor, $0, &length)
            }
        }
        guard code == 0 else { return nil }
        self.descriptor = descriptor
        number = UInt16(bigEndian: address.sin_port)
    }

    /// Waits for a connection.
    func take() -> Int32 { accept(descriptor, nil, nil) }

    /// Forwards traffic in both directions until one side closes.
    func forward(_ caller: Int32, to path: String) {
        defer { close(caller) }
        guard let other = UnixClient(path: path) else { return }
        defer { withExtendedLifetime(other) {} }
        var ends = [caller, other.descriptor].map {
            pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
        }
        var bytes = [UInt8](repeating: 0, count: 4096)
        while poll(&ends, 2, -1) > 0 {
            for (from, to) in [(0, 1), (1, 0)] where ends[from].revents != 0 {
                let count = recv(ends[from].fd, &bytes, bytes.count, 0)
                guard count > 0 else { return }
                send(ends[to].fd, bytes, count, Int32(MSG_NOSIGNAL))
            }
        }
    }

    /// From now on connections are refused, and those there are reset.
    func refuse() { shutdown(descriptor, Int32(SHUT_RDWR)) }

    deinit { close(descriptor) }
}
