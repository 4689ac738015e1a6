// MemoryAllowance.swift: limits the memory that SQLite may allocate for one task.
// Belongs here: counting a thread's allocations, and refusing the excess. Never here: the size of the limit (Query/).
// Source: sqlite.org/c3ref/mem_methods.html. SQLite's own limit is not used, because it is process-wide and takes a
// lock for each allocation. A refused allocation fails the statement with SQLITE_NOMEM; the connection stays usable.

internal import CSQLite
internal import Glibc

/// The remaining memory budget of one task, such as a query; the task may move between threads.
///
/// Only one thread at a time may use it. Allocations outside `use` are not counted.
package final class MemoryAllowance {
    private let remaining: UnsafeMutablePointer<Int>

    package init(byteCount: Int) {
        remaining = .allocate(capacity: 1)
        remaining.initialize(to: byteCount)
    }

    deinit {
        remaining.deallocate()
    }

    /// Charges SQLite's allocations on this thread to the allowance while `body` runs.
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

    /// SQLite's default allocator; written once by `install`, before any connection is opened.
    nonisolated(unsafe) private static let system = {
        let system = UnsafeMutablePointer<sqlite3_mem_methods>.allocate(capacity: 1)
        system.initialize(to: sqlite3_mem_methods())
        return system
    }()

    @inline(__always)
    private static var current: UnsafeMutablePointer<Int>? {
        pthread_getspecific(key)?.assumingMemoryBound(to: Int.self)
    }

    /// Wraps SQLite's allocator with the accounting and returns a result code; call before opening any connection.
    static func install() -> Int32 {
        let code = martlet_sqlite_get_allocator(system)
        guard code == SQLITE_OK else { return code }
        var methods = system.pointee
        methods.xMalloc = { count in
            let system = MemoryAllowance.system
            guard let remaining = MemoryAllowance.current else {
                return system.pointee.xMalloc(count)
            }
            guard remaining.pointee >= Int(count), let allocation = system.pointee.xMalloc(count)
            else {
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
