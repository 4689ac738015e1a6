// SettingsSource.swift: the interface through which a running member learns the settings of its next start.
// Belongs here: the interface. Never here: reading arguments and files (ProcessSettings.swift).

package import Diagnostics
package import Settings

package protocol SettingsSource: Sendable {
    /// The configuration as it was loaded at startup, before discovery and self-signed certificates completed it.
    var started: Settings.Configuration { get }
    /// The settings that were given at startup, with secrets redacted.
    var shown: [String] { get }

    /// Loads the settings from their files as they are now; may block.
    func next() -> NextSettings
}

package struct NextSettings {
    /// Nil if it cannot be loaded; `problems` then says why.
    package var configuration: Settings.Configuration?
    package var environment: [String: String]
    package var problems: [RestartProblem] = []

    package init(environment: [String: String]) { self.environment = environment }
}
