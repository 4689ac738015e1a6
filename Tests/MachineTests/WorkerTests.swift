// WorkerTests.swift: a worker's wake-ups, and its stop.
// Belongs here: the order of events. Never here: how long anything takes.

import Machine
import Synchronization
import Testing

@Suite struct WorkerTests {
    private static let patienceMilliseconds: UInt64 = 600_000

    @Test("a wake-up before the wait is not lost, and a second start does nothing")
    func earlyWake() {
        let worker = Worker("test")
        let runs = Atomic(0)
        worker.wake()
        for _ in 0..<2 {
            worker.start { if worker.wait() { runs.add(1, ordering: .relaxed) } }
        }
        #expect(worker.join(withinMilliseconds: Self.patienceMilliseconds))
        #expect(runs.load(ordering: .relaxed) == 1)
    }

    @Test(
        "a job that is given during another one runs after it, and so does one that is given later")
    func furtherJobs() {
        let worker = Worker("test")
        let order = Mutex<[Int]>([])
        worker.run {
            worker.run { order.withLock { $0.append(0) } }
            worker.run { order.withLock { $0.append(2) } }
            order.withLock { $0.append(1) }
        }
        #expect(worker.join(withinMilliseconds: Self.patienceMilliseconds))
        worker.run { order.withLock { $0.append(3) } }
        #expect(worker.join(withinMilliseconds: Self.patienceMilliseconds))
        #expect(order.withLock { $0 } == [1, 2, 3])
    }

    @Test("a stop ends a wait without a deadline, and a worker that never started")
    func stop() {
        let worker = Worker("test")
        worker.startRepeating { .max }
        #expect(worker.stop(withinMilliseconds: Self.patienceMilliseconds))
        #expect(Worker("test").stop())
    }

    @Test("a stop gives up on a job that is blocked")
    func blockedJob() {
        let worker = Worker("test")
        let released = StopSignal()
        worker.start { _ = released.pause(until: MonotonicClock.nanoseconds + 600_000_000_000) }
        #expect(!worker.stop(withinMilliseconds: 10))
        released.trigger()
        #expect(worker.join(withinMilliseconds: Self.patienceMilliseconds))
    }
}
