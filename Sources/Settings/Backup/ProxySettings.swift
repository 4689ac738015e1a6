// ProxySettings.swift: HTTPS_PROXY, HTTP_PROXY and NO_PROXY, for the requests of backups.
// Belongs here: which proxy serves a host. Never here: connecting (Transport/Client).
// Source: the documentation of Go's httpproxy package, whose rules operators of etcd know.

internal import Calls
internal import Etcd

package struct ProxySettings: Sendable {
    /// A proxy reached over plain HTTP; HTTPS requests are tunneled through it.
    package struct Proxy: Equatable, Sendable {
        package let host: String
        package let port: Int
        /// The value of Proxy-Authorization; nil for none.
        package let authorization: String?
    }

    private let secure: Proxy?
    private let plain: Proxy?
    private let exceptions: [String]
    /// A warning for each variable that names no usable proxy, without its value, which may have a password.
    ///
    /// Such a variable is often set for other programs, so it must not keep a member from starting.
    package let warnings: [String]

    init(_ environment: [String: String]) {
        func value(_ name: String) -> String {
            let values = [environment[name], environment[name.lowercased()]]
            return values.compactMap { $0?.filter { !$0.isNewline } }.first { !$0.isEmpty } ?? ""
        }
        secure = Self.proxy(value("HTTPS_PROXY"))
        plain = Self.proxy(value("HTTP_PROXY"))
        warnings = ["HTTPS_PROXY", "HTTP_PROXY"]
            .filter { !value($0).isEmpty && Self.proxy(value($0)) == nil }
            .map { "\($0) is ignored: it is not a URL such as http://[USER:PASSWORD@]HOST:PORT" }
        exceptions = value("NO_PROXY").lowercased().split { $0 == "," || $0 == " " }.map(
            String.init)
    }

    private static func proxy(_ text: String) -> Proxy? {
        guard !text.isEmpty else { return nil }
        let (scheme, rest) = text.contains("://") ? text.splitOnce(at: "://") : ("http", text)
        let parts = (rest ?? "").split(separator: "@", omittingEmptySubsequences: false)
        guard scheme.lowercased() == "http", let address = parts.last else { return nil }
        let url: WebURL
        do throws(ValueError) { url = try WebURL("http://\(address)") } catch { return nil }
        let login = ArraySlice(parts.dropLast().joined(separator: "@").utf8)
        let encoded = Base64.text(PercentDecoding(login, plusIsSpace: false).bytes)
        return Proxy(
            host: url.host, port: url.port,
            authorization: encoded.isEmpty ? nil : "Basic \(encoded)")
    }

    /// The proxy for a server; nil for loopback addresses and for hosts that NO_PROXY lists.
    package func proxy(for host: String, port: Int, isSecure: Bool) -> Proxy? {
        let host = host.lowercased()
        let isExcepted = exceptions.contains { entry in
            let domain = String(entry.drop { $0 == "*" || $0 == "." })
            return entry == "*" || Self.network(entry, contains: host)
                || [host, "\(host):\(port)"].contains { $0 == domain || $0.hasSuffix(".\(domain)") }
        }
        return isExcepted || Self.isLoopback(host) ? nil : isSecure ? secure : plain
    }

    static func isLoopback(_ host: String) -> Bool {
        ["localhost", "::1"].contains(host) || network("127.0.0.0/8", contains: host)
    }

    /// Whether an IPv4 address lies in a network such as 10.0.0.0/8.
    private static func network(_ entry: String, contains host: String) -> Bool {
        func address(_ text: String) -> UInt64? {
            let parts = text.split(separator: ".", omittingEmptySubsequences: false).map {
                UInt8($0)
            }
            return parts.count == 4 && !parts.contains(nil)
                ? parts.reduce(0) { $0 << 8 | UInt64($1 ?? 0) } : nil
        }
        let (base, length) = entry.splitOnce(at: "/")
        guard let bits = length.flatMap({ UInt64($0) }), bits <= 32, let network = address(base),
            let member = address(host)
        else { return false }
        return network >> (32 - bits) == member >> (32 - bits)
    }
}
