// ScriptedWorker.swift: a query worker that sends fixed bytes, and database pages held in an array.
// Belongs here: the stand-ins. Never here: expectations; the fuzzers use this file too.

import Storage
import Synchronization

@testable import Query

/// Sends its script, whatever it receives, and then appears to have crashed.
final class ScriptedWorker: QueryWorker {
    static let crash = QueryFailure.crashed("the script ended")

    private let script: Mutex<ArraySlice<UInt8>>
    let isKilled = Atomic<Bool>(false)
    let isReaped = Atomic<Bool>(false)

    init(_ script: [UInt8]) {
        self.script = Mutex(script[...])
    }

    func start() {}
    func write(_ bytes: [UInt8]) -> Bool { true }

    func read(count: Int) -> [UInt8]? {
        precondition(count <= Query.partBytesMax, "the member would allocate \(count) bytes")
        return script.withLock { rest in
            guard count <= rest.count else { return nil }
            defer { rest = rest.dropFirst(count) }
            return Array(rest.prefix(count))
        }
    }

    func kill() { isKilled.store(true, ordering: .relaxed) }
    func exitReason() -> QueryFailure { Self.crash }
    func reap() { isReaped.store(true, ordering: .relaxed) }
}

/// A database image; reading beyond it traps.
final class ArrayPages: PageSource {
    private let image: [UInt8]
    private(set) var readCount = 0

    init(_ image: [UInt8]) {
        self.image = image
    }

    var pageCount: UInt32 { UInt32(image.count / PageLimits.pageBytes) }

    func read(from first: UInt32, count: Int) -> [UInt8] {
        readCount += 1
        let start = (Int(first) - 1) * PageLimits.pageBytes
        return Array(image[start..<start + count * PageLimits.pageBytes])
    }
}
