// ServiceManager.swift: tells the manager that started the process when it serves, that it lives, when it stops.
// Belongs here: systemd's notification socket. Never here: when that is (ClientPorts.swift, Process.swift,
// Watchdog.swift).
// Source: sd_notify(3): one datagram to the socket in NOTIFY_SOCKET; etcd says READY=1, and Debian's unit of
// etcd has Type=notify.

internal import Glibc
internal import Logging

enum ServiceManager {
    enum State: String {
        case ready = "READY=1"
        case stopping = "STOPPING=1"
        /// To be said again and again if `keepaliveNanoseconds` says so.
        case alive = "WATCHDOG=1"
        /// For ten minutes `alive` need not be said: a large snapshot takes long to install.
        case startingAnew = "EXTEND_TIMEOUT_USEC=600000000"
    }

    /// Half of the time after which a process that has not said `alive` is ended; nil if this one need not
    /// (sd_watchdog_enabled(3)).
    static var keepaliveNanoseconds: UInt64? {
        guard let limit = variable("WATCHDOG_USEC").flatMap({ UInt64($0) }),
            (1..<UInt64.max / 1000).contains(limit)
        else { return nil }
        if let process = variable("WATCHDOG_PID"), Int32(process) != getpid() { return nil }
        return limit * 500
    }

    /// Says that the node serves, and warns if that can't be said: the manager would wait for it without end.
    static func notifyReady(_ logger: Logger) {
        guard let code = notify(.ready) else { return }
        logger.warning(
            """
            cannot report readiness to the service manager through NOTIFY_SOCKET; check that the unit's \
            RestrictAddressFamilies= includes AF_UNIX
            """, metadata: ["error": "\(String(cString: strerror(code)))"])
    }

    /// Does nothing where no manager wants to know; one that can't be reached keeps nobody from serving.
    ///
    /// - Returns: the errno if there is one that can't be reached.
    @discardableResult
    static func notify(_ state: State) -> Int32? {
        guard let path = variable("NOTIFY_SOCKET") else { return nil }
        guard let (address, size) = address(path) else { return EINVAL }
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        guard descriptor >= 0 else { return errno }
        defer { close(descriptor) }
        let bytes = Array(state.rawValue.utf8)
        let flags = Int32(MSG_NOSIGNAL | MSG_DONTWAIT)
        let sent = withUnsafePointer(to: address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(descriptor, bytes, bytes.count, flags, $0, size)
            }
        }
        return sent < 0 ? errno : nil
    }

    static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }
    }

    /// A path, or with a leading @ a name without a file; nil for what is neither.
    private static func address(_ path: String) -> (sockaddr_un, socklen_t)? {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var name = Array(path.utf8)
        guard let first = name.first, first == UInt8(ascii: "/") || first == UInt8(ascii: "@"),
            name.count < MemoryLayout.size(ofValue: address.sun_path)
        else { return nil }
        if first == UInt8(ascii: "@") { name[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        // A name without a file ends with the address; a path has its zero in it.
        let counted = name.count + (name[0] == 0 ? 0 : 1)
        let start = MemoryLayout<sockaddr_un>.offset(of: \.sun_path) ?? 0
        return (address, socklen_t(start + counted))
    }
}
