// ServiceCheck.swift: the part of `martlet check` for a packaged service: its user and its host.
// Belongs here: problems that loading the settings as root would miss. Never here: settings (CheckCommand.swift).

internal import Etcd
internal import Glibc
internal import Member
internal import NIOCore
internal import Server
internal import Settings

/// Checks a systemd service; drops root privileges, so it must be the command's last step.
struct ServiceCheck {
    private(set) var errors: [String] = []
    private(set) var warnings: [String] = []
    private let user: String
    private let configuration: Configuration

    /// The files and directories that martlet.service gives to its user before it starts the member.
    private static let preparedFiles = ["member.key", "member.pem", "ca.pem"]
    private static let preparedDirectories = ["default", "member", "backups"].map {
        "/var/lib/martlet/\($0)"
    }

    /// Nil unless the member is run by a systemd service.
    init?(_ member: LocalMember, _ configuration: Configuration) {
        guard let service = member.service else { return nil }
        (user, self.configuration) = (service.user, configuration)
    }

    mutating func run() {
        let urls =
            configuration.listenClientURLs + configuration.listenPeerURLs
            + configuration.listenMetricsURLs
        for host in Set(urls.map(\.host)).sorted() where Self.isNonLocalAddress(host) {
            errors.append(
                "this host does not have the address \(host): are these the files of another member?"
            )
        }
        guard geteuid() == 0, let account = getpwnam(user)?.pointee else { return }
        let present = Set(configuration.tlsFiles).sorted().filter { access($0, R_OK) == 0 }
        guard initgroups(user, account.pw_gid) == 0, setgid(account.pw_gid) == 0,
            setuid(account.pw_uid) == 0
        else { return }
        for file in present where access(file, R_OK) != 0 {
            let text = "the user \(user) cannot read \(file)"
            if user == "martlet", Self.preparedFiles.contains(file), Self.isOwnedByRoot(file) {
                warnings.append(
                    "\(text) until the service starts, or you run: chown \(user) \(file)")
            } else {
                errors.append(text)
            }
        }
        checkDirectories()
    }

    private mutating func checkDirectories() {
        let directories = [
            configuration.dataDirectory, configuration.walDirectory, configuration.backup.directory,
        ]
        for directory in directories where !directory.isEmpty {
            guard user != "martlet" || !Self.preparedDirectories.contains(directory) else {
                continue
            }
            var existing = directory
            while access(existing, F_OK) != 0, errno == ENOENT, existing.count > 1 {
                existing = DataDirectory.parent(of: existing)
            }
            if access(existing, W_OK | X_OK) != 0 {
                errors.append("the user \(user) cannot create or write \(directory)")
            }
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
