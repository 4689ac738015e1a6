// WaitingValue.swift: a value that either the precompressor or the replica compresses, whichever reaches it first.
// Belongs here: handing the result over, and its memory. Never here: the queue (Precompressor.swift).

internal import Etcd
internal import Storage
internal import Synchronization

/// One large value of a request; it counts against its account for as long as it exists.
final class WaitingValue: Sendable {
    /// Limits the total size of the values, and thus that of their results.
    final class Account: Sendable {
        fileprivate let remaining: Atomic<Int>

        init(bytesMax: Int) { remaining = Atomic(bytesMax) }
    }

    private struct State {
        var isWaiting = true
        var result: PreparedBase?
    }

    let value: Bytes
    private let account: Account
    private let state = Mutex(State())

    /// Returns nil if the account has no space left.
    init?(value: Bytes, account: Account) {
        self.value = value
        self.account = account
        // A failed initializer runs `deinit` too.
        let remaining = account.remaining.subtract(value.count, ordering: .relaxed).newValue
        guard remaining >= 0 else { return nil }
    }

    deinit {
        account.remaining.add(value.count, ordering: .relaxed)
    }

    /// Whether neither thread has reached the value yet.
    var isWaiting: Bool { state.withLock { $0.isWaiting } }

    func compress() {
        guard state.withLock({ exchange(&$0.isWaiting, with: false) }) else { return }
        let result = value.withUnsafeBytes { PreparedBase($0) }
        state.withLock { $0.result = result }
    }

    /// Returns the result if it is ready, and otherwise cancels the compression unless that has begun.
    func take() -> PreparedBase? {
        state.withLock { exchange(&$0, with: State(isWaiting: false)).result }
    }
}
