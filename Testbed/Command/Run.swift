// Run.swift: one run, from starting the cluster to removing its last file.
// Belongs here: the order of the steps. Never here: the program (Subject.swift), faults (Injector.swift).

import CTestbed
import Glibc
import Lab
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
        proxy.copies = try (0..<options.copyCount).map {
            let lane = journal.lane(named: "copy \($0 + 1)", except: [])
            return try Copy(number: $0 + 1, lane: lane, hasTLS: options.usesTLS, in: workspace)
        }
        try await cluster.bootstrap()
        if scenario.hasAuthentication { try await cluster.admin.enableAuthentication() }
        let injector = Injector(scenario, seed: options.seed, cluster, proxy, journal)
        for member in cluster.members { try await proxy.listen(for: member) }
        let api = try await ControlAPI(injector, hasAuthentication: scenario.hasAuthentication) {
            self.report
        }
        injector.isWarmingUp = options.warmup > 0
        let began = Moment.now
        let timeout = timeLimit(for: injector)
        var hasTimedOut = false
        let subject = Subject(options, injector, in: workspace)
        try await subject.start(
            apiURL: api.url, hasAuthentication: scenario.hasAuthentication,
            adding: certificates?.variables ?? [:])
        if options.isServing { watchInput() }
        journal.note("the program starts")
        try await wait {
            ChildProcess.reapOrphans()
            try cluster.check()
            if let failure = injector.failure { throw failure }
            if injector.isWarmingUp, began.age > options.warmup { injector.isWarmingUp = false }
            injector.evaluate()
            // Each test of a suite gets the whole time.
            let start = options.stopsProgram ? began : max(began, journal.test.began)
            hasTimedOut = start.age > timeout && subject.status == nil
            return subject.status != nil || isInputClosed || hasTimedOut
                || receivedSignal.load(ordering: .relaxed) != 0
                || options.stopsProgram && injector.isDone(requiredWait: Self.requiredTriggerTime)
        }
        await injector.stop()
        proxy.program.abandonChecks()
        subject.addRemarks()
        journal.close()
        let signal = receivedSignal.load(ordering: .relaxed)
        var report = report
        report.programStatus = subject.status
        report.expiredTimeout = hasTimedOut ? timeout : nil
        report.interruption = signal == 0 ? nil : "interrupted by signal \(signal)"
        // What the program does while it shuts down is no part of the report.
        journal.beginTest()
        // The program may need a healthy cluster in order to shut down.
        try await cluster.heal()
        for copy in proxy.copies where copy.supervisor != nil {
            proxy.reconnect(copy)
            try await copy.resume()
        }
        let spared = cluster.members.compactMap { $0.process?.pid } + [workspace.cleaner.pid]
        try await killDescendants(except: spared, with: SIGTERM)
        return report
    }

    private func timeLimit(for injector: Injector) -> UInt64 {
        if let timeout = options.timeout { return timeout }
        return options.isServing
            ? .max : Self.spareTime + options.warmup + injector.timeNeeded
    }

    private var report: Report {
        Report(
            options: options, journal: journal, tests: journal.tests,
            needsCoverage: scenario.needsCoverage)
    }

    private func watchInput() {
        Task {
            await onThread {
                var byte: UInt8 = 0
                while read(STDIN_FILENO, &byte, 1) > 0 {}
            }
            isInputClosed = true
        }
    }

    /// Signals all descendant processes, including daemons, and waits up to `exitTime` for them to exit.
    private func killDescendants(except spared: [pid_t], with signal: Int32) async throws {
        var signaled = Set(spared)
        try await wait(atMost: Self.exitTime) {
            ChildProcess.reapOrphans()
            let running = ProcessTable.descendants().filter { !spared.contains($0) }
            for pid in running where signaled.insert(pid).inserted { kill(pid, signal) }
            return running.isEmpty
        }
    }
}
