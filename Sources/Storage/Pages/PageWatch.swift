// PageWatch.swift: notices when a published batch changes a page that one query has read.
// Belongs here: the watched pages, and the order that loses no change. Never here: the query (WatchedQuery.swift).
// Followers receive only page changes, so this is how they learn cheaply that a small table has changed.

internal import Synchronization

final class PageWatch: Sendable {
    private struct State {
        /// Empty for all pages.
        var pages: [UInt32] = []
        var hasChanged = true
        var notify: (@Sendable () -> Void)?
    }

    private let state = Mutex(State())

    /// The writer gets these before it publishes, and passes them to `didPublish`.
    var pages: [UInt32] { state.withLock { $0.pages } }

    /// Called once readers see the new state; the watched pages may have been replaced since `checked` was read.
    func didPublish(changing isChanged: Bool, of checked: [UInt32]) {
        markChanged { isChanged || $0 != checked }
    }

    /// Watches other pages.
    ///
    /// A batch may have changed a new one since it was read, so that counts as a change.
    func watch(_ pages: [UInt32]) {
        markChanged { watched in
            defer { watched = pages }
            return !pages.allSatisfy(watched.contains)
        }
    }

    /// Returns whether there was a change since the last call.
    func takeChange() -> Bool { state.withLock { exchange(&$0.hasChanged, with: false) } }

    /// Undoes `takeChange`, without a notification.
    func keepChange() { state.withLock { $0.hasChanged = true } }

    func setNotification(_ notify: @escaping @Sendable () -> Void) {
        state.withLock { $0.notify = notify }
    }

    private func markChanged(if isChanged: (inout [UInt32]) -> Bool) {
        let notify: (@Sendable () -> Void)? = state.withLock { state in
            guard isChanged(&state.pages), !exchange(&state.hasChanged, with: true) else {
                return nil
            }
            return state.notify
        }
        notify?()
    }
}
