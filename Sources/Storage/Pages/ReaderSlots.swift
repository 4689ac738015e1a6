// ReaderSlots.swift: each reader's pinned log index, and its epoch for epoch-based reclamation of buffers.
// Belongs here: recording pins and epochs, finding the oldest. Never here: what is freed as a result.
// A pin keeps the page versions of one state linked. An epoch keeps buffers from being reused after they are unlinked.
// Invariant: a reader stores its epoch (sequentially consistent) before it accesses any buffer. The reclaimer unlinks
// buffers, advances the epoch, then scans the slots. If the scan misses a reader, that reader entered after the buffers
// were unlinked, so it cannot reach them.

internal import Synchronization

/// One reader's epoch and pin, padded to the size of a cache line.
struct ReaderSlot: ~Copyable {
    /// The epoch in which the reader began accessing buffers, or `idle`.
    let epoch = Atomic<UInt64>(ReaderSlot.idle)
    /// The log index of the state that the reader has pinned, or `idle`.
    let pin = Atomic<UInt64>(ReaderSlot.idle)
    /// Whether the slot is allocated; guarded by the store's lock.
    var isAllocated = false
    /// See `Connection.isOverdue`; only the owner's thread uses it.
    var isOverdue = false
    /// Whether the pin outlasts one step of its reader, as that of a snapshot or a long list does.
    let isLong = Atomic<Bool>(false)
    /// See `Connection.attempt`; only the owner's thread uses these two.
    var waitsForDisk = true
    var missedPage: UInt32 = 0
    /// The number of pages read from the file for this reader; only the owner's thread uses it.
    var pageLoads = 0
    private var padding: (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)

    static let idle = UInt64.max
}

struct ReaderSlots: ~Copyable {
    private let slots: UnsafeMutablePointer<ReaderSlot>
    let writer: UnsafeMutablePointer<ReaderSlot>
    /// The slot reserved for checkpoints, so that one can run even if readers occupy all other slots.
    let checkpoint: UnsafeMutablePointer<ReaderSlot>
    /// The high-water mark of used slots, which bounds scans; grows only under the store's lock.
    private let used = Atomic<Int>(2)
    /// The global epoch, incremented by each round of reclamation.
    private let epoch = Atomic<UInt64>(ReaderSlots.firstEpoch)
    static let firstEpoch: UInt64 = 1

    init() {
        slots = .allocate(capacity: PageLimits.readersMax)
        for position in 0..<PageLimits.readersMax {
            (slots + position).initialize(to: ReaderSlot())
        }
        writer = slots
        checkpoint = slots + 1
        writer.pointee.isAllocated = true
        checkpoint.pointee.isAllocated = true
    }

    deinit {
        slots.deallocate()
    }

    /// Allocates a slot, or returns nil if all are taken; call under the store's lock.
    func take() -> UnsafeMutablePointer<ReaderSlot>? {
        for position in 0..<PageLimits.readersMax where !slots[position].isAllocated {
            slots[position].isAllocated = true
            used.store(max(used.load(ordering: .relaxed), position + 1), ordering: .relaxed)
            return slots + position
        }
        return nil
    }

    /// Frees a slot; call under the store's lock.
    func release(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        clear(slot)
        slot.pointee.isAllocated = false
    }

    /// Clears a slot's pin and epoch without freeing the slot.
    func clear(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        slot.pointee.pin.store(ReaderSlot.idle, ordering: .sequentiallyConsistent)
        slot.pointee.epoch.store(ReaderSlot.idle, ordering: .sequentiallyConsistent)
    }

    /// Enters the current epoch; no buffer that this thread can reach is freed until `leave`.
    @inline(__always)
    func enter(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        slot.pointee.epoch.store(
            epoch.load(ordering: .acquiring), ordering: .sequentiallyConsistent)
        // On some CPUs (ARM with LDAPR), later acquiring loads could be reordered before the store above. This
        // sequentially consistent load prevents that, and on x86 it is cheaper than a fence. If the reclaimer's scan
        // missed the store, the epoch had already advanced, so after this load the thread sees the buffers as unlinked.
        _ = epoch.load(ordering: .sequentiallyConsistent)
    }

    @inline(__always)
    func leave(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        slot.pointee.epoch.store(ReaderSlot.idle, ordering: .releasing)
    }

    /// The minimum of `index` and all pinned indexes; call under the store's lock.
    func oldestPin(atMost index: UInt64) -> UInt64 {
        var oldest = index
        for position in 0..<used.load(ordering: .relaxed) {
            oldest = min(oldest, slots[position].pin.load(ordering: .sequentiallyConsistent))
        }
        return oldest
    }

    /// Whether a reader that works in steps has pinned a state.
    var hasLongPin: Bool {
        (0..<used.load(ordering: .relaxed)).contains {
            slots[$0].isLong.load(ordering: .relaxed)
                && slots[$0].pin.load(ordering: .relaxed) != ReaderSlot.idle
        }
    }

    /// Leaves the epoch between two steps of a read, whose pin stays.
    func suspend(_ slot: UnsafeMutablePointer<ReaderSlot>) {
        slot.pointee.isLong.store(true, ordering: .relaxed)
        leave(slot)
    }

    /// All pinned indexes below `index`, ascending; call under the store's lock.
    func pins(below index: UInt64) -> [UInt64] {
        var pins: [UInt64] = []
        for position in 0..<used.load(ordering: .relaxed) {
            let pin = slots[position].pin.load(ordering: .sequentiallyConsistent)
            if pin < index { pins.append(pin) }
        }
        pins.sort()
        return pins
    }

    /// Starts a new epoch, and returns it with the oldest epoch that a reader is still in; call under the store's lock.
    ///
    /// Buffers that were unlinked before the epoch `oldest` can be freed.
    func advance() -> (now: UInt64, oldest: UInt64) {
        let now = epoch.wrappingAdd(1, ordering: .sequentiallyConsistent).newValue
        var oldest = now
        for position in 0..<used.load(ordering: .relaxed) {
            oldest = min(oldest, slots[position].epoch.load(ordering: .sequentiallyConsistent))
        }
        return (now, oldest)
    }
}
