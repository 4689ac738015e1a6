// DescriptorLimitTests.swift: the process takes all the descriptors it may have.
// Belongs here: the limit alone. Never here: what happens without descriptors (StorageTests/WALFaultTests.swift).

import Glibc
import Testing

@testable import Server

@Suite struct DescriptorLimitTests {
    @Test("descriptors: the soft limit is raised to the hard one")
    func raised() {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        #expect(getrlimit(resource, &limit) == 0)
        limit.rlim_cur = limit.rlim_max - 1
        #expect(setrlimit(resource, &limit) == 0)

        DescriptorLimit.raise()

        #expect(getrlimit(resource, &limit) == 0)
        #expect(limit.rlim_cur == limit.rlim_max)
    }

    @Test("descriptors: the client limit reserves enough for other uses, or half of a small limit")
    func reserve() {
        #expect(DescriptorLimit.connectionsMax(descriptors: 65_536, processors: 2) == 65_392)
        #expect(DescriptorLimit.connectionsMax(descriptors: 1024, processors: 2) == 880)
        #expect(DescriptorLimit.connectionsMax(descriptors: 1024, processors: 64) == 512)
        #expect(DescriptorLimit.connectionsMax(descriptors: 200, processors: 2) == 100)
        #expect(DescriptorLimit.connectionsMax(loops: 1) > 0)
    }
}
