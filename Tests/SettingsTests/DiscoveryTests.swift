// DiscoveryTests.swift: the members of a cluster as SRV records name them, without a name server.
// Belongs here: which member is this one, what is refused, when DNS is asked. Never here: bytes of responses
// (ServiceRecordTests), a real resolver (Tests/Conformance/test_discovery.py).
// Source: etcd's client/pkg/srv and server/embed: names, order and texts.

import Logging
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import Server
@testable import Settings
@testable import SettingsTestSupport

private let threeHosts = ["a.x.y": ["10.0.0.1"], "b.x.y": ["10.0.0.2"], "c.x.y": ["10.0.0.3"]]

/// Responses from two tables, and a note of what was asked for.
private final class FakeNames: NameService {
    private let records: [String: [ServiceRecord]]
    private let hosts: [String: [String]]
    private(set) var requests: [String] = []

    init(_ records: [String: [ServiceRecord]], hosts: [String: [String]] = threeHosts) {
        self.records = records
        self.hosts = hosts
    }

    /// The records of members on these hosts.
    static func list(_ hosts: String...) -> [ServiceRecord] {
        hosts.map { ServiceRecord(priority: 0, host: $0, port: 2380) }
    }

    func services(_ name: String) throws(LookupError) -> [ServiceRecord] {
        requests.append(name)
        guard let found = records[name] else { throw .notFound }
        return found
    }

    func addresses(_ host: String) throws(LookupError) -> [String] {
        if IPAddressText.isAddress(host) { return [host] }
        guard let found = hosts[host] else { throw .notFound }
        return found
    }
}

@Suite struct DiscoveryTests {
    private static let plain = "_etcd-server._tcp.x.y"
    private static let secure = "_etcd-server-ssl._tcp.x.y"

    /// The settings of a member that advertises an address.
    private func settings(
        _ name: String = "n2", _ url: String = "http://10.0.0.2:2380", _ words: String...
    ) throws -> Configuration {
        let own = ["--name=\(name)", "--initial-advertise-peer-urls=\(url)", "--discovery-srv=x.y"]
        let outcome = try Configuration.load(arguments: own + words, environment: [:])
        guard case .run(let configuration, _) = outcome else {
            preconditionFailure("the test expected a configuration, not \(outcome)")
        }
        return configuration
    }

    private func find(
        _ configuration: Configuration, _ names: FakeNames
    ) throws(DiscoveryError) -> DiscoveredCluster {
        try ClusterDiscovery(configuration: configuration, names: names).find()
    }

    private func fault(_ configuration: Configuration, _ names: FakeNames) -> String {
        do throws(DiscoveryError) {
            let found = try find(configuration, names)
            return "found \(found.members)"
        } catch {
            return "\(error)"
        }
    }

    private func text(_ members: [InitialMember]) -> [String] {
        members.map { "\($0.name)=\($0.peerURLs.map(\.description).joined(separator: ","))" }
    }

    // MARK: the members

    @Test(
        "members: this one is found by its address, the others get numbers, the hosts are the records'"
    )
    func members() throws {
        let names = FakeNames([Self.plain: FakeNames.list("a.x.y", "b.x.y", "c.x.y")])
        let found = try find(settings(), names)
        #expect(
            text(found.members) == [
                "n2=http://b.x.y:2380", "0=http://a.x.y:2380", "1=http://c.x.y:2380",
            ])
        #expect(found.advertisedURLs.map(\.description) == ["http://b.x.y:2380"])
        #expect(names.requests == [Self.secure, Self.plain])
    }

    @Test("members: a member with a numeric name shares it with no other member")
    func numberedName() throws {
        let names = FakeNames([Self.plain: FakeNames.list("a.x.y", "b.x.y", "c.x.y")])
        #expect(try find(settings("0"), names).members.map(\.name) == ["0", "1", "2"])
    }

    @Test("members: both the address and the port must match")
    func ports() throws {
        let hosts = ["a.x.y": ["127.0.0.1"], "b.x.y": ["::1", "127.0.0.1"]]
        let records = [
            ServiceRecord(priority: 0, host: "a.x.y", port: 1),
            ServiceRecord(priority: 0, host: "b.x.y", port: 2),
        ]
        let names = FakeNames([Self.plain: records], hosts: hosts)
        let found = try find(settings("n", "http://127.0.0.1:2"), names)
        #expect(text(found.members) == ["n=http://b.x.y:2", "0=http://a.x.y:1"])
    }

    @Test("members: the suffix is a part of both services' names")
    func suffix() throws {
        let names = FakeNames(["_etcd-server-blue._tcp.x.y": FakeNames.list("b.x.y")])
        let found = try find(
            settings("n2", "http://10.0.0.2:2380", "--discovery-srv-name=blue"), names)
        #expect(text(found.members) == ["n2=http://b.x.y:2380"])
        #expect(
            names.requests == ["_etcd-server-ssl-blue._tcp.x.y", "_etcd-server-blue._tcp.x.y"])
    }

    // MARK: refusals

    @Test("refused: without records, with etcd's text for each service")
    func noRecords() throws {
        #expect(
            try fault(settings(), FakeNames([:]))
                == "error querying DNS SRV records for _etcd-server-ssl lookup \(Self.secure): "
                + "no such host; error querying DNS SRV records for _etcd-server lookup "
                + "\(Self.plain): no such host")
    }

    @Test("refused: a member that the records do not name, or only with another scheme")
    func notListed() throws {
        let others = FakeNames([Self.plain: FakeNames.list("a.x.y", "c.x.y")])
        #expect(
            try fault(settings(), others).hasPrefix(
                "cannot find local etcd member \"n2\" in SRV records: "))
        let secure = FakeNames([Self.secure: FakeNames.list("a.x.y", "b.x.y")])
        #expect(
            try fault(settings(), secure).hasSuffix(
                "bootstrap at https://b.x.y:2380 from DNS for etcd-server-ssl has scheme mismatch "
                    + "with expected peer http://10.0.0.2:2380"))
    }

    // Without it this member would bootstrap another cluster than those that can look it up.
    @Test("refused: a member whose host has no address is not left out")
    func unknownHost() throws {
        let names = FakeNames([Self.plain: FakeNames.list("b.x.y", "gone.x.y")])
        #expect(try fault(settings(), names).hasPrefix("lookup gone.x.y: no such host: "))
    }

    @Test("refused: hosts from DNS with peer certificates but no trusted CA file")
    func authority() throws {
        let names = FakeNames([Self.secure: FakeNames.list("a.x.y", "b.x.y")])
        let url = "https://10.0.0.2:2380"
        let cert = "--peer-cert-file=c"
        let key = "--peer-key-file=k"
        let bare = try settings("n2", url, cert, key)
        #expect(fault(bare, names).contains("needs --peer-trusted-ca-file"))
        let trusting = try settings("n2", url, cert, key, "--peer-trusted-ca-file=ca")
        #expect(try find(trusting, names).members.count == 2)
        #expect(try find(settings("n2", url, "--peer-auto-tls"), names).members.count == 2)
    }

    @Test("flags: contradictory flags and invalid names are refused before any DNS query")
    func flags() throws {
        let both = configurationError("--discovery-srv=x.y", "--initial-cluster=default=http://a:1")
        #expect(
            both.map { "\($0)" }?.hasPrefix("multiple discovery or bootstrap flags are set") == true
        )
        #expect(try loadConfiguration("--discovery-srv-name=blue").warnings.count == 1)
        for domain in ["x y", "x..y", ".", "x/y", String(repeating: "x", count: 64)] {
            #expect(configurationError("--discovery-srv=\(domain)") != nil, "\(domain)")
        }
        #expect(configurationError("--discovery-srv=x.y", "--discovery-srv-name=a.b") != nil)
        #expect(configurationError("--discovery-srv=x.y.", "--initial-cluster=") == nil)
    }

    // MARK: the start

    private func start(
        _ configuration: Configuration, in directory: DataDirectory, _ names: FakeNames
    ) throws(NodeError) -> Configuration {
        var configuration = configuration
        try configuration.discoverCluster(
            in: directory, by: names,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        return configuration
    }

    @Test("start: all members bootstrap the same cluster, whatever names they give each other")
    func bootstrapping() throws {
        let names = FakeNames([Self.plain: FakeNames.list("a.x.y", "b.x.y", "c.x.y")])
        var identities: [Identity] = []
        for number in 1...3 {
            let configuration = try start(
                settings("n\(number)", "http://10.0.0.\(number):2380"),
                in: DataDirectory(path: "data", disk: SimulatedDisk()), names)
            let plan = try BootstrapPlan.decide(configuration, running: nil)
            guard case .bootstrap(let identity, let members) = plan else {
                Issue.record("\(plan)")
                return
            }
            #expect(members.count == 3)
            identities.append(identity)
        }
        #expect(Set(identities.map(\.clusterID)).count == 1)
        #expect(Set(identities.map(\.member)).count == 3)
    }

    @Test("start: a member with an identity asks no name server, and keeps the URL it began with")
    func restart() throws {
        let directory = try DataDirectory(path: "data", disk: SimulatedDisk())
        let row = MemberRow(
            id: 2, name: "n2", peerURLs: ["http://b.x.y:2380"], clientURLs: [], role: .voter)
        try directory.setIdentity(
            StoredIdentity(Identity(clusterID: 5, memberID: 2), initialMembers: [row]))
        let names = FakeNames([:])
        let configuration = try start(settings(), in: directory, names)
        #expect(names.requests.isEmpty)
        #expect(configuration.initialAdvertisePeerURLs.map(\.description) == row.peerURLs)
    }

    @Test("start: the error says that the first start failed, as etcd's does")
    func startError() throws {
        let directory = try DataDirectory(path: "data", disk: SimulatedDisk())
        let error = #expect(throws: NodeError.self) {
            try start(settings(), in: directory, FakeNames([:]))
        }
        #expect(error?.description.hasPrefix("error setting up initial cluster: error ") == true)
    }
}
