// ClientCertificatesTests.swift: the table of clients' certificates, at sizes and times that real clients do not reach.
// Belongs here: its bound, and when entries go. Never here: handshakes (test_client_expiry.py).

import Calls
import Testing

@testable import Transport

@Suite struct ClientCertificatesTests {
    private let table = ClientCertificates()
    private let year: Int64 = 365 * 86_400

    private func entry(_ name: String, on host: String = "a", until notAfter: Int64)
        -> ClientCertificates.Entry
    {
        ClientCertificates.Entry(name: name, host: host, notBefore: 0, notAfter: notAfter)
    }

    private func open(_ entry: ClientCertificates.Entry) throws -> UInt64 {
        let key = PresentedKey(pin: "", name: entry.name, issuer: "")
        let number = table.opened(entry, key: key, close: { _ in })?.number
        return try #require(number)
    }

    @Test func aFullTableKeepsTheCertificatesThatEndFirstAndEveryOpenOne() throws {
        _ = try open(entry("open", until: year + 1))
        for number in 0..<Int64(1000) {
            table.closed(try open(entry("c\(number)", until: year - number)), at: year)
        }
        let names = table.due(at: year).map(\.name)
        #expect(names.count == ClientCertificates.entriesMax + 1)
        #expect(names.first == "c999" && names.last == "open")
    }

    @Test func onlyItsOwnHostReplacesACertificate() throws {
        table.closed(try open(entry("shop", until: year)), at: year)
        _ = try open(entry("shop", on: "b", until: 2 * year))
        #expect(table.due(at: year).count == 1)
        _ = try open(entry("shop", until: 2 * year))
        #expect(table.due(at: year).isEmpty)
    }

    @Test func aNewerCertificateHidesNoOpenConnection() throws {
        let old = try open(entry("shop", until: year))
        _ = try open(entry("shop", until: 2 * year))
        #expect(table.due(at: year).count == 1)
        table.closed(old, at: year)
        #expect(table.due(at: year).isEmpty)
    }

    @Test func anOpenConnectionIsReportedUntilAnHourAfterItCloses() throws {
        let shop = try open(entry("shop", until: year))
        #expect(table.due(at: year - 15 * 86_400).isEmpty)
        table.closed(shop, at: year)
        #expect(table.due(at: year + 3599).count == 1)
        #expect(table.due(at: year + 3600).isEmpty)
    }
}
