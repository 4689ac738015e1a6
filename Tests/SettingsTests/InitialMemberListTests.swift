// InitialMemberListTests.swift: choosing the initial members from the registrations at a discovery service.
// Belongs here: lists and what is refused. Never here: a real service (Tests/Conformance/test_discovery_service.py).
// Source: etcd's v2discovery and v3discovery.

import Testing

@testable import Etcd
@testable import Settings

@Suite struct InitialMemberListTests {
    private func registration(_ number: Int, order: Int64? = nil) -> Registration {
        Registration(
            id: "\(number)", text: "m\(number)=http://10.0.0.\(number):2380",
            order: order ?? Int64(number))
    }

    private func names(_ list: InitialMemberList) -> [String]? {
        if case .complete(let members) = list { members.map(\.name) } else { nil }
    }

    @Test("registry: the first to register are the initial members, in any listing order")
    func first() throws {
        let four = [
            registration(4), registration(1, order: 9), registration(3), registration(2),
        ]
        #expect(try names(InitialMemberList(four, size: 3)) == ["m2", "m3", "m4"])
        #expect(try InitialMemberList(Array(four.prefix(2)), size: 3) == .incomplete(found: 2))
        // A member that sees an older state waits, and never derives a different list.
        #expect(try names(InitialMemberList(Array(four.dropFirst(2)), size: 2)) == ["m2", "m3"])
    }

    @Test("registry: registrations that cannot bootstrap a cluster are refused by name")
    func refused() throws {
        let twin = Registration(id: "9", text: "m1=http://10.0.0.9:2380", order: 9)
        #expect(throws: RegistryError.duplicate(name: "m1")) {
            try InitialMemberList([registration(1), twin], size: 2)
        }
        for text in ["", "m1", "m1=ftp://x:1", "=http://a:1", "m1=http://a:1,m2=http://b:1"] {
            let found = Registration(id: "1", text: text, order: 1)
            #expect(throws: RegistryError.malformed(found), "\(text)") {
                try InitialMemberList([found], size: 1)
            }
        }
        for text in ["", "0", "-1", "three"] {
            #expect(throws: RegistryError.badSize(text)) { try InitialMemberList.size(text) }
        }
    }

    @Test("registry: URLs of a service have a path, and the scheme's port if none is given")
    func urls() throws {
        let url = try WebURL("https://discovery.example/abc/")
        #expect(
            (url.isSecure, url.host, url.port, url.path) == (true, "discovery.example", 443, "/abc")
        )
        #expect(try WebURL("http://[::1]:2379/v2/keys/x").path == "/v2/keys/x")
        for text in ["", "abc", "ftp://a/b", "http:///x", "http://a/b?c", "http://a:99999/b"] {
            #expect(throws: ValueError.self, "\(text)") { try WebURL(text) }
        }
    }
}
