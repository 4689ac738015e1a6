// PeerFrame.swift: encodes and decodes the frames of a peer connection.
// Belongs here: framing and checksums. Never here: the meaning of frame kinds.
// A frame that arrives in one read is a slice of the read buffer. Any other frame is copied once, into a buffer of its
// full length, so memory use stays below the frame limit plus one read.

import NIOCore

typealias PeerOutgoing = (kind: UInt8, payload: [UInt8])

/// A received frame whose length and checksum are verified.
struct PeerIncoming: Equatable {
    var kind: UInt8
    var payload: ByteBuffer
}

struct PeerFrameDecoder {
    private let frameBytesMax: Int
    /// Received bytes that are not parsed yet.
    private var input = ByteBuffer()
    /// The bytes of an incomplete frame, including its header.
    private var partial = ByteBuffer()

    init(frameBytesMax: Int) {
        self.frameBytesMax = frameBytesMax
    }

    var isInsideFrame: Bool { partial.readableBytes + input.readableBytes > 0 }

    mutating func append(_ bytes: ByteBuffer) {
        if input.readableBytes == 0 {
            input = bytes
        } else {
            input.writeImmutableBuffer(bytes)
        }
    }

    /// Returns the next frame; nil if it has not fully arrived.
    mutating func next() throws(PeerFault) -> PeerIncoming? {
        if partial.readableBytes == 0 {
            guard input.readableBytes > 0 else { return nil }
            let length = try frameLength(of: input)
            if let length, input.readableBytes >= PeerWire.frameHeaderBytes + length {
                return try check(&input, length: length)
            }
            partial.clear(minimumCapacity: PeerWire.frameHeaderBytes + (length ?? 0))
        }
        fill(to: PeerWire.frameHeaderBytes)
        if let length = try frameLength(of: partial) {
            partial.reserveCapacity(PeerWire.frameHeaderBytes + length)
            fill(to: PeerWire.frameHeaderBytes + length)
            if partial.readableBytes == PeerWire.frameHeaderBytes + length {
                var frame = ByteBuffer()
                swap(&frame, &partial)
                return try check(&frame, length: length)
            }
        }
        // Release the read buffer as soon as it is consumed.
        if input.readableBytes == 0 { input = ByteBuffer() }
        return nil
    }

    /// Moves bytes from `input` until `partial` has `count` bytes.
    private mutating func fill(to count: Int) {
        let missing = min(count - partial.readableBytes, input.readableBytes)
        guard missing > 0, var chunk = input.readSlice(length: missing) else { return }
        partial.writeBuffer(&chunk)
    }

    /// The length of kind and payload; nil until the frame's header has arrived.
    private func frameLength(of buffer: ByteBuffer) throws(PeerFault) -> Int? {
        let start = buffer.readerIndex
        guard
            let length = buffer.getInteger(at: start, endianness: .little, as: UInt32.self)
        else { return nil }
        guard length > 0 else { throw .empty }
        guard length <= frameBytesMax else {
            // "MART", the start of a hello, read as a little-endian length.
            if length == 0x5452_414D { throw .secondHello }
            throw .tooLong(bytes: Int(length), max: frameBytesMax)
        }
        return buffer.readableBytes >= PeerWire.frameHeaderBytes ? Int(length) : nil
    }

    private func check(
        _ buffer: inout ByteBuffer, length: Int
    ) throws(PeerFault) -> PeerIncoming {
        buffer.moveReaderIndex(forwardBy: 4)
        guard let sum = buffer.readInteger(endianness: .little, as: UInt32.self),
            PeerWire.checksum(buffer, at: buffer.readerIndex, count: length) == sum
        else { throw .checksum }
        guard let kind = buffer.readInteger(as: UInt8.self),
            let payload = buffer.readSlice(length: length - 1)
        else { preconditionFailure("a frame of \(length) bytes lost some") }
        guard kind != PeerWire.pingKind || length == 1 else { throw .pingWithPayload }
        return PeerIncoming(kind: kind, payload: payload)
    }
}

enum PeerFrameEncoder {
    /// Bytes of a frame on the wire.
    static func count(_ frame: PeerOutgoing) -> Int {
        PeerWire.frameHeaderBytes + 1 + frame.payload.count
    }

    /// Encodes a frame, copying its payload once, straight into `buffer`.
    static func write(_ frame: PeerOutgoing, to buffer: inout ByteBuffer) {
        let kind = frame.kind
        let first = withUnsafeBytes(of: kind) { PeerWire.checksum($0) }
        let sum = frame.payload.withUnsafeBytes { PeerWire.checksum($0, after: first) }
        buffer.writeInteger(UInt32(frame.payload.count + 1), endianness: .little)
        buffer.writeInteger(sum, endianness: .little)
        buffer.writeInteger(kind)
        buffer.writeBytes(frame.payload)
    }
}
