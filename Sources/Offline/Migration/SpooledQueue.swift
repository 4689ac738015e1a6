// SpooledQueue.swift: a queue of messages that overflows from memory into temporary files.
// Belongs here: storing messages in order. Never here: what they mean (Standby).

internal import Etcd

/// First in, first out; confined to one thread.
package final class SpooledQueue {
    /// A part of the overflow, which is freed once it has been read.
    private struct Segment {
        let file: ScratchFile
        let input: InputFile
        var readOffset: UInt64 = 0
        var writeOffset: UInt64 = 0
    }

    private static let segmentBytes: UInt64 = 64 << 20
    private static let lengthBytes = MemoryLayout<UInt64>.size

    private let name: String
    private let siblingPath: String
    private let memoryBytesMax: Int
    private let diskBytesMax: UInt64
    /// The oldest messages; those before `head` have been taken.
    private var messages: [[UInt8]] = []
    private var head = 0
    private var memoryBytes = 0
    private var segments: [Segment] = []

    /// - Parameter name: what the messages are, for errors.
    package init(of name: String, beside path: String, memoryBytesMax: Int, diskBytesMax: UInt64) {
        self.name = name
        siblingPath = path
        self.memoryBytesMax = memoryBytesMax
        self.diskBytesMax = diskBytesMax
    }

    package var isEmpty: Bool { messages.isEmpty && segments.isEmpty }

    package func append(_ message: [UInt8]) throws(CommandError) {
        if isEmpty || segments.isEmpty && memoryBytes + message.count <= memoryBytesMax {
            memoryBytes += message.count
            return messages.append(message)
        }
        var segment = try writableSegment()
        let length = withUnsafeBytes(of: UInt64(message.count)) { Array($0) }
        try Bytes(length + message).withUnsafeBytes { (bytes) throws(CommandError) in
            try segment.file.write(bytes, at: segment.writeOffset)
            segment.writeOffset += UInt64(bytes.count)
        }
        if segments.last?.file === segment.file { segments.removeLast() }
        segments.append(segment)
    }

    private func writableSegment() throws(CommandError) -> Segment {
        if let last = segments.last, last.writeOffset < Self.segmentBytes { return last }
        let file = try ScratchFile(for: name, beside: siblingPath)
        guard UInt64(segments.count) * Self.segmentBytes < diskBytesMax,
            file.freeBytes ?? .max > Self.segmentBytes + ScratchFile.reserveBytes
        else { throw .refused("\(name) exceed the space for temporary files") }
        return Segment(file: file, input: try file.reader())
    }

    package func popFirst() throws(CommandError) -> [UInt8]? {
        if head < messages.count {
            let message = messages[head]
            messages[head] = []
            head = head + 1
            // The bytes count until the array is emptied, which bounds its length too.
            if head == messages.count {
                messages = []
                head = 0
                memoryBytes = 0
            }
            return message
        }
        guard let segment = segments.first else { return nil }
        let start = segment.readOffset + UInt64(Self.lengthBytes)
        let length = try segment.input.bytes(at: segment.readOffset, Self.lengthBytes)
            .withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }
        let message = length == 0 ? [] : try segment.input.bytes(at: start, Int(length))
        segments[0].readOffset = start + length
        if start + length == segment.writeOffset { segments.removeFirst() }
        return message
    }
}
