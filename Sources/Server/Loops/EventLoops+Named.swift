// EventLoops+Named.swift: event loops whose threads are named after their job.
// Belongs here: creating them. Never here: what runs on them.

internal import Machine
internal import NIOCore
internal import NIOPosix

extension MultiThreadedEventLoopGroup {
    /// - Parameter name: what `top -H` shows, in at most 15 bytes.
    static func named(_ name: String, count: Int = 1) -> MultiThreadedEventLoopGroup {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: count)
        for loop in group.makeIterator() { loop.execute { SystemThread.setName(name) } }
        return group
    }
}
