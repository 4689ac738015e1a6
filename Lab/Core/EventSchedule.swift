// EventSchedule.swift: a priority queue of future events, ordered by virtual time.
// Belongs here: the queue. Never here: what events do (CoreWorld.swift).
// Events with the same time run in insertion order.

/// A queue that returns the earliest event first.
struct EventSchedule<Event> {
    private struct Node {
        var time: Int
        var sequence: Int
        var slot: Int

        func isBefore(_ other: Node) -> Bool {
            time != other.time ? time < other.time : sequence < other.sequence
        }
    }

    /// A min-heap of small nodes; the events stay in `slots`, so that sifting does not move them.
    private var heap: [Node] = []
    private var slots: [Event?] = []
    private var free: [Int] = []
    private var added = 0

    /// Adds an event at a time in microseconds.
    mutating func add(at time: Int, _ event: Event) {
        let slot = free.popLast() ?? slots.count
        if slot == slots.count { slots.append(event) } else { slots[slot] = event }
        added += 1
        heap.append(Node(time: time, sequence: added, slot: slot))
        var child = heap.count - 1
        while child > 0, heap[child].isBefore(heap[(child - 1) / 2]) {
            heap.swapAt(child, (child - 1) / 2)
            child = (child - 1) / 2
        }
    }

    var nextTime: Int? { heap.first?.time }

    mutating func removeFirst() -> Event? {
        guard let first = heap.first, let last = heap.popLast() else { return nil }
        if !heap.isEmpty {
            heap[0] = last
            siftDown()
        }
        defer { slots[first.slot] = nil }
        free.append(first.slot)
        return slots[first.slot]
    }

    private mutating func siftDown() {
        var parent = 0
        while true {
            var earliest = parent
            for child in [2 * parent + 1, 2 * parent + 2]
            where child < heap.count && heap[child].isBefore(heap[earliest]) {
                earliest = child
            }
            guard earliest != parent else { return }
            heap.swapAt(parent, earliest)
            parent = earliest
        }
    }
}
