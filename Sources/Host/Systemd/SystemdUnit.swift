// SystemdUnit.swift: the name of the systemd service that runs this process.
// Belongs here: recognizing that service. Never here: its settings (UnitProperties.swift), notifying it.
// Source: systemd.exec(5), for INVOCATION_ID and SYSTEMD_EXEC_PID.

internal import Glibc

package enum SystemdUnit {
    /// The system service whose main process this is, such as "etcd.service"; nil if there is none.
    ///
    /// A service that only is an ancestor, such as cron or a CI runner, does not count.
    package static func current() -> String? { name }

    private static let name: String? = {
        // systemd before 248 does not name the process that it started.
        let isMain =
            ServiceManager.variable("SYSTEMD_EXEC_PID").map { Int32($0) == getpid() }
            ?? (getppid() == 1)
        guard isMain, ServiceManager.variable("INVOCATION_ID") != nil else { return nil }
        let groups = KernelFile.text(of: "/proc/self/cgroup").split(separator: "\n")
        let own =
            groups.first { $0.contains(":name=systemd:") } ?? groups.first { $0.hasPrefix("0::") }
        let path = own?.split(separator: "/") ?? []
        guard !path.contains(where: { $0.hasPrefix("user@") }) else { return nil }
        return path.last { $0.hasSuffix(".service") }.map(String.init)
    }()
}
