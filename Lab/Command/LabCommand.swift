// LabCommand.swift: the command of the lab, for every program that has it.
// Belongs here: exit statuses, and who runs which world. Elsewhere: Options.swift (the flags), LabRun.swift (the order
// of trials). Never here: trials. `martlet-lab` runs world `core` itself and asks the simulator's program for `server`,
// which has the same command: so the lab needs the consensus core alone.

/// Runs one trial of a world.
package typealias TrialRunner = (
    _ settings: Settings, _ seed: UInt64, _ timeline: Timeline?
) throws(LabError) -> (trial: Trial, timeline: Timeline?)

/// The command.
package enum LabCommand {
    /// Runs it; the status is 0 if all is as expected, 1 if not, 2 if the command line or an experiment can't be used.
    ///
    /// - Parameters:
    ///   - server: runs trials of world `server` in a program that has one.
    ///   - detectors: the program's own failure detectors.
    package static func run(
        _ arguments: [String], server: TrialRunner? = nil,
        detectors: [String: DetectorFactory] = [:]
    ) -> Int32 {
        do throws(LabError) {
            let options = try Options(arguments)
            guard let file = options.file else {
                System.printLine(Options.help)
                return 0
            }
            var run = try LabRun(options, file: file, server: server, detectors: detectors)
            if let traced = options.tracedTrial {
                try run.show(labels: traced.labels, seed: traced.seed)
                return 0
            }
            return try run.run() ? 0 : 1
        } catch {
            System.printError("martlet-lab: \(error)")
            return 2
        }
    }
}
