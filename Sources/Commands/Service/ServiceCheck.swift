// ServiceCheck.swift: the part of `martlet check` for a service: its unit, its user and its host.
// Belongs here: problems that loading the settings as root would miss. Never here: settings (CheckCommand.swift).

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import NIOCore
internal import Settings

/// Checks a systemd service; drops root privileges, so later checks have the service's permissions.
struct ServiceCheck {
    private(set) var errors: [String] = []
    private(set) var warnings: [String] = []
    /// Whether this process now has the permissions of the service.
    private(set) var isServiceUser = false
    private let user: String
    private let unit: UnitProperties?
    private let configuration: Configuration

    /// The files and directories that martlet.service gives to its user before it starts the member.
    private static let preparedFiles = ["member.key", "member.pem", "ca.pem"]
    private static let preparedDirectories = ["default", "member", "backups"].map {
        "/var/lib/martlet/\($0)"
    }

    /// The directories that the unit creates for its user.
    var prepared: [String] {
        unit?.preparedDirectories ?? (user == "martlet" ? Self.preparedDirectories : [])
    }

    /// Whether an earlier martlet-etcd put the store beside --data-dir, where its start script keeps using it.
    var hasSeparateStore: Bool {
        let folders = ["/var/lib/martlet/etcd", "\(configuration.dataDirectory)/martlet"]
        return user == "etcd" && folders.contains { access("\($0)/identity", F_OK) == 0 }
    }

    /// Nil unless the member is run by a systemd service.
    init?(member: LocalMember, configuration: Configuration) {
        guard let service = member.service else { return nil }
        user = service.user
        unit = member.unit
        self.configuration = configuration
    }

    mutating func run() {
        checkUnit()
        let urls =
            configuration.listenClientURLs + configuration.listenPeerURLs
            + configuration.listenMetricsURLs
        for host in Set(urls.map(\.host)).sorted() where Self.isNonLocalAddress(host) {
            errors.append(
                "this host does not have the address \(host): are these the files of another member?"
            )
        }
        guard let account = getpwnam(user)?.pointee else { return }
        isServiceUser = geteuid() == account.pw_uid
        guard geteuid() == 0 else { return }
        let present = Set(configuration.tlsFiles).sorted().filter { access($0, R_OK) == 0 }
        guard initgroups(user, account.pw_gid) == 0, setgid(account.pw_gid) == 0,
            setuid(account.pw_uid) == 0
        else { return }
        isServiceUser = true
        for file in present where access(file, R_OK) != 0 {
            let text = "the user \(user) cannot read \(file)"
            if user == "martlet", Self.preparedFiles.contains(file), Self.isOwnedByRoot(file) {
                warnings.append(
                    "\(text) until the service starts, or you run: chown \(user) \(file)")
            } else {
                errors.append(text)
            }
        }
    }

    private mutating func checkUnit() {
        guard let unit else {
            if LocalMember.hasSystemd {
                warnings.append(
                    "systemd reports no unit for these settings, so drop-ins were not checked")
            }
            return
        }
        let check = UnitCheck(unit)
        errors += check.errors + [check.userError].compactMap { $0 }
        guard errors.isEmpty else { return }
        errors += [check.pendingEdit].compactMap { $0 }
        if let problem = check.bootProblem {
            if problem.isCertain, unit.isRunning {
                errors.append(problem.text)
            } else {
                warnings.append(problem.text)
            }
        }
        if unit.arguments(with: [:]) == nil {
            warnings.append("\(unit.name) runs \(unit.program), whose flags were not checked")
        }
    }

    private static func isOwnedByRoot(_ file: String) -> Bool {
        var status = stat()
        return lstat(file, &status) == 0 && status.st_uid == 0
    }

    /// Whether a host is an IP address that cannot be bound here.
    private static func isNonLocalAddress(_ host: String) -> Bool {
        do {
            return try SocketAddress(ipAddress: host, port: 0).withSockAddr { address, size in
                let probe = socket(Int32(address.pointee.sa_family), Int32(SOCK_DGRAM.rawValue), 0)
                defer { close(probe) }
                return bind(probe, address, socklen_t(size)) != 0 && errno == EADDRNOTAVAIL
            }
        } catch {
            return false
        }
    }
}
