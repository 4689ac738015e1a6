// SeedSweep.swift: runs a batch of seeds and reports the results.
// Belongs here: choosing seeds, reports, the files of a failure. Elsewhere: Findings.swift (known failures),
// Progress.swift, SweepTotals.swift. Never here: a single run (library Simulation).

import Glibc
import Lab
import Simulation

struct SeedSweep {
    private let options: CommandLineOptions
    private let scenarios: [(path: String, scenario: Scenario)]
    /// Adds clients and checks to each world.
    private let prepare: (World) -> Void
    private var totals = SweepTotals()
    private var findings: Findings
    private var progress = Progress()

    init(_ options: CommandLineOptions, prepare: @escaping (World) -> Void) throws {
        self.options = options
        self.prepare = prepare
        findings = Findings(in: options.output)
        let paths = options.scenarios.isEmpty ? options.scenariosOfFolder : options.scenarios
        guard !paths.isEmpty else {
            throw OptionError(
                description: "no scenario in \(options.folder): name one with --scenario FILE")
        }
        var found: [(path: String, scenario: Scenario)] = []
        for path in paths {
            guard
                let text = System.contents(path)
                    ?? ScenarioParser.renamedFile(path).flatMap(System.contents)
            else {
                throw OptionError(description: "\(path): no such file, or it cannot be read")
            }
            let scenario = try ScenarioParser.parse(text, file: path)
            try options.change.check(scenario)
            found.append((path, options.isShort ? scenario.shortened() : scenario))
        }
        scenarios = found
        for (flag, path) in [("--trace", options.trace), ("--picture", options.picture)] {
            guard let path, LineFile(path: path) == nil else { continue }
            throw OptionError(description: "\(flag) \(path): cannot be written")
        }
    }

    /// Runs the batch; returns true if no rule was violated.
    mutating func run() -> Bool {
        let began = System.monotonicSeconds
        defer {
            progress.clear()
            let seconds = System.monotonicSeconds - began
            System.printLine(totals.verdict(seconds: seconds, cpuSeconds: System.cpuSeconds))
            if options.showsCounters { System.printLine(totals.counters) }
        }
        if let seed = options.seed {
            for scenarioIndex in scenarios.indices where !runSeed(seed, scenarioIndex) {
                return false
            }
            return true
        }
        let first = options.from ?? System.freshSeed
        let files = options.scenarios.flatMap { ["--scenario", $0] }
        let choice = files.isEmpty ? ["--folder", options.folder] : files
        let replay = options.command(["--from", "\(first)"] + choice)
        System.printLine("the first seed is \(first); replay: \(replay)")
        // With `--from`, run only the requested seeds and skip earlier findings.
        var isClean = options.from != nil || recheckFindings(until: began + options.seconds / 2)
        var number = 0
        while number < options.count ?? .max {
            if System.monotonicSeconds - began >= options.seconds { break }
            if !runSeed(first &+ UInt64(number), number % scenarios.count) {
                isClean = false
                guard options.keepsGoing else { break }
            }
            number += 1
            let totals = totals
            progress.note { totals.progress }
        }
        return isClean
    }

    /// Reruns earlier findings and reports which still fail; returns true if none does.
    ///
    /// Each finding runs in a child process, because it may trap.
    private mutating func recheckFindings(until end: Double) -> Bool {
        guard tracksFindings else { return true }
        var areGone = true
        for finding in findings.all where scenarios.contains(where: { $0.path == finding.scenario })
        {
            guard System.monotonicSeconds < end else { break }
            let choice = [
                "--seed", "\(finding.seed)", "--scenario", finding.scenario, "--no-files",
            ]
            if System.runSelf(choice + (finding.isShort ? ["--short"] : []), output: "/dev/null") {
                findings.remove(finding)
                System.printLine("gone: \(finding.text)")
            } else {
                areGone = false
                System.printLine("known, still failing: \(finding.text)")
            }
        }
        return areGone
    }

    /// Whether failures are compared with earlier findings; false with `--plant`, `--only` or `--no-files`.
    private var tracksFindings: Bool {
        options.plant == nil && options.change == RunChange() && !options.writesNoFiles
    }

    private func finding(_ rule: String, of run: Run) -> Finding {
        Finding(
            rule: rule, scenario: scenarios[run.scenarioIndex].path, seed: run.seed,
            isShort: options.isShort)
    }

    private mutating func runSeed(_ seed: UInt64, _ scenarioIndex: Int) -> Bool {
        let scenario = scenarios[scenarioIndex].scenario
        let run = Run(seed: seed, scenarioIndex: scenarioIndex, change: options.change)
        let replay = command(run)
        begin(run)
        if options.seed != nil { System.printLine("seed \(seed); replay: \(replay)") }
        // The trace is unbuffered, so it is complete even if the run traps.
        let trace = options.trace.flatMap { LineFile(path: $0) }
        let world = SimulationRun.world(
            scenario, seed: seed, change: options.change, keepsLines: options.picture != nil,
            prepare: prepare, onLine: trace.map { file in { file.write($0) } })
        if let picture = options.picture { writeFile(Picture.html(of: world), in: picture) }
        totals.add(world)
        let result = world.result
        world.discard()
        if options.isVerbose || options.seed != nil { System.printLine(result.line(scenario.name)) }
        if options.runsTwice, !isDeterministic(run, result) { return false }
        guard let failure = result.failure else {
            let known = findings.all.first { $0.seed == seed && $0 == finding($0.rule, of: run) }
            if tracksFindings, let known {
                findings.remove(known)
                System.printLine("gone: \(known.text)")
            }
            return true
        }
        progress.clear()
        System.printLine("seed \(seed): \(failure.rule): \(failure.text)")
        if tracksFindings { System.printLine(findings.record(finding(failure.rule, of: run))) }
        System.printLine("replay: \(replay)")
        if !options.writesNoFiles { report(run) }
        return false
    }

    /// Reruns a seed and compares the trace hashes.
    private mutating func isDeterministic(_ run: Run, _ result: RunResult) -> Bool {
        System.limitRun()
        let world = SimulationRun.world(
            scenarios[run.scenarioIndex].scenario, seed: run.seed, change: run.change,
            prepare: prepare)
        let again = world.result
        world.discard()
        let differs = again.traceHash != result.traceHash
        totals.countRerun(differs: differs)
        guard differs else { return true }
        System.printLine(
            "seed \(run.seed) is not deterministic; replay: \(command(run)) --twice"
                + (result.failure.map { "\nfirst run: \($0.rule): \($0.text)" } ?? ""))
        return false
    }

    /// Writes the trace and timeline of a failing run, then minimizes the run and writes those of the result too.
    ///
    /// `--only` and `--no-minimise` skip the minimization. The full run's files come first, because a variant that the
    /// minimizer tries may trap and so end the process.
    private func report(_ run: Run) {
        writeFiles(of: run)
        guard !options.skipsMinimization, run.change == RunChange() else { return }
        let scenario = scenarios[run.scenarioIndex].scenario
        var smaller = run
        var progress = progress
        var count = 0
        smaller.change = Minimizer.minimize(scenario, seed: run.seed) { world in
            begin(Run(seed: run.seed, scenarioIndex: run.scenarioIndex, change: world.change))
            prepare(world)
            count += 1
            progress.note { "minimizing, run \(count) of at most \(Minimizer.runsMax + 1)" }
        }
        progress.clear()
        let rest = smaller.change.summary(of: scenario)
        System.printLine("still fails with: \(rest)\nreplay: \(command(smaller))")
        if smaller.change != run.change { writeFiles(of: smaller) }
    }

    private func writeFiles(of run: Run) {
        begin(run)
        let world = SimulationRun.world(
            scenarios[run.scenarioIndex].scenario, seed: run.seed, change: run.change,
            keepsLines: true,
            prepare: prepare)
        writeFile(world.traceText, in: file(of: run, ending: "trace"))
        writeFile(Picture.html(of: world), in: file(of: run, ending: "html"))
        world.discard()
    }

    private func writeFile(_ text: String, in file: String) {
        System.printLine(
            System.didWrite(text, toFile: file) ? "wrote \(file)" : "cannot write \(file)")
    }

    // MARK: runs

    private struct Run {
        let seed: UInt64
        let scenarioIndex: Int
        /// Selects the parts of the run to keep.
        var change: RunChange
    }

    /// Returns the command that replays a run.
    private func command(_ run: Run, _ more: [String] = []) -> String {
        let choice = ["--seed", "\(run.seed)", "--scenario", scenarios[run.scenarioIndex].path]
        return options.command(choice + more, leavingOut: run.change)
    }

    /// Returns the path of a failing run's trace or timeline.
    private func file(of run: Run, ending: String) -> String {
        let name = "sim-\(scenarios[run.scenarioIndex].scenario.name)-\(run.seed)"
        let part = run.change == options.change ? "" : "-smaller"
        return "\(options.output)/\(name)\(part).\(ending)"
    }

    /// Prepares the message that identifies the run if a signal kills the process; call it before each run.
    ///
    /// A killed run writes no trace or timeline, so the replay command in the message includes `--trace`.
    private func begin(_ run: Run) {
        let trace = ["--trace", file(of: run, ending: "trace")]
        let replay = command(run, options.writesNoFiles ? [] : trace)
        let entry =
            tracksFindings && run.change == RunChange()
            ? findings.entry(for: finding("precondition", of: run)) : nil
        System.onSignal(seed: run.seed, replay: replay, entry: entry)
        System.limitRun()
    }
}
