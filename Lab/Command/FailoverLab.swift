// FailoverLab.swift: the lab as a library, for programs with failure detectors of their own.
// Belongs here: the public entry point. Never here: the command itself (LabCommand.swift).

import Glibc

/// Runs `martlet-lab` from another package.
public enum FailoverLab {
    /// Runs the experiment that the command line names, and exits as `martlet-lab` does.
    ///
    /// - Parameter detectors: additional values for the setting `detector`, by name.
    public static func run(detectors: [String: DetectorFactory] = [:]) -> Never {
        exit(LabCommand.run(Array(CommandLine.arguments.dropFirst()), detectors: detectors))
    }
}
