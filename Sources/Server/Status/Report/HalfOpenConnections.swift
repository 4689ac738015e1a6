// HalfOpenConnections.swift: hosts whose connection attempts arrive, but never complete.
// Belongs here: reading the kernel's tables of TCP sockets. Never here: what it means for members (Diagnostics).
// Why: if packets are lost in one direction, connections fail in both. Only these sockets tell which direction it is.
// Source: proc_net(5). An address is written as 32-bit words in the host's byte order.

internal import Glibc
internal import Host

enum HalfOpenConnections {
    private static let synReceived: Substring = "03"

    /// The remote addresses of the sockets in state SYN_RECV on the given local ports.
    static func hosts(at ports: [Int]) -> [String] {
        ["/proc/net/tcp", "/proc/net/tcp6"].flatMap {
            hosts(in: KernelFile.text(of: $0), at: ports)
        }
    }

    /// Extracts the remote addresses of SYN_RECV sockets from the contents of /proc/net/tcp or tcp6.
    static func hosts(in table: String, at ports: [Int]) -> [String] {
        table.split(separator: "\n").compactMap { line in
            let fields = line.split(separator: " ", maxSplits: 4)
            guard fields.count > 3, fields[3] == synReceived,
                let port = Int(fields[1].suffix(4), radix: 16), ports.contains(port)
            else { return nil }
            return address(Array(fields[2].prefix { $0 != ":" }))
        }
    }

    private static func address(_ digits: [Character]) -> String? {
        var words = stride(from: 0, to: digits.count - 7, by: 8).compactMap {
            UInt32(String(digits[$0..<$0 + 8]), radix: 16)
        }
        // A dual-stack socket shows IPv4 addresses as ::ffff:a.b.c.d.
        if words.starts(with: [0, 0, UInt32(0xffff).bigEndian]) { words.removeFirst(3) }
        guard words.count == 1 || words.count == 4 else { return nil }
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard
            inet_ntop(words.count == 1 ? AF_INET : AF_INET6, words, &text, socklen_t(text.count))
                != nil
        else { return nil }
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
