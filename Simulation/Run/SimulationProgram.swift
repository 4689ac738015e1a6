// SimulationProgram.swift: the entry point of `martlet-sim`, and of programs that add their own clients and checks.
// Belongs here: command dispatch, exit statuses. Elsewhere: CommandLineOptions.swift (the flags),
// System.swift (files, the wall clock). Never here: the world (library Simulation).

import Glibc
public import Lab
public import Simulation

/// A command-line program that runs seeds and reports the results.
public enum SimulationProgram {
    /// Executes the command line and exits the process.
    ///
    /// The exit status is 0 if no rule was violated, 1 after a violation, and 2 for an invalid command line or
    /// scenario. `--help` lists the flags.
    ///
    /// - Parameters:
    ///   - folder: the directory whose scenarios run if the command line names none.
    ///   - prepare: adds clients and checks to each world before it starts. It must create new instances on each call,
    ///     because a failing seed is rerun many times.
    public static func run(
        folder: String = "Simulation/Scenarios", prepare: @escaping (World) -> Void = { _ in }
    ) -> Never {
        do {
            let arguments = Array(CommandLine.arguments.dropFirst())
            exit(try perform(try CommandLineOptions(arguments, folder: folder), prepare))
        } catch {
            System.printError("\(name): \(error)")
            exit(2)
        }
    }

    /// Runs the failover experiment named on the command line, with support for the `server` world, and exits.
    ///
    /// - Parameter detectors: additional values for the setting `detector`, by name.
    public static func runLab(detectors: [String: DetectorFactory]) -> Never {
        let arguments = Array(CommandLine.arguments.dropFirst())
        exit(LabCommand.run(arguments, server: ServerTrial.run, detectors: detectors))
    }

    private static func perform(
        _ options: CommandLineOptions, _ prepare: @escaping (World) -> Void
    ) throws -> Int32 {
        if options.wantsHelp {
            System.printLine("\(name)\(CommandLineOptions.help)")
            return 0
        }
        if options.wantsBenchmarks { return try BenchmarkReport.run() ? 0 : 1 }
        if let path = options.ledger { return try Ledger(options).run(to: path) ? 0 : 1 }
        PlantedBug.plant(options.plant)
        var batch = try SeedSweep(options, prepare: prepare)
        return batch.run() ? 0 : 1
    }

    /// The program's file name.
    private static var name: String {
        CommandLine.arguments.first?.split(separator: "/").last.map(String.init) ?? "martlet-sim"
    }
}
