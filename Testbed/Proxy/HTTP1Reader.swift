// HTTP1Reader.swift: splits one direction of an HTTP/1.1 connection into heads and bodies.
// Belongs here: framing. Never here: validation, which is left to the member.
// Source: RFC 9112. NIO's parser needs a channel pipeline, which is bound to a thread, unlike the main actor.

struct HTTP1Reader {
    enum Part {
        /// The words of the first line, and the fields by their names in lower case.
        case head([String], [String: String])
        case body(ArraySlice<UInt8>)
        case end
    }

    private enum State {
        case head
        /// The bytes that remain of the body or the chunk.
        case body(Int, isChunk: Bool)
        case chunkSize
        case trailers
        case unreadable
    }

    private static let headBytesMax = 1 << 20

    private var state = State.head
    private var line: [UInt8] = []
    private var lines: [String] = []
    private var headBytes = 0

    var isUnreadable: Bool { if case .unreadable = state { true } else { false } }

    mutating func read(_ bytes: [UInt8]) -> [Part] {
        var (rest, parts) = (bytes[...], [Part]())
        while !rest.isEmpty, !isUnreadable {
            if case .body(let count, let isChunk) = state {
                let chunk = rest.prefix(count)
                rest = rest.dropFirst(chunk.count)
                parts.append(.body(chunk))
                state = .body(count - chunk.count, isChunk: isChunk)
                if chunk.count == count { state = isChunk ? .chunkSize : end(&parts) }
            } else if let byte = rest.popFirst(), byte != UInt8(ascii: "\r") {
                if byte == UInt8(ascii: "\n") { takeLine(&parts) } else { line.append(byte) }
                if headBytes + line.count > Self.headBytesMax { state = .unreadable }
            }
        }
        return parts
    }

    private func end(_ parts: inout [Part]) -> State {
        parts.append(.end)
        return .head
    }

    private mutating func takeLine(_ parts: inout [Part]) {
        let text = String(decoding: line, as: UTF8.self)
        line = []
        switch state {
        case .head where !text.isEmpty:
            lines.append(text)
            headBytes += text.utf8.count
        case .head where !lines.isEmpty: takeHead(&parts)
        // Empty lines are skipped, since one ends each chunk.
        case .chunkSize where !text.isEmpty:
            let size = Int(text.prefix { $0.isHexDigit }, radix: 16)
            state = size.map { $0 == 0 ? .trailers : .body($0, isChunk: true) } ?? .unreadable
        case .trailers where text.isEmpty: state = end(&parts)
        default: break
        }
    }

    private mutating func takeHead(_ parts: inout [Part]) {
        let words = lines[0].split(separator: " ").map { String($0) }
        var fields: [String: String] = [:]
        for pair in lines.dropFirst().map({ $0.split(separator: ":", maxSplits: 1) })
        where pair.count == 2 {
            fields[pair[0].lowercased()] = String(pair[1].drop { $0 == " " })
        }
        (lines, headBytes) = ([], 0)
        guard words.count >= 2, words[1] != "101" else { return state = .unreadable }
        guard words[1] != "100" else { return }
        parts.append(.head(words, fields))
        if fields["transfer-encoding"]?.lowercased() == "chunked" {
            state = .chunkSize
        } else if let length = Int(fields["content-length"] ?? ""), length > 0 {
            state = .body(length, isChunk: false)
        } else {
            let lastsUntilClose = words[1] == "200" && fields["content-length"] == nil
            state = lastsUntilClose ? .body(.max, isChunk: false) : end(&parts)
        }
    }
}
