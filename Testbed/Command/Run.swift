// Run.swift: one run, from starting the cluster to removing its last file.
// Belongs here: the order of the steps, and running the program under test. Never here: faults (Injector.swift).

import CTestbed
import Formatting
import Glibc
import Lab
import Machine
import SimulationShared
import Synchronization

/// The signal that asked the testbed to stop; 0 if none did.
private nonisolated let receivedSignal = Atomic<Int32>(0)

private nonisolated func noteSignal(_ number: Int32) {
    receivedSignal.store(number, ordering: .relaxed)
}

final class Run {
    /// How long the program has to exit after SIGTERM.
    private static let exitTime = UInt64.seconds(5)
    /// The minimum wait for a trigger, if the run fails without its fault; a loaded host can delay a correct program.
    private static let requiredTriggerTime = UInt64.seconds(60)
    /// The time that a run gets without `--timeout`, in addition to its warmup and its faults.
    private static let spareTime = UInt64.seconds(3600)
    private static let proxyExceptions = ["no_proxy", "NO_PROXY", "no_grpc_proxy"]
    private static let logNames = ["n1.log", "n2.log", "n3.log"]

    private let options: Options
    private let scenario: Scenario
    private let journal: Journal
    private let proxy: Proxy
    private var isInputClosed = false

    init(_ options: Options) throws {
        try Self.prepareOutput(options)
        self.options = options
        scenario = try options.loadScenario()
        journal = Journal(
            grace: scenario.grace, ignoring: options.ignoredRules, isService: options.stopsProgram)
        proxy = Proxy(journal)
    }

    /// Returns the exit status.
    func execute() async throws -> Int32 {
        _ = Moment.now
        signal(SIGPIPE, SIG_IGN)
        for number in [SIGINT, SIGTERM, SIGHUP] { signal(number, noteSignal) }
        testbed_adopt_orphans()
        let workspace = try await Workspace()
        let result = await Task { try await test(in: workspace) }.result
        try await killDescendants(except: [workspace.cleaner.pid], with: SIGKILL)
        let logs = Self.logNames.map { System.contents("\(workspace.path)/\($0)") ?? "" }
        try await workspace.remove()
        if case .success(let report) = result { System.printError(report.summary) }
        if let directory = options.outputDirectory {
            if case .success(let report) = result { try report.write(to: directory) }
            for (name, log) in zip(Self.logNames, logs) {
                try System.write(log, toFile: "\(directory)/\(name)")
            }
        }
        let verdict = try result.get().verdict
        let signal = receivedSignal.load(ordering: .relaxed)
        return signal == 0 ? verdict.exitStatus : 128 + signal
    }

    /// Overwrites the output of an earlier run, which could be mistaken for this run's result if this run aborts.
    private static func prepareOutput(_ options: Options) throws {
        guard let directory = options.outputDirectory else { return }
        for end in directory.indices where directory[end] == "/" {
            mkdir(String(directory[..<end]), 0o777)
        }
        guard mkdir(directory, 0o777) == 0 || errno == EEXIST, access("\(directory)/.", W_OK) == 0
        else { throw TestbedError("cannot write to \(directory)", code: errno) }
        var report = Report(options: options, journal: Journal(grace: 0), tests: [])
        report.interruption = "the testbed did not finish"
        try report.write(to: directory)
        for name in logNames { try System.write("", toFile: "\(directory)/\(name)") }
    }

    private func test(in workspace: Workspace) async throws -> Report {
        guard mkdir("\(workspace.path)/data", 0o700) == 0 else {
            throw TestbedError("cannot write to \(workspace.path)", code: errno)
        }
        let cluster = try Cluster(
            server: options.server, firstPort: options.firstPort, in: workspace)
        let certificates = options.usesTLS ? try Certificates(in: workspace) : nil
        proxy.tls = try certificates?.terminator(reportingTo: journal)
        for member in cluster.members where options.usesTLS { member.clientPort.scheme = "https" }
        try await cluster.bootstrap()
        if scenario.hasAuthentication { try await cluster.admin.enableAuthentication() }
        let injector = Injector(scenario, seed: options.seed, cluster, proxy, journal)
        for member in cluster.members { try await proxy.listen(for: member) }
        let api = try await ControlAPI(injector, hasAuthentication: scenario.hasAuthentication) {
            self.report
        }
        let variables = environment(cluster, api).merging(certificates?.variables ?? [:]) { $1 }
        injector.isWarmingUp = options.warmup > 0
        let began = Moment.now
        let timeout = timeLimit(for: injector)
        var hasTimedOut = false
        let program = try await startProgram(with: variables, in: workspace)
        journal.note("the program starts")
        try await wait {
            try cluster.check()
            if let failure = injector.failure { throw failure }
            if injector.isWarmingUp, began.age > options.warmup { injector.isWarmingUp = false }
            injector.evaluate()
            // Each test of a suite gets the whole time.
            let start = options.stopsProgram ? began : max(began, journal.test.began)
            hasTimedOut = start.age > timeout && program?.status == nil
            return program?.status != nil || isInputClosed || hasTimedOut
                || receivedSignal.load(ordering: .relaxed) != 0
                || options.stopsProgram && injector.isDone(requiredWait: Self.requiredTriggerTime)
        }
        await injector.stop()
        proxy.program.abandonChecks()
        journal.close()
        let signal = receivedSignal.load(ordering: .relaxed)
        var report = report
        report.programStatus = program?.status
        report.expiredTimeout = hasTimedOut ? timeout : nil
        report.interruption = signal == 0 ? nil : "interrupted by signal \(signal)"
        // What the program does while it shuts down is no part of the report.
        journal.beginTest()
        // The program may need a healthy cluster in order to shut down.
        try await cluster.heal()
        let spared = cluster.members.compactMap { $0.process?.pid } + [workspace.cleaner.pid]
        try await killDescendants(except: spared, with: SIGTERM)
        return report
    }

    private func timeLimit(for injector: Injector) -> UInt64 {
        if let timeout = options.timeout { return timeout }
        return options.program.isEmpty
            ? .max : Self.spareTime + options.warmup + injector.timeNeeded
    }

    private var report: Report {
        Report(
            options: options, journal: journal, tests: journal.tests,
            needsCoverage: scenario.needsCoverage)
    }

    /// Starts the program; for `serve`, prints its variables instead.
    private func startProgram(with variables: [String: String], in workspace: Workspace)
        async throws -> ChildProcess?
    {
        guard !options.program.isEmpty else {
            System.printLine(JSON(variables.sorted(by: <).map { ($0, JSON($1)) }).text)
            Task {
                await onThread {
                    var byte: UInt8 = 0
                    while read(STDIN_FILENO, &byte, 1) > 0 {}
                }
                isInputClosed = true
            }
            return nil
        }
        // Endpoints and credentials of another cluster must not reach the program.
        var inherited = ProcessArguments.environment.filter {
            !$0.key.hasPrefix("ETCDCTL_") && !["ETCD_USERNAME", "ETCD_PASSWORD"].contains($0.key)
        }
        inherited[Workspace.marker] = workspace.path
        return try await ChildProcess(
            options.program, environment: inherited.merging(variables) { $1 })
    }

    private func environment(_ cluster: Cluster, _ api: ControlAPI) -> [String: String] {
        var variables = ProcessArguments.environment.filter {
            Self.proxyExceptions.contains($0.key)
        }
        let endpoints = cluster.members.map { $0.clientPort.url }.joined(separator: ",")
        variables["ETCD_ENDPOINTS"] = endpoints
        variables["ETCD_HOST"] = "127.0.0.1"
        variables["ETCD_PORT"] = "\(cluster.members[0].clientPort.number)"
        variables["ETCDCTL_ENDPOINTS"] = endpoints
        variables["ETCDCTL_API"] = "3"
        variables["MARTLET_TESTBED_URL"] = api.url
        variables["MARTLET_TESTBED_DIRECT"] = cluster.members.map { $0.innerClientPort.url }.joined(
            separator: ",")
        // Many clients send even loopback requests to a configured proxy.
        let direct = variables["no_proxy"] ?? variables["NO_PROXY"] ?? ""
        for name in Self.proxyExceptions {
            let hosts = variables[name] ?? direct
            variables[name] =
                hosts == "*" ? hosts : hosts.isEmpty ? "127.0.0.1" : hosts + ",127.0.0.1"
        }
        if scenario.hasAuthentication {
            variables["ETCD_USERNAME"] = Administrator.user
            variables["ETCD_PASSWORD"] = Administrator.password
            variables["ETCDCTL_USER"] = "\(Administrator.user):\(Administrator.password)"
        }
        return variables
    }

    /// Signals all descendant processes, including daemons, and waits up to `exitTime` for them to exit.
    private func killDescendants(except spared: [pid_t], with signal: Int32) async throws {
        var signaled = Set(spared)
        try await wait(atMost: Self.exitTime) {
            let running = ProcessTable.descendants.filter { !spared.contains($0) }
            for pid in running where signaled.insert(pid).inserted { kill(pid, signal) }
            return running.isEmpty
        }
    }
}
