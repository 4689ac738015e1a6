// ConfigurationDropInTests.swift: settings with which etcd starts don't end the start here.
// Belongs here: values that etcd takes and that mean something else, less or nothing here. Never here: whole servers
// (Conformance/test_drop_in.py). Source: etcd 3.5.16, observed.

import Testing

@testable import Commands
@testable import Etcd
@testable import Member
@testable import Server
@testable import Settings
@testable import SettingsTestSupport

@Suite struct ConfigurationDropInTests {
    private static let secure = [
        "--listen-client-urls=https://127.0.0.1:1", "--advertise-client-urls=https://a:1",
        "--cert-file=c", "--key-file=k",
    ]

    private func load(_ words: [String]) throws -> LoadedConfiguration {
        let outcome = try Configuration.load(arguments: words, environment: [:])
        guard case .run(let configuration, let warnings) = outcome else {
            preconditionFailure("the test expected a configuration, not \(outcome)")
        }
        return LoadedConfiguration(configuration: configuration, warnings: warnings)
    }

    @Test(
        "values: a setting without effect causes one warning, and startup continues",
        arguments: [
            ["--experimental-enable-v2v3=/p"], ["--v2-deprecation=write-only"],
            ["--experimental-enable-v2v3=/p", "--v2-deprecation=gone"],
            ["--proxy-dial-timeout=5", "--proxy-read-timeout=5"], ["--discovery-fallback=proxy"],
            ["--max-request-bytes=33554432"], ["--bcrypt-cost=3"], ["--metrics=other"],
            ["--watch-progress-notify-interval=10ms"],
            ["--self-signed-cert-validity=1000"], ["--client-cert-auth"],
            ["--auto-compaction-mode=revision", "--auto-compaction-retention=5m"],
        ])
    func warned(words: [String]) throws {
        #expect(try load(words).warnings.count == 1)
    }

    @Test(
        "values: etcd's alternative forms and placeholders for defaults cause no warning",
        arguments: [
            (["--max-txn-ops=0x80"], []), (["--quota-backend-bytes=0x0"], []),
            (["--max-concurrent-streams=0"], []), (["--auth-token-ttl=0"], []),
            (["--self-signed-cert-validity=0"], []), (["--compaction-batch-limit=-1"], []),
            (["--watch-progress-notify-interval=0"], []),
            (["--watch-progress-notify-interval=-1s"], []), (["--auth-token=simple,x=y"], []),
            (["--listen-peer-urls="], []), (["--name", "default", "--"], []),
            (["--grpc-keepalive-interval=-1s"], ["--grpc-keepalive-interval=0"]),
            (["--log-rotation-config-json="], []),
        ] as [([String], [String])])
    func silent(given: [String], usual: [String]) throws {
        let loaded = try load(given)
        #expect(loaded.warnings.isEmpty)
        #expect(try loaded.configuration == load(usual).configuration)
    }

    @Test("requests: a size limit above the maximum is clamped, with a warning")
    func requests() throws {
        let loaded = try load(["--max-request-bytes=33554432"])
        #expect(loaded.configuration.maxRequestBytes == ReplicaLimits.requestBytesMax)
        #expect(loaded.warnings.first?.contains("using \(ReplicaLimits.requestBytesMax)") == true)
    }

    @Test("ciphers: old suites are left out by name, and only a list without others is refused")
    func ciphers() throws {
        let good = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
        let old = "TLS_RSA_WITH_AES_128_GCM_SHA256"
        let loaded = try load(Self.secure + ["--cipher-suites=\(good),\(old)"])
        #expect(loaded.configuration.cipherSuites.map(\.name) == [good])
        #expect(loaded.warnings.count == 1)
        #expect(loaded.warnings.first?.hasSuffix(": \(old)") == true)
        #expect(throws: ConfigurationError.self) {
            try load(Self.secure + ["--cipher-suites=\(old)"])
        }
        #expect(try load(["--cipher-suites=\(old)"]).warnings.count == 1)
        let unknown = configurationError("--cipher-suites=\(good),NONE")
        #expect(unknown.map { "\($0)" }?.contains("instead of \"NONE\"") == true)
    }

    @Test("self-signed: client certificate auth without a CA is disabled, with a warning")
    func clientCertAuth() throws {
        let listen = Array(Self.secure[..<2])
        let client = try load(listen + ["--auto-tls", "--client-cert-auth"])
        #expect(!client.configuration.requiresClientCertificate)
        #expect(!client.configuration.clientCertAuth)
        #expect(client.warnings.count == 1)
        let peer = try load([
            "--listen-peer-urls=https://127.0.0.1:2", "--peer-auto-tls", "--peer-client-cert-auth",
        ])
        #expect(!peer.configuration.peerTLS.requiresCertificate)
        #expect(peer.warnings.count == 1)
        // With a certificate that is not self-signed, the system's CAs apply.
        let system = try load(Self.secure + ["--client-cert-auth"])
        #expect(system.configuration.requiresClientCertificate)
        #expect(system.warnings.count == 1)
    }

    @Test("listeners: http and https on the same address share one listener")
    func sharedPlace() throws {
        let listeners = try load(
            Self.secure.map {
                $0.replacing("https://127.0.0.1:1", with: "http://127.0.0.1:1,https://127.0.0.1:1")
            }
        ).configuration.clientListeners
        #expect(listeners.map(\.url.description) == ["https://127.0.0.1:1"])
        #expect(listeners.map(\.plainURL?.description) == ["http://127.0.0.1:1"])
    }

    @Test(
        "commands: etcd's proxy commands fail with a pointer to etcd's own binary",
        arguments: ["grpc-proxy", "gateway"])
    func proxies(name: String) {
        let error = configurationError(name, "start", "--endpoints=127.0.0.1:2379")
        #expect(error == .etcdCommand(name: name))
        #expect(error.map { "\($0)" }?.contains("etcd's own binary") == true)
    }

    @Test("version: when invoked as etcd, the first line shows etcd's version")
    func version() {
        let served = "etcd Version: \(Product.etcdVersion)"
        for path in ["etcd", "/usr/local/bin/etcd"] {
            #expect(versionText(calledBy: path).split(separator: "\n").first ?? "" == served)
        }
        for path in ["martlet", "/etcd/martlet", ""] {
            #expect(versionText(calledBy: path).split(separator: "\n").last ?? "" == served)
        }
    }

    @Test(
        "file: keys are case-insensitive; the last duplicate in byte order with a value wins",
        arguments: [
            ("Data-Dir: a", "a"), ("DATA-DIR: a", "a"), ("data-dir: a\ndata-dir: b", "b"),
            ("data-dir: a\r\n\"data-dir\": b\r\nname: x", "b"),
            ("{data-dir: a, name: x, data-dir: b, name: y}", "b"),
            ("data-dir: a\nData-Dir: b", "a"), ("Data-Dir: b\ndata-dir: a", "a"),
            ("data-dir: a\ndata-dir: b\ndata-dir: c", "c"), ("Data-Dir: a\ndata-dir:", "a"),
            ("data-dir: a\n---\ndata-dir: b", "a"),
            ("x: &x {data-dir: a, name: b}\n<<: *x\nname: c", "a"),
        ])
    func keys(yaml: String, directory: String) throws {
        let loaded = try loadConfiguration("--config-file=c", files: ["c": yaml])
        #expect(loaded.configuration.dataDirectory == directory)
    }

    @Test("file: section names are case-insensitive, and may have duplicates")
    func section() throws {
        let yaml = "Client-Transport-Security:\n  Cert-File: a\n  cert-file: b\n  cert-file: c\n"
        #expect(
            try loadConfiguration("--config-file=c", files: ["c": yaml]).configuration.certFile
                == "c")
    }

    @Test(
        "file: UTF-8 and UTF-16 byte-order marks are accepted, and other invalid UTF-8 is refused")
    func encodings() {
        let text = "name: é\r\n"
        let units = Array(text.utf16)
        let little = units.flatMap { [UInt8(truncatingIfNeeded: $0), UInt8($0 >> 8)] }
        let big = units.flatMap { [UInt8($0 >> 8), UInt8(truncatingIfNeeded: $0)] }
        let forms: [([UInt8], [UInt8])] = [
            ([], Array(text.utf8)), ([0xEF, 0xBB, 0xBF], Array(text.utf8)), ([0xFF, 0xFE], little),
            ([0xFE, 0xFF], big),
        ]
        for (mark, bytes) in forms { #expect(ConfigurationFile.decoded(mark + bytes) == text) }
        let others: [[UInt8]] = [[0xE9, 0x0A], [0xFF, 0xFE, 0x41], [0xFF, 0xFE, 0x00, 0xD8]]
        for bytes in others { #expect(ConfigurationFile.decoded(bytes) == nil) }
        #expect(ConfigurationFile.decoded([]) == "")
    }

    @Test("file: numbers follow JSON's syntax, and empty strings keep the default")
    func fileValues() throws {
        let loaded = try loadConfiguration(
            "--config-file=c",
            files: [
                "c": """
                quota-backend-bytes: 5e9
                max-txn-ops: 64.0
                initial-cluster-state: ''
                listen-peer-urls: ''
                tls-min-version: ''
                enable-v2: yes
                """
            ])
        #expect(loaded.configuration.enableV2)
        #expect(loaded.configuration.quotaBackendBytes == 5_000_000_000)
        #expect(loaded.configuration.maxTxnOps == 64)
        #expect(loaded.configuration.listenPeerURLs.map(\.port) == [2380])
        #expect(loaded.configuration.tlsMinVersion == .tls12)
        #expect(loaded.warnings.isEmpty)
        // In a file etcd does not require the advertised URLs.
        let withWarning = try loadConfiguration(
            "--config-file=c", files: ["c": "listen-client-urls: http://127.0.0.1:1"])
        #expect(withWarning.warnings.count == 1)
    }
}
