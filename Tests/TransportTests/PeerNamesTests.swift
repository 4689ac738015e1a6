// PeerNamesTests.swift: members found by name while DNS answers late, wrongly or not at all.
// Belongs here: lookups as connections need them, with a DNS of the test's own. Never here: the C library's answers.

import Calls
import NIOCore
import Synchronization
import Testing

@testable import Transport

/// Every name leads to 127.0.0.1, once DNS speaks.
private final class TestDNS: Sendable {
    struct State {
        var asked: [String] = []
        /// Questions for these names wait; nil is for all names.
        var silent: Set<String>? = []
        var knowsNothing = false
    }

    let state = Mutex(State())

    var asked: [String] { state.withLock { $0.asked } }

    func setSilent(_ names: Set<String>?) {
        state.withLock { $0.silent = names }
    }

    private func isSilent(_ host: String) -> Bool {
        state.withLock { $0.silent?.contains(host) ?? true }
    }

    func addresses(of host: String) -> Result<[SocketAddress], PeerResolverError> {
        state.withLock { $0.asked.append(host) }
        while isSilent(host) { pass(milliseconds: 1) }
        guard !state.withLock({ $0.knowsNothing }) else { return .failure(.unknown) }
        do {
            return .success([try SocketAddress(ipAddress: "127.0.0.1", port: 0)])
        } catch {
            return .failure(.unknown)
        }
    }
}

@Suite("peer names")
struct PeerNamesTests {
    private func settings(of member: PeerTestMember, _ dns: TestDNS) -> PeerSettings {
        var settings = member.settings
        settings.resolver = PeerResolver { dns.addresses(of: $0) }
        return settings
    }

    private func link(
        _ settings: PeerSettings, _ host: String, _ port: Int, _ channel: PeerChannel = .log
    ) -> PeerTestLink {
        let url = PeerURL(isTLS: false, host: host, port: port)
        let link = PeerTestLink(to: 2, [url], channel, settings)
        link.start()
        return link
    }

    /// Connects once and waits for the outcome.
    private func dial(
        _ settings: PeerSettings, _ host: String, _ port: Int
    ) -> Result<PeerConnection, PeerError>? {
        let box = ResultBox()
        let url = PeerURL(isTLS: false, host: host, port: port)
        PeerDialer.connect(to: url, member: 2, channel: .snapshot, settings: settings) {
            box.set($0)
        }
        _ = eventually { box.value != nil }
        return box.value
    }

    /// The text of the error with which an attempt ended.
    private func failure(_ outcome: Result<PeerConnection, PeerError>?) throws -> String {
        let result = try #require(outcome)
        switch result {
        case .success: return "connected"
        case .failure(let error): return error.description
        }
    }

    @Test("lookup: a name without an answer holds up neither other names nor numbers")
    func independent() throws {
        let one = try PeerTestMember(1)
        let two = try PeerTestMember(2)
        let port = try two.listen().port
        let dns = TestDNS()
        defer { dns.setSilent([]) }
        dns.setSilent(["dead.example"])
        let settings = settings(of: one, dns)
        let dead = link(settings, "dead.example", port, .bootstrap)
        #expect(eventually { dns.asked == ["dead.example"] })

        let named = link(settings, "two.example", port, .log)
        let numbered = link(settings, "127.0.0.1", port, .forward)

        #expect(eventually { named.isConnected && numbered.isConnected })
        #expect(!dead.isConnected)
        #expect(dns.asked == ["dead.example", "two.example"])
        for link in [dead, named, numbered] { link.stop() }
        try one.stop()
        try two.stop()
    }

    @Test("lookup: a name is looked up once at a time, for all who wait")
    func shared() throws {
        let one = try PeerTestMember(1)
        let two = try PeerTestMember(2)
        let port = try two.listen().port
        let dns = TestDNS()
        defer { dns.setSilent([]) }
        dns.setSilent(nil)
        let settings = settings(of: one, dns)
        let links = [PeerChannel.log, .forward].map { link(settings, "two.example", port, $0) }
        #expect(eventually { !dns.asked.isEmpty })
        pass(milliseconds: 50)
        #expect(dns.asked == ["two.example"])

        dns.setSilent([])

        #expect(eventually { links.allSatisfy(\.isConnected) })
        #expect(dns.asked == ["two.example"])
        for link in links { link.stop() }
        try one.stop()
        try two.stop()
    }

    @Test("lookup: each attempt asks anew, and uses the last answer when no new one comes")
    func lastAnswer() throws {
        let one = try PeerTestMember(1)
        let two = try PeerTestMember(2)
        let port = try two.listen().port
        let dns = TestDNS()
        defer { dns.setSilent([]) }
        dns.setSilent(nil)
        let patient = settings(of: one, dns)
        var hasty = patient
        hasty.limits.lookupNanoseconds = 50_000_000
        hasty.limits.lookupRefreshNanoseconds = 50_000_000
        let early = try failure(dial(hasty, "two.example", port))
        #expect(early.contains("DNS does not respond for two.example"))

        dns.setSilent([])
        _ = try #require(dial(patient, "two.example", port)).get()
        let count = dns.asked.count
        dns.setSilent(nil)
        _ = try #require(dial(hasty, "two.example", port)).get()
        #expect(eventually { dns.asked.count == count + 1 })

        dns.state.withLock { $0.knowsNothing = true }
        dns.setSilent([])
        _ = try #require(dial(patient, "two.example", port)).get()
        let unknown = try failure(dial(patient, "three.example", port))
        #expect(unknown.contains("three.example has no address"))
        try one.stop()
        try two.stop()
    }

    @Test("lookup: a link stopped meanwhile is let go of at once, and never connects")
    func stopped() throws {
        let one = try PeerTestMember(1)
        let two = try PeerTestMember(2)
        let port = try two.listen().port
        let dns = TestDNS()
        defer { dns.setSilent([]) }
        dns.setSilent(nil)
        weak var stopped: PeerLink?
        do {
            let link = link(settings(of: one, dns), "two.example", port)
            stopped = link.link
            #expect(eventually { !dns.asked.isEmpty })
            link.stop()
        }
        #expect(eventually { stopped == nil })

        dns.setSilent([])
        pass(milliseconds: 50)
        #expect(two.handler.connected.isEmpty)
        try one.stop()
        try two.stop()
    }

    @Test("lookup: names beyond the number of threads have their turn")
    func bounded() throws {
        let one = try PeerTestMember(1)
        let dns = TestDNS()
        defer { dns.setSilent([]) }
        dns.setSilent(nil)
        let names = PeerResolver { dns.addresses(of: $0) }
        let loop = one.settings.group.next()
        let found = (0...PeerBounds.lookupsMax).map { number in
            let promise = loop.makePromise(of: [SocketAddress].self)
            names.resolve("m\(number).example", limits: PeerLimits(), for: promise)
            return promise.futureResult
        }
        #expect(eventually { dns.asked.count == PeerBounds.lookupsMax })
        pass(milliseconds: 50)
        #expect(dns.asked.count == PeerBounds.lookupsMax)

        dns.setSilent([])

        for future in found {
            let addresses = try future.wait()
            #expect(addresses.count == 1)
        }
        try one.stop()
    }

    @Test("lookup: an address that the authority withdraws is not used again")
    func withdrawn() throws {
        let one = try PeerTestMember(1)
        let listed = Mutex(["10.0.0.1"])
        let names = PeerResolver(authority: { _ in listed.withLock { $0 } })
        func resolve() throws -> [String?] {
            let promise = one.settings.group.next().makePromise(of: [SocketAddress].self)
            names.resolve("pod.example", limits: PeerLimits(), for: promise)
            return try promise.futureResult.wait().map(\.ipAddress)
        }
        #expect(try resolve() == ["10.0.0.1"])

        listed.withLock { $0 = [] }

        #expect(throws: PeerResolverError.unassigned) { try resolve() }
        try one.stop()
    }

    @Test("link: a member that is known to be up is looked up without backoff")
    func knownUp() throws {
        var limits = PeerLimits()
        limits.backoffMaxNanoseconds = 3_600_000_000_000
        limits.lookupNanoseconds = limits.backoffMaxNanoseconds
        limits.startingBackoffMaxNanoseconds = limits.backoffMinNanoseconds
        let one = try PeerTestMember(1, limits: limits)
        let lookups = Mutex(0)
        one.settings.resolver = PeerResolver(authority: { _ in
            lookups.withLock { $0 += 1 }
            return []
        })
        let link = one.link(to: 2, [PeerURL(isTLS: false, host: "pod.example", port: 1)])
        #expect(eventually { lookups.withLock { $0 >= 2 } })

        link.dialNow()

        // With exponential backoff, this many attempts would take hours.
        #expect(eventually { lookups.withLock { $0 >= 30 } })
        try one.stop()
    }

    @Test("dial: whoever starts an attempt is told nothing before the call returns")
    func neverAtOnce() throws {
        let one = try PeerTestMember(1)
        let settings = one.settings
        for url in [
            PeerURL(isTLS: true, host: "127.0.0.1", port: 1),
            PeerURL(isTLS: false, host: "255.255.255.255", port: 1),
        ] {
            let box = ResultBox()
            let isSilent = try settings.group.next().submit {
                PeerDialer.connect(to: url, member: 2, channel: .log, settings: settings) {
                    box.set($0)
                }
                return box.value == nil
            }.wait()
            #expect(isSilent)
            #expect(eventually { box.value != nil })
        }
        try one.stop()
    }
}
