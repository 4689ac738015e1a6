// System.swift: files, processes, and the last words of a run that traps.
// Belongs here: what the simulator asks of the real machine beyond what the lab does (Lab/Command). Never here:
// anything a world could see.

import Glibc
import Lab

extension System {
    /// Seconds of one core that this process has used.
    static var cpuSeconds: Double {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    /// The most memory that this process ever held; 0 where the system does not tell.
    static var peakMegabytes: Int {
        var usage = rusage()
        return getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage) == 0
            ? Int(usage.ru_maxrss) / 1024 : 0
    }

    /// A number that differs from run to run.
    static var freshSeed: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(time.tv_sec) % 1_000_000 * 1000
    }

    /// Whether somebody looks at a terminal for complaints.
    static var isTerminal: Bool { isatty(STDERR_FILENO) == 1 }

    /// Writes a file; false if that fails.
    static func didWrite(_ text: String, toFile path: String) -> Bool {
        do throws(LabError) { try write(text, toFile: path) } catch { return false }
        return true
    }

    /// The names of a directory that end so, in order.
    static func list(_ directory: String, ending: String) -> [String] {
        names(in: directory).filter { $0.hasSuffix(ending) }.sorted()
    }

    /// Runs this program with other arguments, its output going to a file; true if it ends with status 0.
    ///
    /// It is told the name by which this one was called, for that is what it prints in commands.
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

    // MARK: last words

    /// Seconds that one run may take: far more than any needs that ends by itself.
    private static let runSecondsMax: UInt32 = 600

    /// Gives the next run its time; the system ends the process with its last words when that is over.
    static func limitRun() { alarm(runSecondsMax) }

    /// Names the seed that runs, should the process end before it: a precondition of the code under test traps, a run
    /// takes too long, or somebody stops it.
    ///
    /// - Parameter entry: a line for a file, which gets it if the run traps.
    static func onSignal(seed: UInt64, replay: String, entry: (path: String, line: String)?) {
        let subject = "seed \(seed) "
        let bytes = Array((subject + "; replay: \(replay)\n").utf8)
        exitMessageCount = min(bytes.count, exitMessageMax)
        subjectCount = subject.utf8.count
        exitMessage.update(from: bytes, count: exitMessageCount)
        let line = Array((entry?.line ?? "").utf8)
        let path = Array((entry?.path ?? "").utf8) + [0]
        // A path beyond any that the system takes has no file either.
        findingEntryCount = line.count + path.count <= exitMessageMax ? line.count : 0
        if findingEntryCount > 0 {
            findingEntry.update(from: line + path, count: line.count + path.count)
        }
        // Whoever started this process may have left them blocked.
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

/// Says which seed ends by a signal, and why; it does nothing that a signal handler must not.
private func writeExitMessage(_ number: Int32) {
    // Ledger.swift reads these words.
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

/// Adds the prepared line to its file.
private func appendFinding() {
    let path = UnsafeRawPointer(findingEntry + findingEntryCount).assumingMemoryBound(to: CChar.self)
    let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND, 0o644)
    guard descriptor >= 0 else { return }
    _ = Glibc.write(descriptor, findingEntry, findingEntryCount)
    close(descriptor)
}

/// A file that has each line as soon as it is there, whatever becomes of the process.
final class LineFile {
    private let descriptor: Int32

    /// Begins it anew; nil if it can't be written.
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
// Written before a seed runs, read by the handler: the process has one thread.
nonisolated(unsafe) private let exitMessage = UnsafeMutablePointer<UInt8>.allocate(
    capacity: exitMessageMax)
// Written before a seed runs, read by the handler: the process has one thread.
nonisolated(unsafe) private var exitMessageCount = 0
// A line for a file, and the file's path. Written before a seed runs, read by the handler, as above.
nonisolated(unsafe) private let findingEntry = UnsafeMutablePointer<UInt8>.allocate(
    capacity: exitMessageMax)
// The bytes of the line; 0 for none. Written before a seed runs, read by the handler, as above.
nonisolated(unsafe) private var findingEntryCount = 0
// How many of them come before the reason. Written before a seed runs, read by the handler, as above.
nonisolated(unsafe) private var subjectCount = 0
