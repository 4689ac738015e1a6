// Probe.swift: two threads increment counters under a Mutex or, if there is an argument, under a faulty lock.
// Belongs here: the proof that the sanitizer's settings find a race and accept a lock. Never here: Martlet's code.

import Glibc
import Synchronization

enum Counter {
    /// Guarded by `lock`, or by `isTaken` in the faulty variant.
    nonisolated(unsafe) static var values = [0]
    static let lock = Mutex(())
    static let isTaken = Atomic(false)
    static let isRacy = CommandLine.arguments.count > 1

    /// Sleeps between the read and the write, so that the lock is contended.
    static func increment() {
        let old = values
        usleep(100)
        values = old.map { $0 + 1 }
    }

    /// Works on amd64 but not on arm64, because the store is relaxed instead of releasing.
    static func incrementUnderFaultyLock() {
        while isTaken.exchange(true, ordering: .acquiring) { usleep(100) }
        increment()
        isTaken.store(false, ordering: .relaxed)
    }

    static func run() {
        for _ in 0..<200 {
            if isRacy { incrementUnderFaultyLock() } else { lock.withLock { _ in increment() } }
        }
    }
}

var thread = pthread_t()
pthread_create(
    &thread, nil,
    { _ in
        Counter.run()
        return nil
    }, nil)
Counter.run()
pthread_join(thread, nil)
