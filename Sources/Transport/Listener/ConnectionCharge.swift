// ConnectionCharge.swift: what one client connection costs in memory, and the size of its read buffer.
// Belongs here: the measured costs, and charging them. Never here: admission (LoopContext+Memory.swift).
// Source: MemoryBudget.md, "Connections". test_memory.py compares the charges with the resident memory.

internal import Calls
import NIOCore

/// The memory charged for a connection until `release` is called.
///
/// It also sizes the channel's read buffer, which NIO keeps for the life of the connection and never shrinks.
final class ConnectionCharge: RecvByteBufferAllocator, @unchecked Sendable {
    // Guarded by the connection's event loop.

    private let memory: MemoryAccount
    private let readBytesMax: Int
    private var readBytes = ConnectionCharge.readBytesMin
    private var protocolBytes: Int
    private var fullReads = 0

    /// The number of full reads that shows a connection to be busy; an occasional large request needs fewer.
    private static let busyReadsMin = 1000
    private static let readBytesMin = 2 << 10

    /// The cost of a connection with its first read buffer, including the kernel's socket.
    ///
    /// - Parameter certificates: the length of the client's certificate chain, which OpenSSL keeps parsed.
    static func bytes(isHTTP2: Bool, isTLS: Bool, certificates: Int) -> Int {
        let kibibytes = 12 + (isHTTP2 ? 10 : 0) + (isTLS ? 16 : 0) + 6 * certificates
        return kibibytes << 10
    }

    /// The charge until the protocol is known: that of the most expensive usual client.
    static func initialBytes(mayBeTLS: Bool) -> Int {
        bytes(isHTTP2: true, isTLS: mayBeTLS, certificates: mayBeTLS ? 2 : 0)
    }

    init(bytes: Int, readBytesMax: Int, to memory: MemoryAccount) {
        self.memory = memory
        self.readBytesMax = readBytesMax
        protocolBytes = bytes
        memory.chargeLongLived(bytes)
    }

    /// Replaces the initial charge with that of the detected protocol.
    func update(bytes: Int) {
        memory.chargeLongLived(bytes - protocolBytes)
        protocolBytes = bytes
    }

    func release() {
        memory.chargeLongLived(-(protocolBytes + readBytes - Self.readBytesMin))
        protocolBytes = 0
        readBytes = Self.readBytesMin
    }

    func nextBufferSize() -> Int? { readBytes }

    func buffer(allocator: ByteBufferAllocator) -> ByteBuffer {
        allocator.buffer(capacity: readBytes)
    }

    /// Doubles the read buffer if a read has filled it, unless memory is better spent on further connections.
    func record(actualReadBytes: Int) -> Bool {
        guard actualReadBytes >= readBytes, readBytes < readBytesMax else { return false }
        fullReads += 1
        guard
            fullReads >= Self.busyReadsMin
                ? memory.admits(connection: readBytes)
                : memory.admits(longLived: readBytes, isLightlyLoaded: false)
        else { return false }
        memory.chargeLongLived(readBytes)
        readBytes *= 2
        return true
    }
}
