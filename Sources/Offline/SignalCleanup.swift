// SignalCleanup.swift: deletes a command's temporary files when a signal terminates the process.
// Belongs here: the signal handler. Never here: the server's signals (Process.swift).

internal import Glibc
internal import Synchronization

package enum SignalCleanup {
    /// Entries are never freed, so that the handler can read them without a lock.
    private struct Entry {
        let path: UnsafeMutablePointer<CChar>
        let older: Int
    }

    /// The address of the newest entry, or 0.
    private static let newest = Atomic<Int>(0)

    /// Makes SIGHUP, SIGINT and SIGTERM delete a file or an empty directory, before those registered earlier.
    ///
    /// A path stays registered, so it must be random enough that nobody else uses it later.
    package static func register(_ path: String) {
        guard let copy = strdup(path) else { return }
        let entry = UnsafeMutablePointer<Entry>.allocate(capacity: 1)
        entry.initialize(to: Entry(path: copy, older: newest.load(ordering: .acquiring)))
        newest.store(Int(bitPattern: entry), ordering: .releasing)
        // A signal that is ignored, as under nohup, or that the command handles keeps its action.
        for number in [SIGHUP, SIGINT, SIGTERM] where hasDefaultAction(number) {
            signal(number) { SignalCleanup.terminate(by: $0) }
        }
    }

    private static func hasDefaultAction(_ number: Int32) -> Bool {
        var action = sigaction()
        return sigaction(number, nil, &action) == 0 && action.__sigaction_handler.sa_handler == nil
    }

    /// Runs in the signal handler, so it may only call async-signal-safe functions.
    private static func terminate(by number: Int32) {
        var address = newest.load(ordering: .acquiring)
        while let entry = UnsafePointer<Entry>(bitPattern: address)?.pointee {
            if unlink(entry.path) != 0 { rmdir(entry.path) }
            address = entry.older
        }
        signal(number, nil)
        raise(number)
        // The first process of a container is immune to default actions.
        if getpid() == 1 { _exit(128 + number) }
    }
}
