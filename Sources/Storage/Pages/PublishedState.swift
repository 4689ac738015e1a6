// PublishedState.swift: the committed state as readers see it, and the former ones that a reader may be copying.
// Belongs here: exchanging and pinning it. Never here: which state is committed (PageBatches.swift), versions of pages.

internal import DequeModule
internal import Synchronization

/// The state that transactions of readers begin with; none before recovery is complete.
struct PublishedState: ~Copyable {
    private let newest = Atomic<UnsafeMutablePointer<StoreState>?>(nil)

    deinit {
        newest.load(ordering: .relaxed)?.deallocate()
    }

    /// Whether readers are admitted.
    var isAvailable: Bool { newest.load(ordering: .acquiring) != nil }

    /// Shows a state to readers; returns the former one, which some of them may be copying.
    func replace(by state: StoreState) -> UnsafeMutablePointer<StoreState>? {
        let node = UnsafeMutablePointer<StoreState>.allocate(capacity: 1)
        node.initialize(to: state)
        return newest.exchange(node, ordering: .sequentiallyConsistent)
    }

    /// Pins the state in a reader's slot, which has entered an epoch; nil if there is none.
    ///
    /// The announcement is made before the state is looked at a second time: whoever collects versions afterwards sees
    /// it, or has published a newer state, which is then found here.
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

/// Published states that others have replaced, oldest first.
struct RetiredStates: ~Copyable {
    private var states: Deque<(epoch: UInt64, state: UnsafeMutablePointer<StoreState>)> = []

    deinit {
        for (_, state) in states { state.deallocate() }
    }

    var count: Int { states.count }

    /// Takes over a state that was replaced in an epoch, which is none before the last one's.
    mutating func append(_ state: UnsafeMutablePointer<StoreState>, epoch: UInt64) {
        states.append((epoch, state))
    }

    /// Frees those that were replaced before `epoch`, and looks at no other but the first that stays.
    mutating func free(before epoch: UInt64) {
        while let oldest = states.first, oldest.epoch < epoch {
            oldest.state.deallocate()
            states.removeFirst()
        }
    }
}
