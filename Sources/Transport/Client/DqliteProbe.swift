// DqliteProbe.swift: detects whether a server is dqlite.
// Belongs here: the probe and its response header. Never here: acting on the result.
// Source: dqlite's wire protocol (dqlite.io/docs). The client sends version 1 (u64), then a leader request: body length
// in words (u32), type 0, schema 0, 2 unused bytes, an 8-byte body. The response has the same header layout, with type
// 0 (failure) or 1 (a node).

/// Probes a server with dqlite's wire protocol.
public enum DqliteProbe {
    private static let request: [UInt8] =
        [1, 0, 0, 0, 0, 0, 0, 0] + [1, 0, 0, 0, 0, 0, 0, 0] + [UInt8](repeating: 0, count: 8)
    private static let headerBytes = 8
    private static let wordsMax = 1024

    /// Whether the server responds like dqlite; false if it does not respond at all.
    public static func isServed(at target: ClientTarget) -> Bool {
        do throws(ClientError) {
            let socket = try ClientSocket(to: target)
            let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 512, alignment: 8)
            defer { buffer.deallocate() }
            buffer.copyBytes(from: request)
            try socket.write(UnsafeRawBufferPointer(rebasing: buffer[..<request.count]))
            var response: [UInt8] = []
            while response.count < headerBytes {
                guard let count = try socket.read(into: buffer), count > 0 else { return false }
                response += buffer[..<count]
            }
            return isResponse(response)
        } catch {
            return false
        }
    }

    /// Whether `bytes` start with a plausible dqlite response header.
    static func isResponse(_ bytes: [UInt8]) -> Bool {
        guard bytes.count >= headerBytes else { return false }
        let words = Int(bytes[0]) | Int(bytes[1]) << 8 | Int(bytes[2]) << 16 | Int(bytes[3]) << 24
        return (1...wordsMax).contains(words) && bytes[4] <= 1 && bytes[5] <= 1
    }
}
