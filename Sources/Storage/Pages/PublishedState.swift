// PublishedState.swift: the committed state as readers see it, and replaced states that a reader may still be copying.
// Belongs here: swapping and pinning the state. Never here: which state is committed (PageBatches.swift), page
// versions.

internal import DequeModule
internal import Synchronization

/// The state that new read transactions pin, so that its page versions are kept; unavailable during recovery.
struct PublishedState: ~Copyable {
    private let newest = Atomic<UnsafeMutablePointer<StoreState>?>(nil)

    deinit {
        newest.load(ordering: .relaxed)?.deallocate()
    }

    var isAvailable: Bool { newest.load(ordering: .acquiring) != nil }

    /// Publishes a state and returns the previous one, which must not be freed while readers may be copying it.
    func replace(by state: StoreState) -> UnsafeMutablePointer<StoreState>? {
        let node = UnsafeMutablePointer<StoreState>.allocate(capacity: 1)
        node.initialize(to: state)
        return newest.exchange(node, ordering: .sequentiallyConsistent)
    }

    /// Pins the published state in a reader's slot and returns it; nil if none is published.
    ///
    /// Call after `ReaderSlots.enter`, which keeps the state from being freed while it is copied. The loop stores the
    /// pin and then checks that the state is still the published one. The writer frees a state's page versions only
    /// after publishing a newer state, so either the writer sees the pin, or the check fails and the loop retries.
    @inline(__always)
    func pin(in slot: UnsafeMutablePointer<ReaderSlot>) -> StoreState? {
        while let node = newest.load(ordering: .sequentiallyConsistent) {
            let state = node.pointee
            slot.pointee.pin.store(state.index, ordering: .sequentiallyConsistent)
            if newest.load(ordering: .sequentiallyConsistent) == node { return state }
        }
        return nil
    }
}

/// Replaced published states that are waiting to be freed, oldest first.
struct RetiredStates: ~Copyable {
    private var states: Deque<(epoch: UInt64, state: UnsafeMutablePointer<StoreState>)> = []

    deinit {
        for (_, state) in states { state.deallocate() }
    }

    var count: Int { states.count }

    /// Takes ownership of a state that was replaced in `epoch` (see `ReaderSlots`); epochs must not decrease.
    mutating func append(_ state: UnsafeMutablePointer<StoreState>, epoch: UInt64) {
        states.append((epoch, state))
    }

    mutating func free(before epoch: UInt64) {
        while let oldest = states.first, oldest.epoch < epoch {
            oldest.state.deallocate()
            states.removeFirst()
        }
    }
}
