// SignalCleanup.swift: deletes a command's temporary file when a signal terminates the process.
// Belongs here: the signal handler. Never here: the server's signals (Process.swift).

internal import Glibc
internal import Synchronization

/// While this object lives, SIGHUP, SIGINT and SIGTERM delete a file. A process has one such file at a time.
final class SignalCleanup {
    /// The address of the path as a C string, or 0.
    private static let registered = Atomic<Int>(0)

    init(deleting path: String) {
        free(Self.register(strdup(path)))
        // A signal that is ignored, as under nohup, or that the command handles keeps its action.
        for number in [SIGHUP, SIGINT, SIGTERM] where Self.hasDefaultAction(number) {
            signal(number) { SignalCleanup.terminate(by: $0) }
        }
    }

    deinit { free(Self.register(nil)) }

    /// Returns the previous path, which the caller then owns.
    private static func register(_ path: UnsafeMutablePointer<CChar>?) -> UnsafeMutablePointer<
        CChar
    >? {
        UnsafeMutablePointer(
            bitPattern: registered.exchange(
                Int(bitPattern: path), ordering: .sequentiallyConsistent))
    }

    private static func hasDefaultAction(_ number: Int32) -> Bool {
        var action = sigaction()
        return sigaction(number, nil, &action) == 0 && action.__sigaction_handler.sa_handler == nil
    }

    /// Runs in the signal handler, so it may only call async-signal-safe functions.
    private static func terminate(by number: Int32) {
        if let path = register(nil) { unlink(path) }
        signal(number, nil)
        raise(number)
        // The first process of a container is immune to default actions.
        if getpid() == 1 { _exit(128 + number) }
    }
}
