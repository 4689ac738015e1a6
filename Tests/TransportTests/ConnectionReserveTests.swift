// ConnectionReserveTests.swift: who can connect when connections have filled their memory, and what each is charged.
// Belongs here: the reserve and the read buffer. Never here: real resident memory (test_memory.py).
// Source: MemoryBudget.md, "Connections".

import Calls
import NIOCore
import NIOEmbedded
import Testing

@testable import Transport

@Suite("memory of connections")
struct ConnectionReserveTests {
    private let loop = EmbeddedEventLoop()

    private func channel(from host: String) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel(loop: loop)
        try channel.connect(to: SocketAddress(ipAddress: host, port: 1)).wait()
        return channel
    }

    @Test(
        "a newcomer displaces the oldest after its tenure, whose host then gets half unless it is local",
        arguments: [("10.0.0.1", false), ("127.0.0.1", true), ("::1", true)])
    func displacement(host: String, isLocal: Bool) throws {
        var reserve = ConnectionReserve()
        let fleet = try (0..<ConnectionReserve.slotsMax).map { _ in try channel(from: host) }
        let admitted = fleet.map { reserve.admit($0, at: 0).isAdmitted }
        #expect(!admitted.contains(false))
        let probe = try channel(from: "10.0.0.2")
        let tenure = ConnectionReserve.tenureNanoseconds

        let early = reserve.admit(probe, at: tenure - 1)
        let due = reserve.admit(probe, at: tenure)
        let again = try fleet.filter { _ in
            reserve.admit(try channel(from: host), at: tenure).isAdmitted
        }
        let isOldest = due.displaced === fleet[0]
        #expect(isOldest && !reserve.contains(fleet[0]) && reserve.contains(probe))
        let later = reserve.admit(
            try channel(from: host), at: ConnectionReserve.dismissalNanoseconds)

        #expect([early, due, later].map(\.isAdmitted) == [false, true, true])
        #expect(again.count == (isLocal ? 15 : 7))
    }

    @Test("a dismissed host may still take half of the slots")
    func dismissal() throws {
        var reserve = ConnectionReserve()
        let fleet = try (0..<ConnectionReserve.slotsMax).map { _ in try channel(from: "10.0.0.1") }
        _ = reserve.admit(fleet[0], at: 0)
        reserve.dismissHost(of: fleet[0])
        reserve.remove(fleet[0])

        let admitted = fleet.filter { reserve.admit($0, at: 0).isAdmitted }.count

        #expect(admitted == ConnectionReserve.slotsMax / 2)
    }

    @Test("a read buffer grows only while memory is free, and is released with its connection")
    func readBuffer() {
        let account = MemoryAccount(ClientMemory(capacity: 100 << 10))
        let charge = ConnectionCharge(bytes: 50 << 10, readBytesMax: 64 << 10, to: account)
        func sizeAfterFullReads() -> Int? {
            for _ in 0..<10 { _ = charge.record(actualReadBytes: charge.nextBufferSize() ?? 0) }
            return charge.nextBufferSize()
        }

        #expect(sizeAfterFullReads() == 2 << 10)
        charge.update(bytes: 12 << 10)
        #expect(sizeAfterFullReads() == 32 << 10)
        #expect(account.shared.usedBytes == 42 << 10)
        charge.release()
        #expect(account.shared.usedBytes == 0)
    }
}
