// OwnFlagsTests.swift: the values of Martlet's own flags.
// Belongs here: units, ranges and defaults. Never here: etcd's notations (ConfigurationValueTests.swift).

import Testing

@testable import Settings
@testable import SettingsTestSupport

@Suite struct OwnFlagsTests {
    @Test(
        "sizes: units are read, and plain numbers are bytes",
        arguments: [
            ("512Mi", 512 << 20), ("1.5GiB", 3 << 29), ("500MB", 500_000_000), ("2k", 2000),
            ("0x1b", 27), ("1_000", 1000), ("9223372036854775807", .max), ("0", 0),
        ] as [(String, Int64)])
    func sizes(text: String, bytes: Int64) throws {
        let loaded = try loadConfiguration("--martlet-log-retention-bytes=\(text)")
        #expect(loaded.configuration.logRetentionBytes == bytes)
    }

    @Test("units: every size and duration takes them")
    func units() throws {
        let settings = try loadConfiguration(
            "--martlet-memory-limit=512Mi", "--martlet-snapshot-bytes-per-second=1M",
            "--martlet-audit-log-max-bytes=1Ki", "--martlet-backup-dir=/b",
            "--martlet-backup-continuous",
            "--martlet-backup-bytes-per-second=2Mi", "--martlet-backup-retention=7d",
            "--martlet-backup-interval=1d12h",
            "--martlet-failover-timeout=500ms", "--martlet-voter-replacement-timeout=1d"
        ).configuration
        #expect(settings.memoryLimitBytes == 512 << 20)
        #expect(settings.snapshotBytesPerSecond == 1_000_000)
        #expect(settings.auditRotation.bytesMax == 1024)
        #expect(settings.backup.bytesPerSecond == 2 << 20)
        #expect(settings.backup.retention == .seconds(604_800))
        #expect(settings.backup.interval == .seconds(129_600))
        #expect(settings.failoverTimeoutMilliseconds == 500)
        #expect(settings.voterReplacementMilliseconds == 86_400_000)
    }

    @Test("units: plain numbers in a configuration file keep their meaning")
    func file() throws {
        let settings = try loadConfiguration(
            "--config-file=c",
            files: ["c": "martlet-failover-timeout: 500\nmartlet-memory-limit: 5e9"]
        ).configuration
        #expect(settings.failoverTimeoutMilliseconds == 500)
        #expect(settings.memoryLimitBytes == 5_000_000_000)
    }

    @Test(
        "invalid values are refused, and etcd's flags take no new units",
        arguments: [
            "--martlet-memory-limit=-1", "--martlet-memory-limit=Mi", "--martlet-memory-limit=0.1b",
            "--martlet-memory-limit=99999999Ti", "--martlet-memory-limit=512Mx",
            "--martlet-failover-timeout=500us",
            "--martlet-failover-timeout=-1", "--martlet-voter-replacement-timeout=60ns",
            "--martlet-failure-domain=a/b", "--martlet-failure-domain=é",
            "--martlet-failure-domain=" + String(repeating: "a", count: 64),
            "--quota-backend-bytes=2Gi", "--grpc-keepalive-interval=1d", "--election-timeout=1s",
        ])
    func refused(argument: String) {
        #expect(configurationError(argument)?.description.contains("is not valid") == true)
    }

    @Test("k8s-dqlite: the failure domain comes from its file, unless the flag is given")
    func failureDomain() throws {
        func load(_ text: String?, _ arguments: String...) throws -> LoadedConfiguration {
            var files = ["init.yaml": "Address: 10.0.0.1:19001"]
            files["failure-domain"] = text
            return try loadK8sDqlite(arguments, files: files)
        }
        for (text, domain, warnings) in [
            (nil, "", 0), ("\n", "", 0), ("42\n", "42", 0), ("rack", "", 1),
        ] {
            let loaded = try load(text)
            #expect(loaded.configuration.failureDomain == domain)
            #expect(loaded.warnings.count == warnings)
            #expect(loaded.configuration.voterReplacementMilliseconds == 60_000)
        }
        let given = try load(
            "42", "--martlet-failure-domain=eu-1.a_b", "--martlet-never-vote",
            "--martlet-close-when-isolated",
            "--martlet-voter-replacement-timeout=0"
        ).configuration
        #expect(given.failureDomain == "eu-1.a_b" && given.voterReplacementMilliseconds == 0)
        #expect(given.neverVotes && given.closesWhenIsolated)
    }
}
