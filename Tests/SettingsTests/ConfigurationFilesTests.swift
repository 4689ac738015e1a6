// ConfigurationFilesTests.swift: files that a new start could not use are noticed before the old node stops.
// Belongs here: Runtime/Configuration+Files.swift. Never here: what is in such files (TransportTests, AuthTests).

import Foundation
import Testing
import Transport

@testable import Host
@testable import Server
@testable import SettingsTestSupport

@Suite struct ConfigurationFilesTests {
    @Test("files: an unusable certificate or key is reported until it is usable")
    func unusable() throws {
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: path) } }
        let pair = try SelfSignedCertificate(in: path, hosts: ["localhost"], days: 1)
        let secret = "\(path)/secret"
        try Data("secret".utf8).write(to: URL(fileURLWithPath: secret))
        let configuration = try loadConfiguration(
            "--listen-client-urls=https://127.0.0.1:2379",
            "--advertise-client-urls=https://127.0.0.1:2379",
            "--cert-file=\(pair.certificateFile)", "--key-file=\(pair.keyFile)",
            "--auth-token=jwt,sign-method=HS256,priv-key=\(secret)"
        ).configuration
        #expect(configuration.credentialFilesError() == nil)

        for (file, name) in [(pair.certificateFile, "--cert-file"), (secret, secret)] {
            let url = URL(fileURLWithPath: file)
            let content = try Data(contentsOf: url)
            try Data().write(to: url)
            #expect(configuration.credentialFilesError()?.contains(name) == true)
            try content.write(to: url)
            #expect(configuration.credentialFilesError() == nil)
        }
    }
}
