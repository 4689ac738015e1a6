// ProcessorsTests.swift: threads are made for the processors that the process may use, not for all there are.
// Belongs here: reading what the kernel says. Never here: the threads.

import NIOCore
import Testing

@testable import Server

@Suite struct ProcessorsTests {
    // Without this, a unit with CPUAffinity=0-1 has 63 event loops on a machine with 64 processors.
    @Test("processors: the count respects taskset, CPUAffinity= and CPUQuota=")
    func bounds() {
        let status = "Name:\tmartlet\nCpus_allowed:\tff,00000003\nCpus_allowed_list:\t0-1,32-39\n"
        #expect(Processors.count(of: 64, status: status, quota: "max 100000\n") == 10)
        #expect(Processors.count(of: 4, status: status, quota: "max 100000\n") == 4)
        #expect(Processors.count(of: 64, status: status, quota: "150000 100000\n") == 2)
        #expect(Processors.count(of: 64, status: "", quota: "50000 100000\n") == 1)
        #expect(Processors.count(of: 64, status: "", quota: "") == 64)
    }

    @Test("processors: there is one at least, and no more than the machine has")
    func real() {
        #expect((1...System.coreCount).contains(Processors.count))
    }
}
