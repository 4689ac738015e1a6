// swift-tools-version: 6.2
import PackageDescription

// Settings for every Swift target: warnings are errors, and each file must import the modules that it uses.
let strict: [SwiftSetting] = [
    .treatAllWarnings(as: .error),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
]

// The modules that the simulator runs. They exclude networking and logging, so a harness does not build those.
let simulated: [Target.Dependency] = [
    "Raft", "Storage", "Calls", "Bolt", "Etcd", "Member", "Query", "Services", "Settings",
    "Offline", "Formatting", "V2Store", "Backup", "BinarySearch",
]

let fuzzed: [Target.Dependency] = [
    "Backup", "Transport", "MemberTestSupport",
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOEmbedded", package: "swift-nio"),
]

let package = Package(
    name: "martlet",
    products: [
        .executable(name: "martlet", targets: ["martlet"]),
        // A cluster that injects faults into the connections of etcd clients: Documentation/clients/Testbed.md.
        .executable(name: "martlet-testbed", targets: ["martlet-testbed"]),
        .library(name: "Raft", targets: ["Raft"]),
        // For experiments with a failure detector of another package: Documentation/internals/Lab.md.
        .library(name: "Lab", targets: ["Lab"]),
        // For tests of other packages, with clients and checks of their own: Documentation/internals/Simulation.md.
        .library(name: "Simulation", targets: ["Simulation", "SimulationCommand"]),
    ],
    dependencies: [
        // Event loops and TCP channels under HTTP/2, TLS and the peer connections; HTTP/1.1 parsing and
        // WebSocket framing.
        .package(url: "https://github.com/apple/swift-nio.git", from: "2.101.2"),
        // Structured logging with the usual levels.
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.2"),
        // Deque, for FIFO queues. NIO depends on this package too.
        .package(url: "https://github.com/apple/swift-collections.git", from: "1.6.0"),
    ],
    targets: [
        .systemLibrary(
            name: "CSQLite", path: "Sources/CSQLite", pkgConfig: "sqlite3",
            providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(
            name: "COpenSSL", path: "Sources/COpenSSL", pkgConfig: "openssl",
            providers: [.apt(["libssl-dev"])]),
        .systemLibrary(
            name: "CLZ4", path: "Sources/CLZ4", pkgConfig: "liblz4",
            providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(
            name: "CNGHTTP2", path: "Sources/CNGHTTP2", pkgConfig: "libnghttp2",
            providers: [.apt(["libnghttp2-dev"])]),
        // --config-file is YAML, as etcd's is. A Swift wrapper of libyaml would link Foundation, whose locale data is
        // as large as the rest of the program.
        .systemLibrary(
            name: "CYAML", path: "Sources/CYAML", providers: [.apt(["libyaml-dev"])]),
        // gzip-compressed gRPC messages and snapshot files.
        .systemLibrary(
            name: "CZlib", path: "Sources/CZlib", pkgConfig: "zlib",
            providers: [.apt(["zlib1g-dev"])]),
        // bcrypt, so that an etcd database keeps its passwords. libxcrypt's header comes with every compiler: libc6-dev
        // depends on libcrypt-dev.
        .systemLibrary(
            name: "CCrypt", path: "Sources/CCrypt", pkgConfig: "libcrypt",
            providers: [.apt(["libcrypt-dev"])]),
        .systemLibrary(name: "CChecksum", path: "Sources/CChecksum"),
        .systemLibrary(name: "CMalloc", path: "Sources/CMalloc"),
        // The next four wrap the C library. They are compiled, and their headers include no system header: Swift
        // would otherwise attribute types such as `timespec` to whichever module it happened to load first.
        // fallocate, sync_file_range and other calls that Glibc hides from Swift.
        .target(name: "CFileSystem", path: "Sources/CFileSystem"),
        // SRV records for --discovery-srv: getaddrinfo has addresses only.
        .target(
            name: "CResolver", path: "Sources/CResolver", linkerSettings: [.linkedLibrary("resolv")]
        ),
        // The command line, without /proc.
        .target(name: "CArguments", path: "Sources/CArguments"),
        // Timers that can be postponed without a wake-up.
        .target(name: "CTimer", path: "Sources/CTimer"),
        // Starting and confining the worker processes of SQL, and naming threads.
        .target(name: "CProcess", path: "Sources/CProcess"),
        // JSON, times and quantities as text. It imports nothing.
        .target(name: "Formatting", path: "Sources/Formatting", swiftSettings: strict),
        // The one binary search. It imports nothing.
        .target(name: "BinarySearch", path: "Sources/BinarySearch", swiftSettings: strict),
        .target(name: "Raft", path: "Sources/Raft", swiftSettings: strict),
        .target(
            name: "Storage",
            dependencies: [
                "CSQLite", "CLZ4", "CChecksum", "CFileSystem", "BinarySearch",
                .product(name: "DequeModule", package: "swift-collections"),
            ],
            path: "Sources/Storage", swiftSettings: strict),
        // Clocks and threads, kept apart so that deterministic modules cannot use them.
        .target(
            name: "Machine", dependencies: ["Storage", "Formatting", "CArguments", "CProcess"],
            path: "Sources/Machine",
            swiftSettings: strict),
        // The types of client calls and peer handshakes, shared by Transport and the request handlers.
        .target(name: "Calls", path: "Sources/Calls", swiftSettings: strict),
        .target(
            name: "Transport",
            dependencies: [
                "Calls", "Formatting", "COpenSSL", "CNGHTTP2", "CChecksum", "CProcess", "CZlib",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOWebSocket", package: "swift-nio"),
            ],
            path: "Sources/Transport", swiftSettings: strict),
        .target(name: "Bolt", path: "Sources/Bolt", swiftSettings: strict),
        .target(
            name: "Etcd", dependencies: ["Calls", "Formatting", "COpenSSL", "BinarySearch"],
            path: "Sources/Etcd",
            swiftSettings: strict),
        // The tree, users and expiry of etcd's API v2.
        .target(
            name: "V2Store", dependencies: ["Storage", "Etcd", "Formatting"],
            path: "Sources/V2Store", swiftSettings: strict),
        .target(
            name: "Member",
            dependencies: [
                "Raft", "Storage", "Calls", "Etcd", "Bolt", "Formatting", "V2Store", "COpenSSL",
                "CCrypt", "BinarySearch",
                .product(name: "DequeModule", package: "swift-collections"),
            ],
            path: "Sources/Member", swiftSettings: strict),
        // SQL over the committed state.
        .target(
            name: "Query", dependencies: ["Storage", "Etcd", "CSQLite"], path: "Sources/Query",
            swiftSettings: strict),
        .target(
            name: "Services",
            dependencies: [
                "Member", "Raft", "Storage", "Calls", "Etcd", "Query", "V2Store", "BinarySearch",
            ],
            path: "Sources/Services", swiftSettings: strict),
        .target(
            name: "Settings",
            dependencies: [
                "Member", "Raft", "Storage", "Etcd", "Calls", "CResolver", "CYAML",
            ],
            path: "Sources/Settings", swiftSettings: strict),
        .target(
            name: "Offline",
            dependencies: [
                "Settings", "Member", "Machine", "Raft", "Storage", "Etcd", "Bolt", "CChecksum",
                "CZlib", "CLZ4", "CSQLite", "Formatting", "V2Store", "BinarySearch",
            ],
            path: "Sources/Offline", swiftSettings: strict),
        // Writes scheduled snapshots and the archive, and rebuilds past states from them.
        .target(
            name: "Backup",
            dependencies: [
                "Offline", "Settings", "Member", "Machine", "Raft", "Storage", "Etcd", "Bolt",
                "Formatting", "BinarySearch", "COpenSSL",
            ],
            path: "Sources/Backup", swiftSettings: strict),
        // Follows a source cluster. It is deterministic: the server and the tests supply time and connections.
        .target(
            name: "Standby",
            dependencies: [
                "Services", "Offline", "Settings", "Member", "Raft", "Storage", "Etcd", "Calls",
                "Formatting", "Query", "Diagnostics",
            ],
            path: "Sources/Standby", swiftSettings: strict),
        // The members' health reports, and the findings that `martlet status` and the status page derive from them.
        .target(
            name: "Diagnostics", dependencies: ["Member", "Etcd", "Calls", "Formatting"],
            path: "Sources/Diagnostics", swiftSettings: strict),
        // What both the server and the commands use to reach the host, its files and other programs.
        .target(
            name: "Host",
            dependencies: [
                "Backup", "Diagnostics", "Query", "Transport",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            path: "Sources/Host", swiftSettings: strict),
        .target(
            name: "Server",
            dependencies: [
                "Host", "Services", "Offline", "Settings", "Member", "Machine", "Raft", "Storage",
                "Transport",
                "Calls", "Query", "Formatting", "Diagnostics", "Standby", "Backup", "V2Store",
                "Etcd", "CMalloc", "CProcess", "CResolver", "CTimer",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            path: "Sources/Server", exclude: ["Main"], swiftSettings: strict),
        // The command line: it runs a command, or starts the server.
        .target(
            name: "Commands",
            dependencies: [
                "Host", "Offline", "Settings", "Member", "Machine", "Storage", "Transport",
                "Calls", "Query", "Etcd", "Formatting", "Diagnostics", "Backup",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            path: "Sources/Commands", swiftSettings: strict),
        .executableTarget(
            name: "martlet", dependencies: ["Commands", "Server"], path: "Sources/Server/Main",
            swiftSettings: strict,
            // Bind symbols at load time, so that an outdated library fails at startup, not at a later call.
            linkerSettings: [.unsafeFlags(["-Xlinker", "-z", "-Xlinker", "now"])]),
        // The timeline and the syntax of scenarios, for the simulator and the testbed.
        .target(name: "SimulationShared", path: "Simulation/Shared", swiftSettings: strict),
        // A file system in memory that fails and loses power, for the simulator and tests.
        .target(
            name: "SimulationDisk", dependencies: ["Storage"], path: "Simulation/Disk",
            swiftSettings: strict),
        // The simulator is built with testing enabled, because it uses the server's internals: see the Makefile.
        .target(
            name: "Simulation",
            dependencies: simulated + [
                "SimulationDisk", "SimulationShared", "Lab",
            ],
            path: "Simulation",
            exclude: [
                "Disk", "Shared", "Run", "Main", "Example", "Scenarios", "Ledger.md",
            ],
            swiftSettings: strict),
        // Experiments on failover. It needs only the core and Formatting, so that a researcher builds it in seconds.
        .target(
            name: "Lab", dependencies: ["Raft", "Formatting", "BinarySearch"], path: "Lab",
            exclude: ["Example", "Experiments", "Processes", "Run"], swiftSettings: strict),
        .executableTarget(
            name: "martlet-lab", dependencies: ["Lab"], path: "Lab/Run", swiftSettings: strict),
        .target(
            name: "SimulationCommand", dependencies: ["Simulation", "Lab"], path: "Simulation/Run",
            swiftSettings: strict),
        .executableTarget(
            name: "martlet-sim", dependencies: ["SimulationCommand", "Simulation", "Lab"],
            path: "Simulation/Main", swiftSettings: strict),
        // The first example in Documentation/internals/Simulation.md; `make harness` runs it.
        .executableTarget(
            name: "lock-example", dependencies: ["Simulation", "SimulationCommand"],
            path: "Simulation/Example", exclude: ["lock.txt"], swiftSettings: strict),
        // Child processes that cannot outlive the testbed, and the owners of sockets.
        .target(name: "CTestbed", path: "Testbed/C"),
        // All of its state belongs to the main actor.
        .executableTarget(
            name: "martlet-testbed",
            dependencies: [
                "Calls", "Etcd", "Lab", "Machine", "Raft", "SimulationShared",
                "Transport", "Formatting", "CNGHTTP2", "CTestbed",
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            path: "Testbed", exclude: ["C", "Examples", "pytest"],
            swiftSettings: strict + [.defaultIsolation(MainActor.self)]),
    ],
    swiftLanguageModes: [.v6]
)

/// The unit tests of a module, in Tests/MODULETests; they may import whatever their dependencies import.
func tests(of module: String, using others: [Target.Dependency] = []) -> Target {
    .testTarget(
        name: module + "Tests", dependencies: [.byName(name: module)] + others,
        swiftSettings: strict)
}

package.targets += [
    // Fakes and rigs that several test targets share.
    .target(
        name: "EtcdTestSupport", dependencies: ["Bolt", "Etcd"],
        path: "Tests/Support/Etcd", swiftSettings: strict),
    .target(
        name: "MemberTestSupport", dependencies: ["Services", "EtcdTestSupport", "SimulationDisk"],
        path: "Tests/Support/Member", swiftSettings: strict),
    .target(
        name: "RaftTestSupport", dependencies: ["Raft"], path: "Tests/Support/Raft",
        swiftSettings: strict),
    .target(
        name: "SettingsTestSupport", dependencies: ["Settings"], path: "Tests/Support/Settings",
        swiftSettings: strict),

    tests(of: "Backup", using: ["MemberTestSupport"]),
    tests(of: "BinarySearch"),
    tests(of: "Bolt", using: ["MemberTestSupport"]),
    tests(of: "Calls"),
    tests(of: "Commands"),
    tests(of: "Diagnostics"),
    tests(of: "Etcd", using: ["EtcdTestSupport"]),
    tests(of: "Formatting"),
    tests(of: "Lab"),
    tests(of: "Machine"),
    tests(of: "Member", using: ["MemberTestSupport", "Settings", "Transport"]),
    tests(of: "Offline", using: ["MemberTestSupport"]),
    tests(of: "Query", using: ["MemberTestSupport"]),
    tests(of: "Server", using: ["MemberTestSupport", "SettingsTestSupport"]),
    tests(of: "Services", using: ["MemberTestSupport", "Offline"]),
    tests(
        of: "Settings", using: ["Commands", "Server", "MemberTestSupport", "SettingsTestSupport"]),
    tests(of: "Simulation", using: ["martlet-sim"]),
    tests(of: "Standby", using: ["MemberTestSupport"]),
    tests(of: "Storage", using: ["Machine", "SimulationDisk"]),
    tests(of: "Transport"),
    tests(of: "V2Store", using: ["MemberTestSupport"]),
    .testTarget(
        name: "RaftTests", dependencies: ["RaftTestSupport"], exclude: ["Golden"],
        swiftSettings: strict),
    // Runs the fuzz targets without libFuzzer.
    .testTarget(
        name: "FuzzTests", dependencies: fuzzed, path: "Fuzz",
        exclude: ["Corpus", "run.sh", "Driver.swift", "main.swift"], swiftSettings: strict),
    // The conventions of the repository.
    .testTarget(name: "TidyTests", swiftSettings: strict),
]

func dependencies(of name: String, among targets: [Target]) -> [String] {
    (targets.first { $0.name == name }?.dependencies ?? []).compactMap {
        if case .byNameItem(let name, _) = $0 { name } else { nil }
    }
}

// SwiftPM recompiles a module only when a direct dependency has changed, although its code also contains the sizes and
// offsets of indirect dependencies' types. Every indirect dependency is therefore made a direct one.
for target in package.targets {
    var pending = dependencies(of: target.name, among: package.targets)
    while let name = pending.popLast() {
        let known = dependencies(of: target.name, among: package.targets)
        let missing = dependencies(of: name, among: package.targets).filter { !known.contains($0) }
        target.dependencies += missing.map { .byName(name: $0) }
        pending += missing
    }
}

/// Removes everything that these targets do not need.
func keepOnly(_ names: [String], in package: Package) {
    let kept = names + names.flatMap { dependencies(of: $0, among: package.targets) }
    package.products = []
    package.targets.removeAll { !kept.contains($0.name) }
}

// `make fuzz` builds the fuzzers and nothing else: the same modules, but with coverage for libFuzzer.
if Context.environment["MARTLET_FUZZ"] != nil {
    let coverage = "-sanitize=fuzzer"
    keepOnly(dependencies(of: "FuzzTests", among: package.targets), in: package)
    package.targets.append(
        .executableTarget(
            name: "fuzz", dependencies: fuzzed, path: "Fuzz",
            exclude: ["Corpus", "run.sh", "FuzzTests.swift"], swiftSettings: strict,
            linkerSettings: [.unsafeFlags([coverage, "-use-ld=lld"])]))
    for target in package.targets where target.type != .system {
        target.swiftSettings?.append(.unsafeFlags([coverage, "-enable-testing"]))
    }
}

// `make unit` optimises what its tests spend their time in, above all the simulated members and the disk that fails.
// The other modules would take longer to build than they save. A package with such flags can't be a dependency, so they
// are not above.
if let selection = Context.environment["MARTLET_UNIT"], selection != "races" {
    let busy = [
        "Raft", "Storage", "Calls", "Etcd", "Bolt", "Member", "Services", "RaftTestSupport",
        "Simulation", "SimulationDisk", "Formatting", "V2Store", "Backup",
    ]
    for target in package.targets where busy.contains(target.name) {
        target.swiftSettings?.append(.unsafeFlags(["-O", "-assert-config", "Debug"]))
    }
}

// `make test` leaves the simulator to `make test-slow`, which adds it to the same build.
if Context.environment["MARTLET_UNIT"] == "quick" {
    let simulator = [
        "Simulation", "SimulationCommand", "martlet-sim", "lock-example", "SimulationTests",
    ]
    package.targets.removeAll { simulator.contains($0.name) }
    package.products.removeAll { $0.name == "Simulation" }
}

// `make test-module` does not index the product, but SwiftPM's test discovery fails without an index of the tests.
if let index = Context.environment["MARTLET_TEST_INDEX"] {
    for target in package.targets where target.type == .test {
        target.swiftSettings?.append(
            .unsafeFlags(["-index-store-path", index, "-index-ignore-system-modules"]))
    }
}

// SwiftPM builds all test targets, whatever the filter. MARTLET_MODULES=Raft,Storage keeps only the tests of these
// modules, and the targets that they need.
if let modules = Context.environment["MARTLET_MODULES"] {
    keepOnly(modules.split(separator: ",").map { "\($0)Tests" }, in: package)

    // These rarely change. Unoptimized, the disk copies log segments byte by byte, and Raft's search takes minutes.
    for target in package.targets where ["SimulationDisk", "RaftTestSupport"].contains(target.name)
    {
        target.swiftSettings?.append(.unsafeFlags(["-O", "-assert-config", "Debug"]))
    }
}

// `make races` leaves out the programs and tests that have only one thread.
if Context.environment["MARTLET_UNIT"] == "races" {
    keepOnly(["martlet", "ServerTests", "StorageTests", "TransportTests"], in: package)
}
