// SimulationProgram.swift: `martlet-sim`, and programs like it with clients and checks of their own.
// Belongs here: what is run in which order, exit statuses. Elsewhere: CommandLineOptions.swift (the flags),
// System.swift (files, the wall clock). Never here: the world (library Simulation).

import Glibc
public import Lab
public import Simulation

/// A program that runs seeds and says what came out.
public enum SimulationProgram {
    /// Does what the command line says, and ends the process.
    ///
    /// Its status is 0 if no rule was broken, 1 if one was, 2 if the command line or a scenario can't be used. `--help`
    /// lists the flags.
    ///
    /// - Parameters:
    ///   - folder: whose scenarios are run if the command line names none.
    ///   - prepare: adds clients and checks to each world before it begins. It makes them anew each time, for a seed
    ///     that fails runs again and again.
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

    /// Runs the failover lab's experiment that the command line names, also in world `server`, and ends the process.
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
