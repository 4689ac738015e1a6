// SystemResolver.swift: name lookups through the C library, which follows resolv.conf, hosts and nsswitch.conf.
// Belongs here: the lookups and their deadline. Never here: using the results (ClusterDiscovery.swift).

internal import CResolver
internal import Glibc
package import Logging
internal import Machine
package import Settings
internal import Storage

/// Queries `ServiceEndpoints` or the system's name servers; blocks, so it must not be used on an event loop.
package struct SystemResolver: NameService {
    /// How long after `init` a lookup may still start; the C library limits each lookup to a few seconds.
    private static let timeoutNanoseconds: UInt64 = 30_000_000_000
    /// The maximum size of a DNS message.
    private static let responseBytesMax = 65_535

    private let deadline: UInt64

    package init() {
        deadline = MonotonicClock.nanoseconds + Self.timeoutNanoseconds
    }

    package func services(_ name: String) throws(LookupError) -> [ServiceRecord] {
        try checkDeadline()
        var response = [UInt8](repeating: 0, count: Self.responseBytesMax)
        let count = martlet_srv_query(name, &response, Int32(Self.responseBytesMax))
        guard count >= 0 else { throw .noResponse }
        guard count > 0 else { throw .notFound }
        return try ServiceRecord.list(Array(response.prefix(Int(count))))
    }

    package func addresses(_ host: String) throws(LookupError) -> [String] {
        try checkDeadline()
        if let found = ServiceEndpoints.current?.addresses(of: host) {
            guard !found.isEmpty else { throw .notFound }
            return found
        }
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(host, nil, &hints, &list)
        guard status == 0 else {
            throw status == EAI_AGAIN ? LookupError.noResponse : LookupError.notFound
        }
        defer { freeaddrinfo(list) }
        var found: [String] = []
        var next = list
        while let entry = next?.pointee {
            if let text = Self.text(entry) { found.append(text) }
            next = entry.ai_next
        }
        guard !found.isEmpty else { throw .notFound }
        return found
    }

    /// A lookup that, given a logger, retries every second until the deadline, as etcd does: a pod's name appears late.
    package func hostLookup(retryingWith logger: Logger? = nil) -> HostLookup {
        return { host in
            while true {
                do throws(LookupError) {
                    return try addresses(host).first
                } catch {
                    guard let logger, error != .timedOut else { return nil }
                    logger.warning("failed to resolve \(host), the host of a peer URL: \(error)")
                    sleep(1)
                }
            }
        }
    }

    private func checkDeadline() throws(LookupError) {
        guard MonotonicClock.nanoseconds < deadline else { throw .timedOut }
    }

    /// The address in numeric form; nil if its family has no such form.
    private static func text(_ entry: addrinfo) -> String? {
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let status = getnameinfo(
            entry.ai_addr, entry.ai_addrlen, &text, socklen_t(NI_MAXHOST), nil, 0, NI_NUMERICHOST)
        guard status == 0 else { return nil }
        return String(
            decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
