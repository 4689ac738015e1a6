// BootstrapPlanTests.swift: how a member starts, given its settings, its directory and its peers' responses.
// Belongs here: decisions and the texts of refusals. Never here: flags (ConfigurationPeerTests).
// Source: Rules.md G17, K5, K9, K10; ids and texts of etcd 3.5.16.

import struct Raft.MemberID
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Settings
@testable import SettingsTestSupport

@Suite struct BootstrapPlanTests {
    private static let cluster = "--initial-cluster=a=http://a:1,b=http://b:1,c=http://c:1"

    /// The settings of one of three members.
    private func settings(_ name: String, _ words: String...) throws -> Configuration {
        let outcome = try Configuration.load(
            arguments: [
                "--name=\(name)", "--initial-advertise-peer-urls=http://\(name):1", Self.cluster,
            ] + words, environment: [:])
        guard case .run(let configuration, _) = outcome else {
            preconditionFailure("the test expected a configuration, not \(outcome)")
        }
        return configuration
    }

    /// A running member's response; members named in `started` have published their client URLs.
    private func running(
        _ names: [String] = ["a", "b", "c"], started: Set<String> = [], clusterID: UInt64 = 0xc1
    ) -> BootstrapResponse {
        var response = BootstrapResponse(clusterID: clusterID, responderID: 1)
        for (place, name) in names.enumerated() {
            response.members.append(
                WireMember(
                    id: UInt64(place + 1), name: started.contains(name) ? name : "",
                    peerURLs: ["http://\(name):1"],
                    clientURLs: started.contains(name) ? ["http://\(name):2"] : []))
        }
        return response
    }

    private func refusal(
        _ configuration: Configuration, _ running: BootstrapResponse?
    ) -> BootstrapError? {
        do throws(BootstrapError) {
            _ = try BootstrapPlan.decide(configuration, running: running)
            return nil
        } catch {
            return error
        }
    }

    // MARK: bootstrap

    @Test(
        "bootstrap: every member computes the same list and cluster, and its own id from its URLs")
    func bootstrapping() throws {
        var lists: [[MemberRow]] = []
        var identities: [Identity] = []
        for name in ["a", "b", "c"] {
            let plan = try BootstrapPlan.decide(settings(name), running: nil)
            guard case .bootstrap(let identity, let members) = plan else {
                Issue.record("\(plan)")
                return
            }
            lists.append(members)
            identities.append(identity)
        }
        #expect(lists[0] == lists[1] && lists[1] == lists[2])
        #expect(Set(identities.map(\.clusterID)).count == 1)
        #expect(Set(identities.map(\.member)) == Set(lists[0].map(\.member)))
        #expect(lists[0].map(\.id) == lists[0].map(\.id).sorted())
        #expect(Set(lists[0].map(\.name)) == ["a", "b", "c"])
        #expect(lists[0].allSatisfy { $0.clientURLs.isEmpty && $0.role == .voter })
    }

    @Test("bootstrap: the ids of three members are those that etcd gives them (G17)")
    func knownIDs() throws {
        // SHA-1 of URL and token, and of the three ids, computed apart from this code
        let plan = try BootstrapPlan.decide(
            settings("a", "--initial-cluster-token=tkn"), running: nil)
        guard case .bootstrap(let identity, let members) = plan else {
            Issue.record("\(plan)")
            return
        }
        #expect(
            identity == Identity(clusterID: 0x4d74_6363_c5d3_1324, memberID: 0xae66_6024_b912_d399))
        #expect(
            members.map(\.id) == [
                0x63d4_7f68_0a0e_e1ea, 0x6942_317f_32cc_b94f, 0xae66_6024_b912_d399,
            ])
    }

    @Test("bootstrap: peers that are also bootstrapping do not prevent it")
    func concurrentBootstrap() throws {
        let plan = try BootstrapPlan.decide(settings("a"), running: nil)
        guard case .bootstrap(let identity, let members) = plan else { return }
        var others = BootstrapResponse(clusterID: identity.clusterID, responderID: 7)
        others.members = members.map(WireMember.init)
        #expect(try BootstrapPlan.decide(settings("a"), running: others) == plan)
    }

    @Test("bootstrap: an ID that peers know as started is refused, with advice on rejoining")
    func alreadyBootstrapped() throws {
        let plan = try BootstrapPlan.decide(settings("a"), running: nil)
        guard case .bootstrap(let identity, let members) = plan else { return }
        var others = BootstrapResponse(clusterID: identity.clusterID, responderID: 7)
        others.members = members.map {
            var member = WireMember($0)
            member.clientURLs = ["http://x:2"]
            return member
        }
        let error = try refusal(settings("a"), others)
        #expect(error == .alreadyBootstrapped(identity.member))
        let text = error.map { "\($0)" } ?? ""
        #expect(text.hasPrefix("member \(identity.member.idText) has already been bootstrapped"))
        #expect(text.contains("--initial-cluster-state=existing"))
    }

    @Test("bootstrap: a removed id and another cluster at the same URLs are refused")
    func foreign() throws {
        let own = ClusterIdentity.memberID(
            peerURLs: try EndpointURL.list("http://a:1"), token: "etcd-cluster")
        var removed = running()
        removed.isRemoved = true
        #expect(try refusal(settings("a"), removed) == .removed(MemberID(own)))
        guard case .otherCluster(0xc1, _) = try refusal(settings("a"), running()) else {
            Issue.record("another cluster was joined")
            return
        }
        // One that was restored with another token knows this member, which has lost its disk, under another id.
        let restored = running(started: ["a"])
        #expect(try refusal(settings("a"), restored) == .alreadyBootstrapped(MemberID(own)))
    }

    @Test("bootstrap: name, URLs and cluster must agree, with etcd's texts")
    func disagreement() throws {
        func text(_ name: String, _ words: String...) throws -> String {
            let outcome = try Configuration.load(
                arguments: ["--name=\(name)"] + words, environment: [:])
            guard case .run(let configuration, _) = outcome else { return "" }
            return refusal(configuration, nil).map { "\($0)" } ?? "taken"
        }
        let unknown = try text("x", Self.cluster)
        #expect(
            unknown.hasPrefix("couldn't find local name \"x\" in the initial cluster configuration")
        )
        #expect(
            try text("a", Self.cluster, "--initial-advertise-peer-urls=http://z:1")
                == "--initial-cluster has a=http://a:1 but missing from "
                + "--initial-advertise-peer-urls=http://z:1")
        #expect(
            try text("a", Self.cluster, "--initial-advertise-peer-urls=http://a:1,http://z:1")
                .hasPrefix(
                    "--initial-advertise-peer-urls has http://z:1 but missing from "
                        + "--initial-cluster=a=http://a:1,b="))
        let twice = "--initial-cluster=a=http://a:1,b=http://a:1"
        #expect(
            try text("a", twice, "--initial-advertise-peer-urls=http://a:1")
                .hasPrefix("initial cluster a=http://a:1,b=http://a:1 has duplicated url"))
    }

    @Test("bootstrap: the error for a removed member explains how to rejoin (K5)")
    func removedText() {
        let text = "\(BootstrapError.removed(0xab))"
        #expect(text.contains("permanently removed from the cluster"))
        // One that rejoined from another disk was not removed by anybody, and must not be added.
        #expect(text.contains("first only if you removed it manually"))
    }

    // MARK: host names

    private static func address(_ host: String) -> String? {
        ["a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3", "localhost": "10.0.0.1"][host]
            ?? (IPAddressText.isAddress(host) ? host : nil)
    }

    @Test("names: an advertised address matches the listed name, and the IDs come from the list")
    func advertisedAddress() throws {
        func plan(_ url: String) throws -> BootstrapPlan {
            let loaded = try loadConfiguration(
                "--name=a", "--initial-advertise-peer-urls=\(url)", Self.cluster)
            return try BootstrapPlan.decide(
                loaded.configuration, running: nil, lookup: Self.address)
        }
        #expect(try plan("http://10.0.0.1:1") == plan("http://a:1"))
        for url in [
            "10.0.0.2:1", "10.0.0.1:2", "unknown:1", "localhost:1", "a:1,http://10.0.0.1:1",
        ] {
            #expect(throws: BootstrapError.self) { try plan("http://\(url)") }
        }
    }

    @Test("names: a joining member may list addresses for names, also without member names")
    func joiningByAddress() throws {
        let response = running(started: ["a"])
        let joiner = try loadConfiguration(
            "--name=c", "--initial-cluster-state=existing",
            "--initial-cluster=a=http://a:1,=http://10.0.0.2:1,c=http://10.0.0.3:1")
        let plan = try BootstrapPlan.decide(
            joiner.configuration, running: response, lookup: Self.address)
        let rows = response.members.map(MemberRow.init)
        #expect(plan == .join(Identity(clusterID: 0xc1, memberID: 3), members: rows))
    }

    @Test(
        "names: an equal address replaces a started member only if the member names are equal too")
    func replacingByAddress() throws {
        let response = running(started: ["a", "b", "c"])
        func plan(_ name: String) throws -> BootstrapPlan {
            let loaded = try loadConfiguration(
                "--name=\(name)", "--initial-cluster-state=existing",
                "--initial-cluster=a=http://a:1,b=http://b:1,\(name)=http://10.0.0.3:1")
            return try BootstrapPlan.decide(
                loaded.configuration, running: response, lookup: Self.address)
        }
        let rows = response.members.map(MemberRow.init)
        #expect(try plan("c") == .rejoin(old: rows[2], clusterID: 0xc1, members: rows))
        #expect(throws: BootstrapError.self) { try plan("d") }
    }

    @Test("names: no lookup is made if the text is equal, or if schemes or ports differ")
    func needlessLookups() throws {
        let given = try EndpointURL.list("http://a:1,http://b:1,http://c:2,https://d:3")
        let listed = try EndpointURL.list("http://b:1,http://a:1,http://e:3")
        let spelled = given.spelled(as: listed) { host in
            Issue.record("\(host) was looked up")
            return nil
        }
        #expect(spelled == given)
    }

    // MARK: joining

    @Test("join: the id and cluster are those of the entry with the same URLs, in any order")
    func joining() throws {
        var response = running(["b", "c", "a"], started: ["a", "b"])
        response.members[1].peerURLs = ["http://c:1", "http://c2:1"]
        let configuration = try loadConfiguration(
            "--name=c", "--initial-cluster-state=existing",
            "--initial-cluster=a=http://a:1,b=http://b:1,c=http://c2:1,c=http://c:1"
        ).configuration
        #expect(
            try BootstrapPlan.decide(configuration, running: response)
                == .join(
                    Identity(clusterID: 0xc1, memberID: 2),
                    members: response.members.map(MemberRow.init)))
    }

    @Test("join: members that have not started may lack a name, and are known by their URLs")
    func nameless() throws {
        let cluster =
            "--initial-cluster=a=http://a:1,=http://b:1,c=http://c:1,=http://d:1,=http://b2:1"
        var response = running(["a", "b", "c", "d"], started: ["a"])
        response.members[1].peerURLs = ["http://b:1", "http://b2:1"]
        let joiner = try loadConfiguration("--name=c", "--initial-cluster-state=existing", cluster)
        #expect(
            try BootstrapPlan.decide(joiner.configuration, running: response)
                == .join(
                    Identity(clusterID: 0xc1, memberID: 3),
                    members: response.members.map(MemberRow.init)))
        let initialMember = try loadConfiguration("--name=c", cluster).configuration
        let text = refusal(initialMember, nil).map { "\($0)" } ?? "taken"
        #expect(text.contains("has a URL without a name"))
    }

    @Test("join: only other members are queried; an initial member asks about its own id")
    func peersToAsk() throws {
        let joiner = BootstrapPlan.peersToQuery(
            try settings("b", "--initial-cluster-state=existing"))
        #expect(joiner.urls.map(\.host) == ["a", "c"])
        #expect(joiner.request.memberID == 0)
        let initialMember = BootstrapPlan.peersToQuery(try settings("b"))
        #expect(
            initialMember.request.memberID
                == ClusterIdentity.memberID(
                    peerURLs: try EndpointURL.list("http://b:1"), token: "etcd-cluster"))
    }

    @Test("join: counts and URLs that differ are refused with etcd's texts")
    func mismatch() throws {
        let joiner = try settings("c", "--initial-cluster-state=existing")
        func text(_ response: BootstrapResponse?) -> String {
            refusal(joiner, response).map { "\($0)" } ?? "taken"
        }
        #expect(text(nil).hasPrefix("cannot fetch cluster info from peer urls"))
        #expect(text(nil).contains("http://a:1,http://b:1"))
        let fewer = text(running(["a", "b"]))
        #expect(fewer.hasPrefix("error validating peerURLs {1  http://a:1} {2  http://b:1}: "))
        #expect(fewer.contains("member count is unequal"))
        let other = text(running(["a", "b", "z"]))
        #expect(other.contains("unmatched member while checking PeerURLs ({3  http://z:1}"))
        // Each running member was given, but one name has the URLs of two
        var odd = running(["a", "b", "b"])
        odd.members[2].id = 9
        #expect(text(odd).contains("no member has the URLs http://c:1"))
    }

    @Test("join: only the leader can confirm that a member never started")
    func oldTable() throws {
        let joiner = try settings("b", "--initial-cluster-state=existing")
        var response = running(started: ["a", "c"])
        response.mayBeStale = true
        #expect(
            try BootstrapPlan.decide(joiner, running: response) == .retry)
        // A rejoin needs a quorum anyway.
        response.members[1].clientURLs = ["http://b:2"]
        let plan = try BootstrapPlan.decide(joiner, running: response)
        guard case .rejoin = plan else {
            Issue.record("\(plan)")
            return
        }
    }

    @Test("join: without other members, the error says that they must be listed")
    func alone() throws {
        let configuration = try loadConfiguration("--initial-cluster-state=existing").configuration
        let text = refusal(configuration, nil).map { "\($0)" } ?? ""
        #expect(text.contains("no other member is listed"))
    }

    // MARK: rejoining

    @Test("rejoin: a member whose entry has started, and whose directory is empty, lost its disk")
    func rejoin() throws {
        let joiner = try settings("b", "--initial-cluster-state=existing")
        let response = running(started: ["a", "b", "c"])
        let old = MemberRow(response.members[1])
        let plan = try BootstrapPlan.decide(joiner, running: response)
        #expect(
            plan
                == .rejoin(
                    old: old, clusterID: 0xc1, members: response.members.map(MemberRow.init)))
        #expect(
            BootstrapPlan.replacement(of: old, joiner) == MemberReplaceRequest(oldID: 2, name: "b"))
        #expect("\(plan)".contains("new member ID"))
        // Once replaced, the entry is one that never started: a response that was lost does no harm
        let again = try BootstrapPlan.decide(
            joiner, running: running(started: ["a", "c"]))
        guard case .join(Identity(clusterID: 0xc1, memberID: 2), _) = again else {
            Issue.record("\(again)")
            return
        }
    }

    // It may have voted before it published anything: with its old id it could do so again.
    @Test("rejoin: an initial member without data never comes back under its old id")
    func initialMemberRejoins() throws {
        let joiner = try settings("b", "--initial-cluster-state=existing")
        let own = try joiner.ownInitialMember()
        var response = running(started: ["a", "c"])
        response.members[1].id = ClusterIdentity.memberID(
            peerURLs: own.peerURLs, token: joiner.initialClusterToken)
        let plan = try BootstrapPlan.decide(joiner, running: response)
        #expect(
            plan
                == .rejoin(
                    old: MemberRow(response.members[1]), clusterID: 0xc1,
                    members: response.members.map(MemberRow.init)))
    }

    @Test("rejoin: each refusal of the cluster says what to do about it")
    func notReplaced() {
        let advice: [(EtcdError, String)] = [
            (.memberExists, "stop the process"), (.tooManyLearners, "--max-learners"),
            (.unhealthy, "start them first"),
            (.notEnoughStartedMembers, "start them first"),
            (.memberNotFound, "etcdctl member add"), (.timeout, "try again"),
        ]
        for (error, words) in advice {
            let text = "\(BootstrapError.notReplaced(0xab, error))"
            #expect(text.contains(words) && text.contains(error.rawValue), "\(text)")
            #expect(text.hasPrefix("member ab was not replaced"))
        }
    }
}
