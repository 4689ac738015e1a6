// DqliteProbe.swift: whether a server is dqlite's.
// Belongs here: the one question and the head of its answer. Never here: what follows from it.
// Source: dqlite's wire protocol (dqlite.io/docs). The client says version 1 (u64), then asks who leads: length of the
// body in words (u32), type 0, schema 0, unused 2, body 8. An answer has the same head, and here type 0 (failure) or 1
// (a node).

/// Asks in dqlite's own protocol.
public enum DqliteProbe {
    private static let request: [UInt8] =
        [1, 0, 0, 0, 0, 0, 0, 0] + [1, 0, 0, 0, 0, 0, 0, 0] + [UInt8](repeating: 0, count: 8)
    private static let headerBytes = 8
    private static let wordsMax = 1024

    /// Whether what listens there answers as dqlite; false as well if nothing does.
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

    /// Whether bytes begin as an answer to the question.
    static func isResponse(_ bytes: [UInt8]) -> Bool {
        guard bytes.count >= headerBytes else { return false }
        let words = Int(bytes[0]) | Int(bytes[1]) << 8 | Int(bytes[2]) << 16 | Int(bytes[3]) << 24
        return (1...wordsMax).contains(words) && bytes[4] <= 1 && bytes[5] <= 1
    }
}
