// System.swift: files, child processes, and the exit message of a run that a signal kills.
// Belongs here: system calls that the simulator needs beyond those in Lab/Command. Never here: state visible to worlds.

import Glibc
import Lab

extension System {
    /// The CPU time that this process has used.
    static var cpuSeconds: Double {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    /// The peak resident set size of this process; 0 if it is unavailable.
    static var peakMegabytes: Int {
        var usage = rusage()
        return getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage) == 0
            ? Int(usage.ru_maxrss) / 1024 : 0
    }

    /// A seed derived from the wall clock.
    static var freshSeed: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(time.tv_sec) % 1_000_000 * 1000
    }

    /// Whether stderr is a terminal.
    static var isTerminal: Bool { isatty(STDERR_FILENO) == 1 }

    /// Writes a file; false if that fails.
    static func didWrite(_ text: String, toFile path: String) -> Bool {
        do throws(LabError) { try write(text, toFile: path) } catch { return false }
        return true
    }

    /// Returns the sorted names of a directory's entries that have the given suffix.
    static func list(_ directory: String, ending: String) -> [String] {
        names(in: directory).filter { $0.hasSuffix(ending) }.sorted()
    }

    /// Runs this program as a child process with its output redirected to a file; returns true on exit status 0.
    ///
    /// The child inherits `argv[0]`, because it prints that name in replay commands.
    static func runSelf(_ arguments: [String], output: String) -> Bool {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(
            &actions, STDOUT_FILENO, output, O_WRONLY | O_CREAT | O_TRUNC, 0o644)
        posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO)
        let program = "/proc/self/exe"
        var words: [UnsafeMutablePointer<CChar>?] =
            (Array(CommandLine.arguments.prefix(1)) + arguments).map { strdup($0) }
        defer { words.forEach { free($0) } }
        words.append(nil)
        var child: pid_t = 0
        guard posix_spawn(&child, program, &actions, nil, words, environ) == 0 else { return false }
        var status: Int32 = 0
        return waitpid(child, &status, 0) == child && status == 0
    }

    // MARK: exit message

    /// The wall-clock limit of one run, far above the duration of any run that terminates.
    private static let runSecondsMax: UInt32 = 600

    /// Restarts the time limit for the next run; on expiry, SIGALRM prints the exit message and kills the process.
    static func limitRun() { alarm(runSecondsMax) }

    /// Installs signal handlers that print the running seed on a trap, a timeout or an interrupt.
    ///
    /// - Parameter entry: a line to append to the findings file if the run traps.
    static func onSignal(seed: UInt64, replay: String, entry: (path: String, line: String)?) {
        let subject = "seed \(seed) "
        let bytes = Array((subject + "; replay: \(replay)\n").utf8)
        exitMessageCount = min(bytes.count, exitMessageMax)
        subjectCount = subject.utf8.count
        exitMessage.update(from: bytes, count: exitMessageCount)
        let line = Array((entry?.line ?? "").utf8)
        let path = Array((entry?.path ?? "").utf8) + [0]
        // A path too long for the buffer also exceeds the system's limit, so the entry can be skipped.
        findingEntryCount = line.count + path.count <= exitMessageMax ? line.count : 0
        if findingEntryCount > 0 {
            findingEntry.update(from: line + path, count: line.count + path.count)
        }
        // The parent process may have blocked these signals.
        var blocked = sigset_t()
        sigemptyset(&blocked)
        for number in [SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGABRT, SIGALRM, SIGINT, SIGTERM] {
            signal(number) { number in
                writeExitMessage(number)
                signal(number, SIG_DFL)
                raise(number)
            }
            sigaddset(&blocked, number)
        }
        sigprocmask(SIG_UNBLOCK, &blocked, nil)
    }
}

/// Prints the running seed and the reason for the exit, using only async-signal-safe calls.
private func writeExitMessage(_ number: Int32) {
    // Ledger.swift parses these strings.
    let reason: StaticString =
        switch number {
        case SIGALRM: "did not end"
        case SIGINT, SIGTERM: "was stopped"
        default: "trapped"
        }
    let isTrap = number != SIGALRM && number != SIGINT && number != SIGTERM
    if isTrap, findingEntryCount > 0 { appendFinding() }
    _ = Glibc.write(STDERR_FILENO, exitMessage, subjectCount)
    _ = Glibc.write(STDERR_FILENO, reason.utf8Start, reason.utf8CodeUnitCount)
    _ = Glibc.write(STDERR_FILENO, exitMessage + subjectCount, exitMessageCount - subjectCount)
}

/// Appends the prepared line to the findings file.
private func appendFinding() {
    let path = UnsafeRawPointer(findingEntry + findingEntryCount).assumingMemoryBound(
        to: CChar.self)
    let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND, 0o644)
    guard descriptor >= 0 else { return }
    _ = Glibc.write(descriptor, findingEntry, findingEntryCount)
    close(descriptor)
}

/// An unbuffered file, whose lines survive a crash of the process.
final class LineFile {
    private let descriptor: Int32

    /// Creates or truncates the file; returns nil on failure.
    init?(path: String) {
        descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0o644)
        if descriptor < 0 { return nil }
    }

    deinit { close(descriptor) }

    func write(_ line: String) {
        let bytes = Array((line + "\n").utf8)
        _ = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
    }
}

private let exitMessageMax = 1 << 16
// Written before a seed runs and read by the signal handler; the process is single-threaded.
nonisolated(unsafe) private let exitMessage = UnsafeMutablePointer<UInt8>.allocate(
    capacity: exitMessageMax)
// Written before a seed runs and read by the signal handler; the process is single-threaded.
nonisolated(unsafe) private var exitMessageCount = 0
// The findings line, then the file's path. Written before a seed runs; only the signal handler reads it.
nonisolated(unsafe) private let findingEntry = UnsafeMutablePointer<UInt8>.allocate(
    capacity: exitMessageMax)
// The length of the findings line; 0 for none. Written before a seed runs, on the only thread.
nonisolated(unsafe) private var findingEntryCount = 0
// The length of the exit message's prefix before the reason. Written before a seed runs, on the only thread.
nonisolated(unsafe) private var subjectCount = 0
