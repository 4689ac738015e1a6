// MemberSeedsTests.swift: what --martlet-members may name, and the places that it stands for.
// Belongs here: words and addresses, without a name server. Never here: asking there (test_members.py).

import Testing

@testable import Etcd
@testable import Settings

private struct Names: NameService {
    func services(_ name: String) throws(LookupError) -> [ServiceRecord] {
        guard name == "_peer._tcp.x.y" else { throw .notFound }
        return [
            ServiceRecord(priority: 0, host: "a", port: 9),
            ServiceRecord(priority: 0, host: "b", port: 9),
        ]
    }

    func addresses(_ host: String) throws(LookupError) -> [String] {
        if IPAddressText.isAddress(host) { return [host] }
        guard
            let found = ["all": ["10.0.0.1", "10.0.0.2"], "a": ["10.0.0.1"], "b": ["10.0.0.2"]][
                host]
        else { throw .notFound }
        return found
    }
}

@Suite struct MemberSeedsTests {
    private func places(
        _ text: String, like own: String = "https://me:2390"
    ) throws -> (found: [String], faults: [String]) {
        var faults: [String] = []
        let places = try MemberSeeds(text).resolve(
            defaultingTo: EndpointURL(own), names: Names(), failures: &faults)
        return (places.map { "\($0.url) \($0.address)" }, faults)
    }

    @Test(
        "seeds: a name stands for all its addresses, with the port and scheme of the member's own URL"
    )
    func names() throws {
        #expect(
            try places("all").found == ["https://all:2390 10.0.0.1", "https://all:2390 10.0.0.2"])
        #expect(
            try places("a:7, http://b,").found == [
                "https://a:7 10.0.0.1", "http://b:2390 10.0.0.2",
            ])
        #expect(try places("a b").found == ["https://a:2390 10.0.0.1", "https://b:2390 10.0.0.2"])
        #expect(
            try places("_peer._tcp.x.y").found == ["https://a:9 10.0.0.1", "https://b:9 10.0.0.2"])
        #expect(
            try places("[::1]:5,10.0.0.9", like: "http://me:1").found == [
                "http://[::1]:5 ::1", "http://10.0.0.9:1 10.0.0.9",
            ])
    }

    @Test("seeds: failed lookups are reported, and the other seeds are still resolved")
    func faults() throws {
        let result = try places("gone,a,_x._tcp.y")
        #expect(result.found == ["https://a:2390 10.0.0.1"])
        #expect(result.faults == ["gone: no such host", "_x._tcp.y: no such host"])
        #expect(try MemberSeeds("").isEmpty && MemberSeeds(" , ").isEmpty)
    }

    @Test("seeds: invalid host names are refused")
    func refused() {
        for text in ["a:b", "a/b", "unix://a", "_a/b._tcp", "a:99999", "::1", "ftp://a"] {
            #expect(throws: ValueError.self, "\(text)") { try MemberSeeds(text) }
        }
    }
}
