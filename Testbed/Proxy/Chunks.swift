// Chunks.swift: frames a large message of the JSON gateway as etcd does, which some clients cannot read.
// Belongs here: HTTP's chunked coding. Never here: the messages (GatewayObserver.swift).
// Source: etcd writes a message and its newline separately, and Go's net/http joins only the writes that fit into its
// buffer of 2048 bytes (bufferBeforeChunkingSize).

private let joinedBytesMax = 2048
private let lineEnd = Array("\r\n".utf8)

/// Gives the newline after each large message a chunk of its own; bytes that are no whole chunks stay as they are.
func splittingLargeChunks(_ bytes: [UInt8]) -> [UInt8] {
    var output: [UInt8] = []
    var rest = bytes[...]
    while !rest.isEmpty {
        let digits = rest.prefix(8).prefix { $0 != lineEnd[0] }
        let chunk = rest.dropFirst(digits.count + lineEnd.count)
        guard let size = Int(String(decoding: digits, as: UTF8.self), radix: 16), size >= 0,
            chunk.dropFirst(size).starts(with: lineEnd)
        else { return bytes }
        let data = chunk.prefix(size)
        let isSplit = size > joinedBytesMax + 1 && data.last == UInt8(ascii: "\n")
        for part in isSplit ? [data.dropLast(), data.suffix(1)] : [data] {
            output += Array(String(part.count, radix: 16).utf8) + lineEnd + part + lineEnd
        }
        rest = chunk.dropFirst(size + lineEnd.count)
    }
    return output
}
