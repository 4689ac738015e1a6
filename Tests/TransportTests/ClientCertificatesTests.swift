// ClientCertificatesTests.swift: the table of clients' certificates, at sizes and times that real clients do not reach.
// Belongs here: its bound, and when entries go. Never here: handshakes (test_client_expiry.py).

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

    @Test func aFullTableKeepsTheCertificatesThatEndFirst() {
        for number in 0..<Int64(1000) {
            table.note(entry("c\(number)", until: year - number), isRefused: false, at: 0)
        }
        let names = table.due(at: year).map(\.name)
        #expect(names.count == ClientCertificates.entriesMax)
        #expect(names.first == "c999")
    }

    @Test func onlyItsOwnHostReplacesACertificate() {
        table.note(entry("shop", until: year), isRefused: false, at: year)
        table.note(entry("shop", on: "b", until: 2 * year), isRefused: false, at: year)
        #expect(table.due(at: year).count == 1)
        table.note(entry("shop", until: 2 * year), isRefused: false, at: year)
        #expect(table.due(at: year).isEmpty)
    }

    @Test func anOpenConnectionIsReportedUntilAnHourAfterItCloses() {
        let shop = entry("shop", until: year)
        table.note(shop, isRefused: false, at: 0)
        #expect(table.due(at: year - 15 * 86_400).isEmpty)
        table.closed(shop, at: year)
        #expect(table.due(at: year + 3599).count == 1)
        #expect(table.due(at: year + 3600).isEmpty)
    }
}
