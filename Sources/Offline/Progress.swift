// Progress.swift: reports the progress of a long command on standard error.
// Belongs here: a bar on terminals, periodic lines elsewhere. Never here: results, which go to standard output.

internal import Glibc
internal import Machine
internal import Storage

/// The progress display for one step of a command; confined to one thread.
package final class Progress {
    private let label: String
    private let total: UInt64
    private let isTerminal: Bool
    private let isQuiet: Bool
    private let startTime = MonotonicClock.nanoseconds
    private var nextUpdate: UInt64
    private var lastTenth = 0
    private var isBarShown = false

    private static let barWidth = 30
    private static let updateNanoseconds: UInt64 = 100_000_000
    /// Without a terminal, a step shorter than this prints only its final line.
    private static let lineNanoseconds: UInt64 = 2_000_000_000

    /// - Parameter total: the amount of work that counts as 100%, in the unit of `update`.
    package init(_ label: String, total: UInt64, isQuiet: Bool = false) {
        self.label = label
        self.total = max(1, total)
        self.isQuiet = isQuiet
        isTerminal = isatty(STDERR_FILENO) == 1
        nextUpdate = startTime
    }

    package func update(_ done: UInt64, _ detail: @autoclosure () -> String = "") {
        guard !isQuiet else { return }
        let now = MonotonicClock.nanoseconds
        guard now >= nextUpdate else { return }
        nextUpdate = now + Self.updateNanoseconds
        let fraction = min(1, Double(done) / Double(total))
        if isTerminal {
            isBarShown = true
            let filled = Int(fraction * Double(Self.barWidth))
            let bar =
                String(repeating: "#", count: filled)
                + String(repeating: ".", count: Self.barWidth - filled)
            emit("\r\(label) [\(bar)] \(Int(fraction * 100)) % \(detail())\u{1b}[K")
        } else if now - startTime > Self.lineNanoseconds, Int(fraction * 10) > lastTenth {
            lastTenth = Int(fraction * 10)
            emit("\(label): \(Int(fraction * 100)) % \(detail())\n")
        }
    }

    /// Erases the bar until the next update, so that other output starts on an empty line.
    package func clear() {
        if isBarShown { emit("\r\u{1b}[K") }
        isBarShown = false
    }

    /// Prints the final line with the elapsed time.
    package func finish(_ detail: String = "") {
        guard !isQuiet else { return }
        isBarShown = false
        let seconds = Double(MonotonicClock.nanoseconds - startTime) / 1e9
        let tenths = Int((seconds * 10).rounded())
        let suffix = detail.isEmpty ? "" : ": \(detail)"
        emit(
            "\(isTerminal ? "\r" : "")\(label)\(suffix) (\(tenths / 10).\(tenths % 10) s)"
                + "\(isTerminal ? "\u{1b}[K" : "")\n")
    }

    private func emit(_ text: String) {
        let bytes = Array(text.utf8)
        _ = bytes.withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count) }
    }
}
