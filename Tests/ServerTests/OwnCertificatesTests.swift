// OwnCertificatesTests.swift: what is said at a start of certificates that were given.
// Belongs here: Runtime/OwnCertificates.swift. Never here: when a certificate is about to expire (TransportTests).

import Foundation
import Logging
import SimulationDisk
import Testing
import Transport

@testable import Member
@testable import Server
@testable import Settings
@testable import SettingsTestSupport

@Suite struct OwnCertificatesTests {
    @Test("certificates: an expired certificate is reported once, whatever its purpose")
    func expired() throws {
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: path) } }
        let over = try SelfSignedCertificate(in: path, hosts: ["localhost"], days: -1)
        var configuration = try loadConfiguration("--log-outputs=\(path)/log").configuration
        configuration.certFile = over.certificateFile
        configuration.peerTLS.certFile = over.certificateFile
        let sink = try LogSink(configuration.logOutputs)
        let logger: Logger = configuration.makeLogger(writingTo: sink)

        try configuration.makeCertificates(
            in: DataDirectory(path: "data", disk: SimulatedDisk()), logger: logger)
        sink.stop(within: patienceNanoseconds)

        let text = try String(contentsOfFile: "\(path)/log", encoding: .utf8)
        let lines = text.split(separator: "\n")
        #expect(lines.count == 1)
        #expect(lines.first?.contains("\(over.certificateFile) (O=martlet) expired on ") == true)
    }
}
