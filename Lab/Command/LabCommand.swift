// LabCommand.swift: the lab's command, shared by `martlet-lab` and the simulator.
// Belongs here: exit statuses. Never here: flags (Options.swift), trials (LabRun.swift). `martlet-lab` runs world
// `core` (bare Raft nodes) itself. It starts the simulator for world `server` (whole members), so that the lab depends
// only on the modules Raft and Formatting.

/// Runs one trial of a world.
package typealias TrialRunner = (
    _ settings: Settings, _ seed: UInt64, _ timeline: Timeline?
) throws(LabError) -> (trial: Trial, timeline: Timeline?)

package enum LabCommand {
    /// Runs the command; returns 0 if all expectations are met, 1 if not, 2 for an invalid command line or experiment.
    ///
    /// - Parameters:
    ///   - server: runs trials of world `server`; nil if this program does not include the simulator.
    ///   - detectors: custom failure detectors, by name.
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
