// AdmissionTests.swift: when a managed CA's list of keys counts, and what it makes of each kind of key.
// Belongs here: single transitions of the record. Never here: their orders (CAModelTests.swift), real connections
// (test_rights.py).

import Calls
import Testing

@testable import Etcd
@testable import Member

@Suite struct AdmissionTests {
    private let members = ["a", "b"]

    private func record(_ listing: CARecord.Listing) -> CARecord {
        .with {
            $0.generation = 1
            $0.timeline = 1
            $0.listing = listing
            $0.authorities = [.with { $0.pin = "ca" }]
            $0.hosts = members.map(host)
            $0.clients = [
                .with {
                    $0.name = "shop"
                    $0.pin = "shop"
                    $0.issuer = "ca"
                    $0.expires = 10_000
                }
            ]
        }
    }

    private func host(_ name: String) -> CARecord.Host {
        .with {
            $0.name = name
            $0.pin = name
        }
    }

    private func rights(of pin: String, named name: String, in record: CARecord, own: [String] = [])
        -> Rights?
    {
        var policy = record.policy(hasUsers: false, own: own)
        policy.authorities = ["ca"]
        return policy.rights(of: PresentedKey(pin: pin, name: name, issuer: "ca"))
    }

    private func request(_ action: CARequest.Action, _ name: String = "", seconds: Int64 = 0)
        -> CARequest
    {
        .with {
            $0.action = action
            $0.name = name
            $0.seconds = seconds
            $0.now = 100
        }
    }

    @Test("the cluster version rises only when every member is heard, and falls with any older one")
    func version() {
        #expect(ClusterVersion.unannounced.following([.current, nil]) == .unannounced)
        #expect(ClusterVersion.unannounced.following([.current, .unannounced]) == .unannounced)
        #expect(ClusterVersion.unannounced.following([.current, .current]) == .current)
        #expect(ClusterVersion.current.following([.current, nil]) == .current)
        #expect(ClusterVersion.current.following([nil, .unannounced]) == .unannounced)
    }

    @Test(
        "after an upgrade, the list counts once the version and all administrators' keys are recorded"
    )
    func upgrade() throws {
        var record = record(.unused)
        for (name, version, listing) in [
            ("a", ClusterVersion.current, CARecord.Listing.unused), ("b", .unannounced, .unused),
            ("b", .current, .unconfirmed),
        ] {
            #expect(rights(of: "shop", named: "shop", in: record) == .operator)
            var report = request(.acknowledge)
            report.host = host(name)
            report.host.administrators = ["\(name) admin"]
            try record.apply(report, members: members, version: version)
            #expect(record.listing == listing)
        }
        #expect(rights(of: "shop", named: "shop", in: record) == .snapshots)
        #expect(rights(of: "b admin", named: "root", in: record) == .administrator)
        #expect(rights(of: "forged", named: "root", in: record) == .snapshots)
        #expect(throws: CARefusal.self) {
            try record.apply(request(.confirmKeys), members: ["a", "c"])
        }
        try record.apply(request(.confirmKeys), members: members)
        #expect(rights(of: "forged", named: "root", in: record) == nil)
    }

    @Test(
        "a listed key is refused under another name, and a member always admits its own administrator"
    )
    func names() {
        let record = record(.confirmed)
        #expect(rights(of: "shop", named: "root", in: record) == nil)
        #expect(rights(of: "new", named: "root", in: record, own: ["new"]) == .administrator)
    }

    @Test("an overlap needs a deadline, can only be shortened, and ends in every copy")
    func overlap() throws {
        var record = record(.confirmed)
        #expect(throws: CARefusal.self) {
            try record.apply(request(.withdraw, "shop"), members: members)
        }
        for seconds: Int64 in [60, 30, 600] {
            try record.apply(request(.withdraw, "shop", seconds: seconds), members: members)
        }
        var copy = record
        copy.endOverlaps(now: 129)
        #expect(rights(of: "shop", named: "shop", in: copy) != nil)
        copy.endOverlaps(now: 130)
        record.keep(from: copy, now: 130)
        #expect(rights(of: "shop", named: "shop", in: record) == nil)
    }

    @Test("a wiped disk ends one warning, not that about another host of the same name")
    func wiped() throws {
        var record = record(.confirmed)
        record.remove("b", leaving: ["a"])
        record.hosts.append(host("b"))
        record.hosts[1].pin = "second b"
        record.remove("b", leaving: ["a"])
        for left in [["b"], [], []] {
            try record.apply(request(.confirmWiped, "b"), members: ["a"])
            #expect(record.exposed(members: ["a"]) == left)
        }
        for name in ["a", "typo"] {
            #expect(throws: CARefusal.self) {
                try record.apply(request(.confirmWiped, name), members: ["a"])
            }
        }
    }

    @Test(
        "a restore from before a removal learns of it from another copy, unless that host is the member"
    )
    func restoredRemoval() {
        var newer = record(.confirmed)
        newer.remove("b", leaving: ["a"])
        for (members, isAdmitted) in [(["a"], false), (["b"], true)] {
            var restored = record(.unconfirmed)
            restored.keep(from: newer, members: members, now: 0)
            #expect((rights(of: "b", named: "b", in: restored) != nil) == isAdmitted)
        }
    }
}
