// K8sDqliteFlagsTests.swift: k8s-dqlite's command line as the settings of a member.
// Belongs here: flags, variables, who is meant. Never here: the folder's files (StorageFolderTests.swift).

import Testing

@testable import Commands
@testable import Etcd
@testable import Member
@testable import Server
@testable import Settings
@testable import SettingsTestSupport

@Suite struct K8sDqliteFlagsTests {
    private static let node = ["info.yaml": "ID: 7\nAddress: 10.0.0.1:19001\nRole: 0\n"]

    private func load(_ arguments: String...) throws -> LoadedConfiguration {
        try loadK8sDqlite(arguments, files: Self.node)
    }

    @Test("flags: MicroK8s' two arguments fully configure a member")
    func microK8s() throws {
        let loaded = try load("--listen=unix:///s/kine.sock:12379")
        let settings = loaded.configuration
        #expect(loaded.warnings == [])
        #expect(settings.dataDirectory == "/s/martlet")
        #expect(settings.listenClientURLs.map(\.host) == ["/s/kine.sock:12379"])
        #expect(settings.advertiseClientURLs == settings.listenClientURLs)
        #expect(settings.listenPeerURLs.map(\.description) == ["https://10.0.0.1:19001"])
        #expect(settings.initialAdvertisePeerURLs == settings.listenPeerURLs)
        #expect(settings.initialCluster.map(\.name) == ["10.0.0.1:19001"])
        #expect(settings.peerTLS.certFile == "/s/cluster.crt")
        #expect(settings.peerTLS.trustedCAFile == "/s/cluster.crt")
        #expect(settings.peerTLS.requiresCertificate)
        #expect(settings.watchProgressNotifyInterval == .seconds(5))
        #expect(settings.listenMetricsURLs == [])
    }

    @Test("flags: addresses, TLS, metrics and the log are honoured")
    func honoured() throws {
        let plain = try load(
            "--listen", "tcp://:12379", "--enable-tls=false", "--metrics", "--log-level=trace")
        #expect(plain.configuration.listenClientURLs.map(\.description) == ["http://0.0.0.0:12379"])
        #expect(plain.configuration.listenPeerURLs.map(\.scheme) == [.http])
        #expect(!plain.configuration.peerTLS.isComplete)
        #expect(
            plain.configuration.listenMetricsURLs.map(\.description) == ["http://127.0.0.1:9042"])
        #expect(plain.configuration.logLevel == .debug)
        let other = try load("--log-level=warning", "--watch-progress-notify-interval=1s")
        #expect(other.configuration.logLevel == .warn)
        #expect(other.configuration.watchProgressNotifyInterval == .seconds(1))
        #expect(
            other.configuration.listenClientURLs.map(\.description) == ["http://127.0.0.1:12379"])
    }

    @Test("flags: all others are checked and give one warning for each reason")
    func ignored() throws {
        for flag in FlagTable.k8sDqlite {
            guard case .withoutEffect(let reason) = flag.support else { continue }
            let text = flag.value.isBoolean ? "true" : flag.value.placeholder == "text" ? "x" : nil
            let value = text ?? (flag.value.placeholder == "version" ? "tls13" : "7s")
            let number = flag.value.placeholder == "number" ? "7" : value
            let loaded = try load("--\(flag.name)=\(number)")
            #expect(loaded.warnings == ["no effect: --\(flag.name): \(reason)"])
            #expect(try load("--\(flag.name)=\(flag.defaultText)").warnings == [])
        }
        #expect(
            refusalOfK8sDqlite(["--min-tls-version=ssl3"], files: Self.node)
                == "--min-tls-version: \"ssl3\" is not valid: expected tls10, tls11, tls12 or tls13"
        )
    }

    @Test("flags: member flags apply too, unless --storage-dir determines the setting")
    func others() throws {
        let loaded = try load("--quota-backend-bytes=1000000000", "--auto-compaction-retention=1h")
        #expect(loaded.configuration.quotaBackendBytes == 1_000_000_000)
        #expect(loaded.configuration.autoCompaction == .periodic(.seconds(3600)))
        for flag in ["--data-dir=x", "--name=x", "--peer-cert-file=x", "--initial-cluster=a=b"] {
            let name = flag.prefix { $0 != "=" }
            #expect(
                refusalOfK8sDqlite([flag], files: Self.node)
                    == "\(name) cannot be used with --storage-dir, which determines this setting")
        }
        #expect(
            refusalOfK8sDqlite(["--listn=x"], files: Self.node).contains("unknown flag --listn"))
        #expect(
            refusalOfK8sDqlite(["--listen=http://127.0.0.1:1"], files: Self.node)
                .contains("expected tcp://ADDRESS:PORT or unix://PATH"))
    }

    @Test("variables: neither etcd's nor dqlite's do anything, and a warning says so")
    func variables() throws {
        let loaded = try loadK8sDqlite(
            files: Self.node, environment: ["ETCD_NAME": "x", "LIBRAFT_TRACE": "1", "HOME": "/"])
        #expect(loaded.configuration.name == "10.0.0.1:19001")
        #expect(loaded.warnings.count == 1)
        #expect(loaded.warnings[0].hasPrefix("no effect: ETCD_NAME, LIBRAFT_TRACE: "))
    }

    @Test("arguments: the binary's name or the flag selects k8s-dqlite mode")
    func meant() {
        #expect(K8sDqliteSettings.isRequested(by: "/snap/bin/k8s-dqlite", []))
        #expect(K8sDqliteSettings.isRequested(by: "martlet", ["--storage-dir=x"]))
        #expect(K8sDqliteSettings.isRequested(by: "martlet", ["--storage-dir", "x"]))
        #expect(!K8sDqliteSettings.isRequested(by: "martlet", ["import", "storage-dir"]))
        #expect(!K8sDqliteSettings.isRequested(by: "martlet", ["--data-dir=storage-dir"]))
        #expect(K8sDqliteCommand([]) == .serve(["--storage-dir=/var/tmp/k8s-dqlite"]))
        guard case .refuse = K8sDqliteCommand(["migrator", "--mode=backup"]) else {
            Issue.record("the migrator runs")
            return
        }
    }
}
