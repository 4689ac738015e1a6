// Progress.swift: what is under way, for whoever waits at a terminal or reads a log.
// Belongs here: when to say something, and where. Never here: results (SeedSweep.swift).

import Lab

/// Says now and then how far something is, on the side of errors: the results stay by themselves.
struct Progress {
    private let began = System.monotonicSeconds
    private var next: Double
    private var hasLine = false
    /// At a terminal one line is written over itself.
    private let isTerminal = System.isTerminal

    init() { next = began + (isTerminal ? Self.terminalSeconds : Self.logSeconds) }

    private static let terminalSeconds = 0.5
    private static let logSeconds = 10.0

    /// Says something if it is time for that.
    mutating func note(_ text: () -> String) {
        let now = System.monotonicSeconds
        guard now >= next else { return }
        next = now + (isTerminal ? Self.terminalSeconds : Self.logSeconds)
        let line = "\(Int(now - began)) s: \(text())"
        guard isTerminal else { return System.printError(line) }
        hasLine = true
        System.progress(line)
    }

    /// Leaves the terminal to what comes next.
    mutating func clear() {
        if hasLine { System.progress("") }
        hasLine = false
    }
}
