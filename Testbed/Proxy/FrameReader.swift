// FrameReader.swift: splits one direction of an HTTP/2 connection into frames, and decodes their headers.
// Belongs here: framing and HPACK. Never here: calls (GRPCObserver.swift).
// Source: RFC 9113, sections 4 and 6. An nghttp2 session would acknowledge pings and settings in the member's stead.

import CNGHTTP2

/// One frame, or a HEADERS frame with its continuations.
struct Frame {
    enum Content {
        case data(ArraySlice<UInt8>)
        case headers([String: String])
        case reset
        case other
    }

    var bytes: [UInt8]
    let stream: Int
    let endsStream: Bool
    var content = Content.other
}

final class FrameReader {
    private static let headerBytes = 9

    private var buffer: [UInt8] = []
    /// A HEADERS frame whose block is not complete.
    private var begun: Frame?
    private var block: [UInt8] = []
    private var inflater: OpaquePointer?

    init() {
        nghttp2_hd_inflate_new(&inflater)
        // The client and the member negotiate the HPACK table size, so this passive decoder allows a large one.
        nghttp2_hd_inflate_change_table_size(inflater, 1 << 24)
    }

    isolated deinit { nghttp2_hd_inflate_del(inflater) }

    func read(_ bytes: some Sequence<UInt8>) -> [Frame] {
        buffer += bytes
        var frames: [Frame] = []
        var start = 0
        while buffer.count - start >= Self.headerBytes {
            let end = start + Self.headerBytes + Self.number(buffer[start..<start + 3])
            guard end <= buffer.count else { break }
            if let frame = frame(Array(buffer[start..<end])) { frames.append(frame) }
            start = end
        }
        buffer.removeFirst(start)
        return frames
    }

    private static func number(_ bytes: ArraySlice<UInt8>) -> Int {
        bytes.reduce(0) { $0 << 8 | Int($1) }
    }

    private func frame(_ bytes: [UInt8]) -> Frame? {
        func has(_ flag: nghttp2_flag) -> Bool { UInt32(bytes[4]) & flag.rawValue != 0 }
        let type = nghttp2_frame_type(UInt32(bytes[3]))
        let hasContent = type == NGHTTP2_DATA || type == NGHTTP2_HEADERS
        var frame = Frame(
            bytes: bytes, stream: Self.number(bytes[5..<9]) & 0x7FFF_FFFF,
            endsStream: hasContent && has(NGHTTP2_FLAG_END_STREAM))
        var payload = bytes[Self.headerBytes...]
        if hasContent, has(NGHTTP2_FLAG_PADDED), let padding = payload.popFirst() {
            payload = payload.dropLast(Int(padding))
        }
        switch type {
        case NGHTTP2_DATA: frame.content = .data(payload)
        case NGHTTP2_RST_STREAM: frame.content = .reset
        case NGHTTP2_HEADERS, NGHTTP2_CONTINUATION:
            block += payload.dropFirst(hasContent && has(NGHTTP2_FLAG_PRIORITY) ? 5 : 0)
            begun?.bytes += bytes
            frame = begun ?? frame
            begun = has(NGHTTP2_FLAG_END_HEADERS) ? nil : frame
            guard begun == nil else { return nil }
            frame.content = .headers(inflateBlock())
        default: break
        }
        return frame
    }

    private func inflateBlock() -> [String: String] {
        var fields: [String: String] = [:]
        block.withUnsafeBufferPointer { all in
            var offset = 0
            var flags = Int32(0)
            while flags & Int32(NGHTTP2_HD_INFLATE_FINAL.rawValue) == 0 {
                var field = nghttp2_nv()
                let count = nghttp2_hd_inflate_hd2(
                    inflater, &field, &flags, all.baseAddress?.advanced(by: offset),
                    all.count - offset, 1)
                guard count >= 0 else { break }
                offset += count
                guard flags & Int32(NGHTTP2_HD_INFLATE_EMIT.rawValue) != 0 else { continue }
                let name = UnsafeBufferPointer(start: field.name, count: field.namelen)
                let value = UnsafeBufferPointer(start: field.value, count: field.valuelen)
                fields[String(decoding: name, as: UTF8.self)] = String(
                    decoding: value, as: UTF8.self)
            }
        }
        nghttp2_hd_inflate_end_headers(inflater)
        block = []
        return fields
    }
}
