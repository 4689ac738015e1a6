// HostAddressesTests.swift: which of a host's addresses `martlet join` advertises.
// Belongs here: the choice. Never here: real interfaces (test_host_addresses.py).

import Testing

@testable import Transport

@Suite struct HostAddressesTests {
    private static let host = [
        ("10.0.0.1", "255.255.255.0", false), ("10.0.0.11", "255.255.255.0", false),
        ("10.0.0.100", "255.255.255.255", false), ("10.9.0.5", "255.255.255.255", false),
        ("fd00::abcd", "ffff:ffff:ffff:ffff::", true), ("fd00::2", "ffff:ffff:ffff:ffff::", false),
    ].map { address, mask, isTemporary in
        HostAddresses.Assignment(
            text: address, bytes: HostAddresses.bytes(of: address),
            mask: HostAddresses.bytes(of: mask), isTemporary: isTemporary)
    }

    @Test(arguments: [
        ("10.0.0.11", "10.0.0.11"), ("10.0.0.100", "10.0.0.1"), ("10.9.0.5", "10.9.0.5"),
        ("fd00::abcd", "fd00::2"), ("127.0.0.1", "127.0.0.1"),
    ])
    func onlyATemporaryOrFloatingSourceGivesWay(source: String, advertised: String) {
        #expect(HostAddresses.lasting(for: source, among: Self.host) == advertised)
    }
}
