// Instruments.swift: counters and gauges.
// Belongs here: cheap updates from any thread (one relaxed atomic). Never here: names and text (MetricRegistry.swift).
// All additions wrap, because clients influence the amounts and an overflow must not crash the process.

import Synchronization

/// A monotonically increasing metric; thread-safe.
final class Counter: Sendable {
    private let stored = Atomic<UInt64>(0)
    private let source = Mutex<Source?>(nil)

    /// Boxes the closure, because each read of a bare closure through a `Mutex` wraps it in another thunk.
    ///
    /// Without the box, calling the closure overflows the stack after several hundred thousand scrapes.
    private struct Source {
        let read: @Sendable () -> UInt64
    }

    func increment(by amount: UInt64 = 1) { stored.wrappingAdd(amount, ordering: .relaxed) }

    /// Adds an external count to this counter, read at each scrape.
    ///
    /// - Parameter read: called on the scraping thread; must not block on other threads.
    func bind(_ read: @escaping @Sendable () -> UInt64) {
        source.withLock { $0 = Source(read: read) }
    }

    /// The stored count plus the bound count, if any.
    var value: UInt64 {
        let source = source.withLock { $0 }
        return stored.load(ordering: .relaxed) &+ (source?.read() ?? 0)
    }
}

/// A metric that can rise and fall; thread-safe.
final class Gauge: Sendable {
    private let stored = Atomic<Int64>(0)
    private let source = Mutex<Source?>(nil)

    /// Boxes the closure for the same reason as `Counter.Source`.
    private struct Source {
        let read: @Sendable () -> Double
    }

    func set(_ value: Int64) { stored.store(value, ordering: .relaxed) }

    func add(_ amount: Int64) { stored.wrappingAdd(amount, ordering: .relaxed) }

    /// Computes the value at each scrape, instead of using the stored value.
    ///
    /// - Parameter read: called on the scraping thread; must not block on other threads.
    func bind(_ read: @escaping @Sendable () -> Double) {
        source.withLock { $0 = Source(read: read) }
    }

    var value: Double {
        let source = source.withLock { $0 }
        return source?.read() ?? Double(stored.load(ordering: .relaxed))
    }
}
