// WorkerProtocol.swift: the frames between a member and the worker that executes one of its queries.
// Belongs here: frame kinds, their size limits, the interface to a worker. Never here: processes (Server/QueryWorker).
//
//   member: job      worker: (read | part)* (done | refused | limitExceeded)      member, after each read: pages
//
// A frame is one byte for its kind, a 32-bit little-endian length, and the payload.

internal import Storage

/// A blocking byte stream.
package protocol WorkerStream {
    /// Writes all bytes; false if the other side is gone.
    func write(_ bytes: [UInt8]) -> Bool
    /// Reads exactly `count` bytes; nil if the stream ends before.
    func read(count: Int) -> [UInt8]?
}

/// An isolated worker that runs one query, and the stream to it.
///
/// Only `kill` may be called concurrently with other methods.
package protocol QueryWorker: WorkerStream, Sendable {
    func start() throws(QueryFailure)
    /// Terminates the worker without waiting, and makes its stream fail; it also prevents a later start.
    func kill()
    /// Waits for a worker whose stream has ended, and returns why it ended.
    func exitReason() -> QueryFailure
    /// Kills the worker if it still runs, waits for it and releases its resources; may be called repeatedly.
    func reap()
}

/// One message in either direction.
package struct WorkerFrame {
    /// Must change with the frame format: a worker may be of a newer release if the executable was replaced on disk.
    package static let protocolVersion = 1

    enum Kind: UInt8 {
        /// To the worker: an encoded `QueryJob`.
        case job = 1
        /// To the worker: the first page that it requested, and possibly the following ones.
        case pages
        /// To the member: a page number and a count, 32 bits each.
        case read
        /// To the member: a response message for the client.
        case part
        case done
        /// To the member: the reason of a `QueryFailure` with the same name.
        case refused, limitExceeded

        /// The maximum size of the payload if a worker sends it; nil if no worker does.
        var bytesMaxFromWorker: Int? {
            switch self {
            case .job, .pages: nil
            case .read: 8
            case .part: Query.partBytesMax
            case .done: 0
            case .refused, .limitExceeded: WorkerFrame.reasonBytesMax
            }
        }
    }

    static let headerBytes = 5
    /// Large enough for the engine's longest error text with every byte escaped.
    static let reasonBytesMax = 8192
    /// Larger payloads are written separately from their header, which saves a copy.
    private static let joinedBytesMax = ReadAhead.batchPagesMax * PageLimits.pageBytes

    let kind: Kind
    let payload: [UInt8]

    init(kind: Kind, payload: [UInt8] = []) {
        self.kind = kind
        self.payload = payload
    }

    /// Writes the frame; returns false if the other side is gone.
    func write(to stream: any WorkerStream) -> Bool {
        let header = [kind.rawValue] + Self.bytes(of: UInt32(payload.count))
        guard payload.count > Self.joinedBytesMax else { return stream.write(header + payload) }
        return stream.write(header) && stream.write(payload)
    }

    static func bytes(of number: UInt32) -> [UInt8] {
        withUnsafeBytes(of: number.littleEndian) { Array($0) }
    }

    static func number(in bytes: [UInt8], at offset: Int) -> Int {
        bytes.withUnsafeBytes {
            Int(UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
        }
    }
}
