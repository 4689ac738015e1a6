// ServiceManager.swift: reports readiness, liveness and shutdown to systemd.
// Belongs here: the notification socket. Never here: when to notify (ClientPorts.swift, Process.swift, Watchdog.swift).
// Source: sd_notify(3): one datagram to NOTIFY_SOCKET; etcd sends READY=1, and Debian's etcd unit has Type=notify.

internal import Glibc
package import Logging

package enum ServiceManager {
    package enum State: String {
        case ready = "READY=1"
        case stopping = "STOPPING=1"
        /// Must be sent every `keepaliveNanoseconds`, unless that is nil.
        case alive = "WATCHDOG=1"
        /// Gives the process ten minutes until the watchdog fires, because installing a large snapshot is slow.
        case restarting = "EXTEND_TIMEOUT_USEC=600000000"
    }

    /// Half of systemd's watchdog timeout; nil if the watchdog is off for this process (sd_watchdog_enabled(3)).
    package static var keepaliveNanoseconds: UInt64? {
        guard let limit = variable("WATCHDOG_USEC").flatMap({ UInt64($0) }),
            (1..<UInt64.max / 1000).contains(limit)
        else { return nil }
        if let process = variable("WATCHDOG_PID"), Int32(process) != getpid() { return nil }
        return limit * 500
    }

    /// Reports readiness, and logs a failure to do so, which would leave the service manager waiting.
    package static func notifyReady(_ logger: Logger) {
        guard let code = notify(.ready) else { return }
        logger.warning(
            """
            cannot report readiness to the service manager through NOTIFY_SOCKET; check that the unit's \
            RestrictAddressFamilies= includes AF_UNIX
            """, metadata: ["error": "\(String(cString: strerror(code)))"])
    }

    /// Sends a notification without blocking, if NOTIFY_SOCKET is set; returns the errno on failure.
    @discardableResult
    package static func notify(_ state: State) -> Int32? {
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

    package static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }
    }

    /// The address for an absolute path, or for an abstract socket name with a leading @; nil for anything else.
    private static func address(_ path: String) -> (sockaddr_un, socklen_t)? {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var name = Array(path.utf8)
        guard let first = name.first, first == UInt8(ascii: "/") || first == UInt8(ascii: "@"),
            name.count < MemoryLayout.size(ofValue: address.sun_path)
        else { return nil }
        if first == UInt8(ascii: "@") { name[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        // The length includes the terminating zero of a path; an abstract name has none.
        let counted = name.count + (name[0] == 0 ? 0 : 1)
        let start = MemoryLayout<sockaddr_un>.offset(of: \.sun_path) ?? 0
        return (address, socklen_t(start + counted))
    }
}
