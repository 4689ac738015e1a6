// ProductTests.swift: the version that this server reports.
// Belongs here: rules for its version. Never here: where it is reported (MetricsTests.swift).

import Calls
import Testing

@testable import Etcd

@Suite struct ProductTests {
    // During an upgrade, the version must show which members run the new release.
    @Test("version: the minor version stays ahead of the peer protocol")
    func version() throws {
        let numbers = Product.version.split(separator: ".").compactMap { UInt16($0) }
        try #require(numbers.count == 3)
        #expect(numbers[1] > PeerHello.versions.upperBound)
    }
}
