// CallInterrupt.swift: lets Ctrl-C cancel the interactive shell's call instead of ending the process.
// Belongs here: the signal handler and its state. Never here: calls (ClusterClient.swift).

internal import Glibc
internal import Synchronization
internal import Transport

/// Has no effect before `install`; after it, only one thread may make calls.
enum CallInterrupt {
    /// The socket of the running call; -1 if there is none.
    private static let descriptor = Atomic<Int32>(-1)
    private static let isSignaled = Atomic<Bool>(false)

    /// Whether Ctrl-C was pressed since `reset`.
    static var isRequested: Bool { isSignaled.load(ordering: .sequentiallyConsistent) }

    static func install() {
        // Initialize the statics now, because lazy initialization is unsafe in a signal handler.
        reset()
        descriptor.store(-1, ordering: .sequentiallyConsistent)
        signal(SIGINT) { _ in
            CallInterrupt.isSignaled.store(true, ordering: .sequentiallyConsistent)
            shutdown(
                CallInterrupt.descriptor.load(ordering: .sequentiallyConsistent), Int32(SHUT_RDWR))
        }
    }

    static func reset() { isSignaled.store(false, ordering: .sequentiallyConsistent) }

    /// Lets Ctrl-C break the connection of `client` while `body` runs.
    static func covering<Output>(
        _ client: GRPCClient, _ body: () throws(ClientError) -> Output
    ) throws(ClientError) -> Output {
        descriptor.store(client.descriptor, ordering: .sequentiallyConsistent)
        defer {
            withExtendedLifetime(client) { descriptor.store(-1, ordering: .sequentiallyConsistent) }
        }
        try check()
        return try body()
    }

    static func check() throws(ClientError) {
        if isRequested { throw .protocolError(reason: "canceled") }
    }
}
