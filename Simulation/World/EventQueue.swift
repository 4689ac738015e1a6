// EventQueue.swift: the priority queue of scheduled events.
// Belongs here: the heaps. Never here: executing events.
// Invariant: events with the same time run in insertion order. The heaps hold only integers; actions stay in slots.

enum EventAction {
    case closure(() -> Void)
    /// Runs a closure on the node's process with this number, unless that process has exited.
    case process(SimulatedNode, number: Int, (MemberProcess) -> Void)
    /// Wakes the process if its timer is due.
    case wake(SimulatedNode, number: Int)
    /// Delivers a packet, unless the connection on which it was sent has been replaced.
    case arrival(Packet, Link, epoch: UInt32, isOutbound: Bool)
}

/// Scheduled events, ordered by time.
///
/// Most events are due soon. They go into a separate small heap, where they need not be sifted past the many long
/// timers, such as client timeouts.
final class EventQueue {
    /// Events due within this time of their insertion go into the `near` heap.
    private static let nearMicroseconds: UInt64 = 20_000

    private var near = EventHeap()
    private var far = EventHeap()
    /// The events' actions, indexed by slot; free slots are uninitialized.
    private var slots: UnsafeMutablePointer<EventAction>
    /// A stack of the free slots.
    private var free: UnsafeMutablePointer<Int>
    private var capacity = 1024
    private var count = 0
    private var added: UInt64 = 0
    /// The time of the most recently removed event.
    private var time: UInt64 = 0

    init() {
        slots = .allocate(capacity: capacity)
        free = .allocate(capacity: capacity)
        for slot in 0..<capacity { free[slot] = slot }
    }

    deinit {
        removeAll()
        near.deallocate()
        far.deallocate()
        slots.deallocate()
        free.deallocate()
    }

    var nextTime: Moment? {
        guard count > 0 else { return nil }
        return Moment(microseconds: isNearFirst ? near.first.time : far.first.time)
    }

    private var isNearFirst: Bool {
        guard !near.isEmpty else { return false }
        return far.isEmpty || near.first < far.first
    }

    func add(at moment: Moment, _ action: consuming EventAction) {
        if count == capacity { grow() }
        added += 1
        let slot = free[capacity - count - 1]
        count += 1
        (slots + slot).initialize(to: action)
        let event = EventHeap.Event(time: moment.microseconds, number: added, slot: slot)
        if event.time <= time + Self.nearMicroseconds { near.add(event) } else { far.add(event) }
    }

    func removeFirst() -> EventAction {
        precondition(count > 0, "no event is left")
        let event = isNearFirst ? near.removeFirst() : far.removeFirst()
        time = event.time
        return take(event.slot)
    }

    private func take(_ slot: Int) -> EventAction {
        count -= 1
        free[capacity - count - 1] = slot
        return (slots + slot).move()
    }

    func removeAll() {
        // Releasing an action can run deinitializers that schedule further events.
        while let event = near.removeLast() ?? far.removeLast() { _ = take(event.slot) }
    }

    private func grow() {
        let larger = UnsafeMutablePointer<EventAction>.allocate(capacity: 2 * capacity)
        larger.moveInitialize(from: slots, count: capacity)
        slots.deallocate()
        slots = larger
        free.deallocate()
        free = .allocate(capacity: 2 * capacity)
        for position in 0..<capacity { free[position] = capacity + position }
        capacity *= 2
    }
}

/// A min-heap of events, ordered by time and then by insertion order.
private struct EventHeap {
    struct Event {
        let time: UInt64
        let number: UInt64
        let slot: Int

        @inline(__always)
        static func < (left: Event, right: Event) -> Bool {
            left.time != right.time ? left.time < right.time : left.number < right.number
        }
    }

    /// Children per node; a 4-ary heap is shallower than a binary heap, and siblings are adjacent in memory.
    private static let arity = 4

    private var events = UnsafeMutablePointer<Event>.allocate(capacity: 256)
    private var capacity = 256
    private var count = 0

    func deallocate() { events.deallocate() }

    var isEmpty: Bool { count == 0 }

    /// The earliest event; the heap must not be empty.
    var first: Event { events[0] }

    mutating func add(_ event: Event) {
        if count == capacity { grow() }
        var position = count
        count += 1
        while position > 0 {
            let parent = (position - 1) / Self.arity
            guard event < events[parent] else { break }
            events[position] = events[parent]
            position = parent
        }
        events[position] = event
    }

    mutating func removeFirst() -> Event {
        let first = events[0]
        count -= 1
        if count > 0 { siftDown(events[count]) }
        return first
    }

    /// Removes an arbitrary event; returns nil if the heap is empty.
    mutating func removeLast() -> Event? {
        guard count > 0 else { return nil }
        count -= 1
        return events[count]
    }

    private mutating func siftDown(_ event: Event) {
        var position = 0
        while true {
            var child = Self.arity * position + 1
            guard child < count else { break }
            let end = min(child + Self.arity, count)
            var smallest = child
            child += 1
            while child < end {
                if events[child] < events[smallest] { smallest = child }
                child += 1
            }
            guard events[smallest] < event else { break }
            events[position] = events[smallest]
            position = smallest
        }
        events[position] = event
    }

    private mutating func grow() {
        let larger = UnsafeMutablePointer<Event>.allocate(capacity: 2 * capacity)
        larger.moveInitialize(from: events, count: count)
        events.deallocate()
        events = larger
        capacity *= 2
    }
}
