// ProductTests.swift: what this server says it is.
// Belongs here: rules for its version. Never here: where it is told (MetricsTests.swift).

import Calls
import Testing

@testable import Etcd

@Suite struct ProductTests {
    // If all releases have one version, nobody can tell in the midst of an upgrade who has the new one.
    @Test("version: a new protocol between members is a new minor version")
    func version() {
        let numbers = Product.version.split(separator: ".").compactMap { UInt16($0) }
        #expect(numbers.count == 3)
        #expect(numbers.dropFirst().first == PeerHello.versions.upperBound)
    }
}
