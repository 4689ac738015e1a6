// ListenerCheck.swift: whether a member could open the listeners of its next start, while it still holds its own.
// Belongs here: addresses, ports and socket files. Never here: whether anybody reaches them (SettingsChange.swift).

internal import Etcd
internal import Glibc
internal import Member
package import Settings
internal import Transport

package struct ListenerCheck {
    private let held: [EndpointURL]
    private let wanted: [EndpointURL]
    private let mayOverlap: Bool

    package init(running: Configuration, next: Configuration) {
        held = Self.urls(running)
        wanted = Self.urls(next)
        // Unchanged listeners have started together before: a single node can do without its default peer port.
        mayOverlap = next.socketReusePort || wanted == held && !running.socketReusePort
    }

    private static func urls(_ settings: Configuration) -> [EndpointURL] {
        settings.clientListeners.map(\.url) + settings.listenMetricsURLs + settings.listenPeerURLs
    }

    /// The errors that do not depend on which ports are in use, for a member that may be running.
    package static func errors(of settings: Configuration, skipping isSkipped: (String) -> Bool)
        -> [String]
    {
        let check = ListenerCheck(running: settings, next: settings)
        let optionalPort = EndpointURL(valid: "http://localhost:2380")
        let needed =
            settings.listenPeerURLs == [optionalPort].compactMap { $0 }
            ? Array(check.wanted.dropLast()) : check.wanted
        return needed.enumerated().compactMap { index, url -> String? in
            let rival = settings.socketReusePort ? nil : needed[..<index].first { overlap($0, url) }
            let error =
                rival.map { "\($0) has the same port" }
                ?? (url.scheme.isUnix && !isSkipped(url.host) ? check.socketError(url.host) : nil)
            return error.map { "cannot listen on \(url): \($0)" }
        }
    }

    package var errors: [String] {
        wanted.enumerated().compactMap { index, url in
            let rival = mayOverlap ? nil : wanted[..<index].first { Self.overlap($0, url) }
            let error =
                rival.map { "\($0) has the same port" }
                ?? (url.scheme.isUnix ? socketError(url.host) : bindError(url))
            return error.map { "cannot listen on \(url): \($0)" }
        }
    }

    private func bindError(_ url: EndpointURL) -> String? {
        let own = held.filter { Self.overlap($0, url) }
        guard !own.isEmpty else { return ListeningHost.bindError(url.host, port: url.port) }
        // This process would conflict with a trial on the port, so other programs are found by counting listeners.
        if url.isWildcard, !own.contains(where: \.isWildcard),
            Self.listenerCount(port: url.port) > own.count
        {
            return "another program has that port on another address"
        }
        return ListeningHost.bindError(url.host, port: 0)
    }

    private func socketError(_ path: String) -> String? {
        guard path.utf8.count < MemoryLayout.size(ofValue: sockaddr_un().sun_path) else {
            return "the path is too long"
        }
        var status = stat()
        if lstat(path, &status) == 0 {
            guard status.st_mode & S_IFMT == S_IFSOCK else { return "the path is not a socket" }
            if !held.contains(where: { $0.host == path }),
                ClientTarget(host: path, port: nil).acceptsConnections
            {
                return "another program listens there"
            }
        }
        return DirectoryCheck.accessError(DataDirectory.parent(of: path), W_OK | X_OK)
    }

    private static func overlap(_ one: EndpointURL, _ other: EndpointURL) -> Bool {
        guard !one.scheme.isUnix, !other.scheme.isUnix else { return one.host == other.host }
        let hosts = [one, other].map { $0.host == "localhost" ? "127.0.0.1" : $0.host }
        return one.port == other.port && one.port != 0
            && (one.isWildcard || other.isWildcard || hosts[0] == hosts[1])
    }

    /// Counts the sockets in the state TCP_LISTEN, which the kernel's tables list with hexadecimal ports and states.
    private static func listenerCount(port: Int) -> Int {
        ["tcp", "tcp6"].flatMap {
            KernelFile.text(of: "/proc/net/\($0)").split(separator: "\n")
        }.count { line in
            let fields = line.split(separator: " ")
            return fields.count > 3 && Int(fields[3], radix: 16) == Int(TCP_LISTEN)
                && Int(fields[1].suffix(4), radix: 16) == port
        }
    }
}

extension EndpointURL {
    package var isWildcard: Bool { ["0.0.0.0", "::"].contains(host) }
}
