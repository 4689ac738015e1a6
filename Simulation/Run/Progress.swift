// Progress.swift: periodic progress messages, for a terminal or a log.
// Belongs here: when and where progress is printed. Never here: results (SeedSweep.swift).

import Lab

/// Prints progress periodically to stderr, so that stdout contains only results.
struct Progress {
    private let began = System.monotonicSeconds
    private var next: Double
    private var hasLine = false
    /// On a terminal, each message overwrites the previous one.
    private let isTerminal = System.isTerminal

    init() { next = began + (isTerminal ? Self.terminalSeconds : Self.logSeconds) }

    private static let terminalSeconds = 0.5
    private static let logSeconds = 10.0

    /// Prints a progress message if the next one is due.
    mutating func note(_ text: () -> String) {
        let now = System.monotonicSeconds
        guard now >= next else { return }
        next = now + (isTerminal ? Self.terminalSeconds : Self.logSeconds)
        let line = "\(Int(now - began)) s: \(text())"
        guard isTerminal else { return System.printError(line) }
        hasLine = true
        System.progress(line)
    }

    /// Erases the progress line from the terminal.
    mutating func clear() {
        if hasLine { System.progress("") }
        hasLine = false
    }
}
