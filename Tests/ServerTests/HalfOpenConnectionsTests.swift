// HalfOpenConnectionsTests.swift: the kernel's tables of TCP sockets, of both families.
// Belongs here: parsing them. Never here: real partitions (Tests/Conformance/test_status.py).

import Testing

@testable import Server

@Suite struct HalfOpenConnectionsTests {
    @Test func onlyHalfOpenSocketsAtThePeerPortCount() {
        let any = String(repeating: "0", count: 32)
        let table = """
              sl  local_address rem_address   st tx_queue rx_queue
               0: 0100000A:094C 0200000A:C350 03 00000000:00000000
               1: 0100000A:094C 0300000A:C350 01 00000000:00000000
               2: 0100000A:094B 0400000A:C350 03 00000000:00000000
               3: \(any):094C 0000000000000000FFFF00000500000A:C350 03 0
               4: \(any):094C 000000FD000000000000000006000000:C350 03 0
            """
        #expect(
            HalfOpenConnections.hosts(in: table, at: [2380]) == ["10.0.0.2", "10.0.0.5", "fd00::6"])
    }
}
