// K8sDqliteSupport.swift: a start in the place of k8s-dqlite, with its folder given as texts.
// Belongs here: what several suites need. Never here: expectations.

@testable import Settings
@testable import SettingsTestSupport

/// Loads a configuration; files are given by their names in the folder `/s`.
func loadK8sDqlite(
    _ arguments: [String] = [], files: [String: String], environment: [String: String] = [:]
) throws(ConfigurationError) -> LoadedConfiguration {
    let flags = try CommandLineFlags(["--storage-dir=/s//"] + arguments) { name in
        FlagTable.k8sDqlite.first { $0.name == name } ?? FlagTable.flag(named: name)
    }
    let outcome = try Configuration.load(k8sDqlite: flags, environment: environment) {
        (path) throws(ConfigurationError) in files[String(path.dropFirst(3))]
    }
    guard case .run(let configuration, let warnings) = outcome else {
        preconditionFailure("the test expected a configuration, not \(outcome)")
    }
    return LoadedConfiguration(configuration: configuration, warnings: warnings)
}

/// The error with which startup fails; empty if it succeeds.
func refusalOfK8sDqlite(_ arguments: [String] = [], files: [String: String]) -> String {
    do throws(ConfigurationError) {
        _ = try loadK8sDqlite(arguments, files: files)
        return ""
    } catch {
        return "\(error)"
    }
}
