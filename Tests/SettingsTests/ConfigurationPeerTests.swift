// ConfigurationPeerTests.swift: the flags of a cluster: peers, their TLS, and Martlet's own.
// Belongs here: values and the rules between them. Never here: what a member does with them at its
// start (BootstrapPlanTests).
// Source: etcd --help; etcd 3.5.16, observed.

import Testing

@testable import Etcd
@testable import Settings
@testable import SettingsTestSupport

@Suite struct ConfigurationPeerTests {
    private static let tls = ["--peer-cert-file=/p.crt", "--peer-key-file=/p.key"]

    @Test("peers: three members are read, a name that repeats has several URLs")
    func initialCluster() throws {
        let configuration = try loadConfiguration(
            "--name=b", "--initial-advertise-peer-urls=http://b:1,http://b:2",
            "--initial-cluster=a=http://a:1,b=http://b:1,c=http://c:1,b=http://b:2",
            "--initial-cluster-token=t", "--initial-cluster-state=existing"
        ).configuration
        #expect(configuration.initialCluster.map(\.name) == ["a", "b", "c"])
        #expect(configuration.initialCluster[1].peerURLs.map(\.port) == [1, 2])
        #expect(configuration.initialClusterState == .existing)
        #expect(configuration.initialClusterToken == "t")
        for text in ["x", "=", "a=", "a=ftp://a:1", "a=http://a"] {
            #expect(configurationError("--initial-cluster=\(text)") != nil, "\(text)")
        }
        #expect(configurationError("--initial-cluster-state=old") != nil)
    }

    // etcdctl prints members that have not started like that: without this, a member joining beside one is refused.
    @Test("peers: each URL without a name is a member of its own")
    func nameless() throws {
        let members = try loadConfiguration(
            "--name=c", "--initial-cluster-state=existing",
            "--initial-cluster=a=http://a:1,=http://b:1,c=http://c:1,=http://d:1"
        ).configuration.initialCluster
        #expect(members.map(\.name) == ["a", "", "c", ""])
        #expect(members.flatMap(\.peerURLs).map(\.host) == ["a", "b", "c", "d"])
    }

    @Test("peers: the member's own entry is the default, made of its name and peer URLs")
    func defaultCluster() throws {
        let configuration = try loadConfiguration(
            "--name=n", "--initial-advertise-peer-urls=http://h:1,http://h:2"
        ).configuration
        #expect(configuration.initialCluster.map(\.name) == ["n"])
        #expect(configuration.initialCluster.first?.peerURLs.map(\.port) == [1, 2])
        #expect(configurationError("--name=") != nil)
    }

    @Test("peer TLS: every file and name has its field, by flag, variable and key alike")
    func peerTLS() throws {
        var wanted = PeerTLSSettings()
        wanted.certFile = "c"
        wanted.keyFile = "k"
        wanted.trustedCAFile = "ca"
        wanted.clientCertFile = "cc"
        wanted.clientKeyFile = "ck"
        wanted.clientCertAuth = true
        wanted.allowedCommonNames = ["cn", "other"]
        wanted.skipsClientSANVerification = true
        let values = [
            ("cert-file", "c"), ("key-file", "k"), ("trusted-ca-file", "ca"),
            ("client-cert-file", "cc"), ("client-key-file", "ck"), ("client-cert-auth", "true"),
            ("allowed-cn", "cn,other"), ("skip-client-san-verification", "true"),
        ]
        // Two keys of the file are not the flag's name less "peer-".
        func flag(_ key: String) -> String {
            key == "allowed-cn" ? "peer-cert-\(key)" : "peer-\(key)"
        }
        let outcome = try Configuration.load(
            arguments: ["--listen-peer-urls=https://127.0.0.1:1"]
                + values.map { "--\(flag($0.0))=\($0.1)" }, environment: [:])
        guard case .run(let byFlag, _) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(byFlag.peerTLS == wanted)
        let variables = values.map { (Flag.variable(flag($0.0)), $0.1) }
        let byVariable = try loadConfiguration(
            "--listen-peer-urls=https://127.0.0.1:1",
            environment: Dictionary(uniqueKeysWithValues: variables))
        #expect(byVariable.configuration.peerTLS == wanted)
        let yaml = values.map { "  \($0.0): \($0.1)\n" }.joined()
        let byFile = try loadConfiguration(
            "--config-file=c",
            files: [
                "c": "listen-peer-urls: https://127.0.0.1:1\npeer-transport-security:\n\(yaml)"
            ])
        #expect(byFile.configuration.peerTLS == wanted)
        #expect(byFile.warnings == [])
    }

    @Test("peer TLS: one certificate serves both directions unless another is given")
    func outgoing() throws {
        let one = try loadConfiguration(Self.tls[0], Self.tls[1]).configuration.peerTLS
        #expect(one.outgoingCertFile == "/p.crt" && one.outgoingKeyFile == "/p.key")
        #expect(one.isComplete && !one.requiresCertificate)
        let two = try loadConfiguration(
            Self.tls[0], Self.tls[1], "--peer-client-cert-file=/o.crt",
            "--peer-client-key-file=/o.key", "--peer-trusted-ca-file=/ca"
        ).configuration.peerTLS
        #expect(two.outgoingCertFile == "/o.crt" && two.outgoingKeyFile == "/o.key")
        #expect(two.requiresCertificate)
    }

    @Test("peer TLS: an https URL without certificate is refused, and the text names the flags")
    func secureWithoutCertificate() {
        let flags = "needs --peer-cert-file and --peer-key-file, or --peer-auto-tls"
        #expect(
            configurationError("--listen-peer-urls=https://127.0.0.1:2380")
                == .conflict(text: "--listen-peer-urls: https://127.0.0.1:2380 \(flags)"))
        let own = "--initial-advertise-peer-urls=https://h:2380"
        #expect(
            configurationError(own, "--initial-cluster=default=https://h:2380,b=https://i:2380")
                == .conflict(text: "--initial-advertise-peer-urls: https://h:2380 \(flags)"))
        #expect(configurationError(own) == nil)
    }

    @Test(
        "peer TLS: a setting that depends on a missing flag is refused, and the flag is named",
        arguments: [
            (["--peer-cert-file=c"], "--peer-key-file"),
            (["--peer-key-file=c"], "--peer-cert-file"),
            (["--peer-client-cert-file=c"], "--peer-client-key-file"),
            (["--peer-client-key-file=c"], "--peer-client-cert-file"),
            (["--peer-cert-allowed-cn=c"], "--peer-trusted-ca-file"),
            (["--peer-cert-allowed-hostname=h"], "--peer-trusted-ca-file"),
            (["--peer-crl-file=l"], "--peer-trusted-ca-file"),
            (
                [
                    "--peer-cert-allowed-cn=c", "--peer-cert-allowed-hostname=h",
                    "--peer-trusted-ca-file=t",
                ], "mutually exclusive"
            ),
        ])
    func incomplete(words: [String], named: String) throws {
        let given = ["--listen-peer-urls=https://127.0.0.1:1", "--peer-auto-tls"] + words
        #expect(throws: ConfigurationError.self) {
            try Configuration.load(arguments: given, environment: [:])
        }
        do {
            _ = try Configuration.load(arguments: given, environment: [:])
        } catch {
            #expect("\(error)".contains(named), "\(error)")
        }
    }

    @Test(
        "peer TLS: http beside https is allowed as in etcd, with a warning for each plaintext URL")
    func mixed() throws {
        let listen = "--listen-peer-urls=http://127.0.0.1:1,https://127.0.0.1:2"
        let loaded = try loadConfiguration(listen, Self.tls[0], Self.tls[1])
        #expect(
            loaded.warnings
                == ["http://127.0.0.1:1 is not TLS: --peer-cert-file has no effect there"])
        let strict = try loadConfiguration(
            listen, Self.tls[0], Self.tls[1], "--peer-trusted-ca-file=ca")
        #expect(
            strict.warnings == [
                "http://127.0.0.1:1 is not TLS: peer certificates are not required there"
            ])
    }

    @Test("peer TLS: a warning appears when any certificate of the CA passes for any member")
    func anyCertificate() throws {
        let common = [
            "--listen-peer-urls=https://127.0.0.1:1", Self.tls[0], Self.tls[1],
            "--peer-trusted-ca-file=/ca",
        ]
        func warnings(_ words: String...) throws -> [String] {
            let outcome = try Configuration.load(arguments: common + words, environment: [:])
            guard case .run(_, let warnings) = outcome else { return ["\(outcome)"] }
            return warnings
        }
        let skip = "--peer-skip-client-san-verification"
        let second = ["--peer-client-cert-file=/o.crt", "--peer-client-key-file=/o.key"]
        let text =
            ": any certificate from --peer-trusted-ca-file can impersonate any member: use a dedicated "
            + "peer CA, --peer-cert-allowed-cn or --peer-cert-allowed-hostname"
        #expect(try warnings() == [])
        #expect(try warnings(skip) == [skip + text])
        #expect(try warnings(second[0], second[1]) == ["--peer-client-cert-file" + text])
        #expect(try warnings(skip, "--peer-cert-allowed-cn=m") == [])
        #expect(try warnings(second[0], second[1], "--peer-cert-allowed-hostname=m") == [])
        // The same certificate by another flag still has to be for its member's host.
        #expect(
            try warnings("--peer-client-cert-file=/p.crt", "--peer-client-key-file=/p.key") == [])
    }

    @Test("peers: plaintext causes a warning only if there are peers on other machines")
    func plainText() throws {
        let three = "--initial-cluster=default=http://10.0.0.1:1,b=http://10.0.0.2:1"
        let own = "--initial-advertise-peer-urls=http://10.0.0.1:1"
        let everywhere = "--listen-peer-urls=http://0.0.0.0:1"
        #expect(
            try loadConfiguration(three, own, everywhere).warnings == [
                "http://0.0.0.0:1 is not TLS: anyone who can reach it can impersonate a member, without a "
                    + "certificate or password"
            ])
        #expect(try loadConfiguration(own, everywhere).warnings == [])
        for host in ["127.0.0.2", "localhost", "[::1]"] {
            let local = "--listen-peer-urls=http://\(host):1"
            #expect(try loadConfiguration(three, own, local).warnings == [], "\(host)")
        }
    }

    @Test("peers: a revocation list needs a CA, and a self-signed certificate needs no file")
    func revocationAndOwnCertificates() throws {
        let listen = "--listen-peer-urls=https://127.0.0.1:1"
        #expect(configurationError(listen) != nil)
        let loaded = try loadConfiguration(listen, "--peer-auto-tls")
        #expect(loaded.configuration.peerTLS.autoTLS)
        #expect(loaded.warnings.isEmpty)
        let both = try loadConfiguration(listen, "--peer-auto-tls", Self.tls[0], Self.tls[1])
        #expect(both.warnings == ["--peer-auto-tls has no effect: --peer-cert-file is set"])
        // Self-signed certificates have no CA.
        let authority = "--peer-trusted-ca-file=ca"
        #expect(configurationError(listen, "--peer-auto-tls", authority) == nil)
        let others = "--initial-cluster=default=https://a:1,b=https://b:1"
        #expect(configurationError(listen, "--peer-auto-tls", authority, others) != nil)
    }

    @Test("timeouts: both error messages match etcd's")
    func times() {
        #expect(
            configurationError("--election-timeout=499")
                == .conflict(
                    text: "--election-timeout[499ms] should be at least as 5 times as "
                        + "--heartbeat-interval[100ms]"))
        #expect(
            configurationError("--election-timeout=50001")
                == .conflict(
                    text: "--election-timeout[50001ms] is too long, and should be set less than "
                        + "50000ms"))
    }

    @Test("sizes: values too large for a member list are refused before they are stored")
    func sizes() {
        func cluster(_ count: Int) -> String {
            (1...count).map { "m\($0)=http://h:\($0)" }.joined(separator: ",")
        }
        #expect(configurationError("--initial-cluster=\(cluster(32))") == nil)
        #expect(configurationError("--initial-cluster=\(cluster(33))") != nil)
        let name = String(repeating: "n", count: 257)
        #expect(configurationError("--name=\(name)") != nil)
        #expect(configurationError("--name=\(name.dropLast())") == nil)
        let urls = (1...17).map { "http://h:\($0)" }.joined(separator: ",")
        #expect(configurationError("--advertise-client-urls=\(urls)") != nil)
        #expect(configurationError("--initial-advertise-peer-urls=\(urls)") != nil)
        let long = "http://\(String(repeating: "h", count: 510)):1"
        #expect(configurationError("--advertise-client-urls=\(long)") != nil)
    }

    @Test("own flags: values, bounds and variables")
    func ownFlags() throws {
        let configuration = try loadConfiguration(
            "--martlet-auto-promote", "--martlet-snapshot-bytes-per-second=1000",
            environment: ["ETCD_MARTLET_LOG_RETENTION_BYTES": "0"]
        ).configuration
        #expect(configuration.autoPromote)
        #expect(configuration.snapshotBytesPerSecond == 1000)
        #expect(configuration.logRetentionBytes == 0)
        #expect(configurationError("--martlet-log-retention-bytes=-1") != nil)
        #expect(configurationError("--martlet-snapshot-bytes-per-second=fast") != nil)
        #expect(try loadConfiguration("--max-learners=1001").configuration.maxLearners == 1000)
    }

    @Test("files: the audit log and the rotation of logs")
    func files() throws {
        let plain = try loadConfiguration().configuration
        #expect(plain.auditLogOutput == nil && !plain.writesFiles && !plain.enableLogRotation)
        let configuration = try loadConfiguration(
            "--martlet-audit-log=/a", "--martlet-audit-log-max-bytes=0",
            "--martlet-audit-log-backups=2", "--enable-log-rotation",
            #"--log-rotation-config-json={"maxsize": 3, "maxbackups": 7, "maxage": 0}"#
        ).configuration
        #expect(configuration.auditLogOutput == .file(path: "/a") && configuration.writesFiles)
        #expect(configuration.auditRotation == Rotation(bytesMax: nil, backups: 2))
        #expect(configuration.logRotation == Rotation(bytesMax: 3 << 20, backups: 7))
    }

    @Test("rotation: its JSON options are applied or cause a warning, and are parsed only if used")
    func rotation() throws {
        func loaded(_ json: String) throws -> LoadedConfiguration {
            try loadConfiguration(
                "--enable-log-rotation", "--log-rotation-config-json=\(json)")
        }
        let usual = try loaded(#"{"maxsize":100,"maxage":7,"maxbackups":7,"compress":true}"#)
        #expect(
            usual.configuration.logRotation
                == Rotation(bytesMax: 100 << 20, backups: 7, daysMax: 7))
        #expect(
            usual.warnings == [
                "--log-rotation-config-json: compress has no effect: rotated files are not compressed"
            ])
        let other = try loaded(#"{"MaxSize": 5, "LocalTime": true, "filename": "x"}"#)
        #expect(other.configuration.logRotation == Rotation(bytesMax: 5 << 20, backups: 100))
        #expect(other.warnings.count == 1)
        let cut = [#"{"maxsize": 1}}"#, #"{"maxsize": 1}, "maxage": 3}"#, "{}\n---\n{}"]
        for value in ["3", "{maxsize: -1}", "{maxage: x}", "{compress: 2}", "{"] + cut {
            #expect(throws: ConfigurationError.self, "\(value)") { try loaded(value) }
            #expect(configurationError("--log-rotation-config-json=\(value)") == nil, "\(value)")
        }
    }
}
