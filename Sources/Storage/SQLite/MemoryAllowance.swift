// MemoryAllowance.swift: how much memory SQLite may take for one piece of work.
// Belongs here: counting what a thread takes, and refusing more. Never here: how much that is (Query/).
// Source: sqlite.org/c3ref/mem_methods.html. SQLite's own limit is one for the whole process, and costs a lock for each
// allocation. What is refused ends a statement with SQLITE_NOMEM, and leaves its connection whole.

internal import CSQLite
internal import Glibc

/// Memory that SQLite may still take for one piece of work, whichever thread does it.
///
/// One thread at a time may use it. Work without an allowance is not counted.
package final class MemoryAllowance {
    private let remaining: UnsafeMutablePointer<Int>

    /// Allows so many bytes at one time.
    package init(byteCount: Int) {
        remaining = .allocate(capacity: 1)
        remaining.initialize(to: byteCount)
    }

    deinit {
        remaining.deallocate()
    }

    /// Counts what SQLite takes on this thread during `body`.
    package func use<Result, Failure: Error>(
        _ body: () throws(Failure) -> Result
    ) throws(Failure) -> Result {
        pthread_setspecific(Self.key, remaining)
        defer { pthread_setspecific(Self.key, nil) }
        return try body()
    }

    private static let key: pthread_key_t = {
        var key = pthread_key_t()
        let code = pthread_key_create(&key, nil)
        precondition(code == 0, "pthread_key_create: \(code)")
        return key
    }()

    /// SQLite's own functions, filled in by `install`.
    nonisolated(unsafe) private static let system = {
        let system = UnsafeMutablePointer<sqlite3_mem_methods>.allocate(capacity: 1)
        system.initialize(to: sqlite3_mem_methods())
        return system
    }()

    @inline(__always)
    private static var current: UnsafeMutablePointer<Int>? {
        pthread_getspecific(key)?.assumingMemoryBound(to: Int.self)
    }

    /// Puts the counting in front of SQLite's own functions, before any connection is opened; returns a result code.
    static func install() -> Int32 {
        let code = martlet_sqlite_get_allocator(system)
        guard code == SQLITE_OK else { return code }
        var methods = system.pointee
        methods.xMalloc = { count in
            let system = MemoryAllowance.system
            guard let remaining = MemoryAllowance.current else { return system.pointee.xMalloc(count) }
            guard remaining.pointee >= Int(count), let allocation = system.pointee.xMalloc(count) else {
                return nil
            }
            remaining.pointee -= Int(system.pointee.xSize(allocation))
            return allocation
        }
        methods.xFree = { memory in
            let system = MemoryAllowance.system
            if let remaining = MemoryAllowance.current {
                remaining.pointee += Int(system.pointee.xSize(memory))
            }
            system.pointee.xFree(memory)
        }
        methods.xRealloc = { memory, count in
            let system = MemoryAllowance.system
            guard let remaining = MemoryAllowance.current else {
                return system.pointee.xRealloc(memory, count)
            }
            let former = Int(system.pointee.xSize(memory))
            guard remaining.pointee + former >= Int(count),
                let allocation = system.pointee.xRealloc(memory, count)
            else { return nil }
            remaining.pointee += former - Int(system.pointee.xSize(allocation))
            return allocation
        }
        return withUnsafePointer(to: methods) { martlet_sqlite_set_allocator($0) }
    }
}
