// MemberSeeds.swift: where a member looks for its peers: one DNS name for all, an SRV name, or a list of hosts.
// Belongs here: parsing the setting and resolving it to addresses. Never here: contacting them (AutomaticJoin.swift).
// DNS only gives candidate addresses; it never determines the membership or the size of a cluster.

package import Etcd

/// The parsed value of `--martlet-members`.
package struct MemberSeeds: Equatable, Sendable {
    private enum Part: Equatable, Sendable {
        /// A host, which may have several addresses; a nil port or scheme defaults to that of this member's peer URL.
        case host(String, port: Int?, scheme: EndpointURL.Scheme?)
        /// An SRV name.
        case service(String)
    }

    /// A possible member to contact.
    package struct Target: Hashable, Sendable, CustomStringConvertible {
        /// The URL with the unresolved host, for which the peer's certificate must be valid.
        package let url: EndpointURL
        /// The IP address to connect to.
        package let address: String

        package var description: String {
            url.host == address ? url.description : "\(url) at \(address)"
        }
    }

    private var parts: [Part] = []

    package var isEmpty: Bool { parts.isEmpty }

    /// The hosts that are listed by name or address, with their ports if given.
    package var hosts: [(host: String, port: Int?)] {
        parts.compactMap { if case .host(let host, let port, _) = $0 { (host, port) } else { nil } }
    }

    /// Each part in the syntax of the flag.
    package var words: [String] {
        parts.map { part in
            switch part {
            case .service(let name): name
            case .host(let host, let port, let scheme):
                (scheme.map { "\($0.rawValue)://" } ?? "")
                    + (host.contains(":") ? "[\(host)]" : host)
                    + (port.map { ":\($0)" } ?? "")
            }
        }
    }

    /// More than any cluster has members, with headroom for hosts that no longer exist.
    private static let partsMax = 64

    init() {}

    /// Parses "name", "_service._tcp.domain" or "host:port,host:port"; an empty text gives no seeds.
    package init(_ text: String) throws(ValueError) {
        let formatError = ValueError(expected: "a DNS name, or a list such as a:2380,b:2380")
        for word in Self.words(of: text) {
            if word.hasPrefix("_") {
                guard DomainName.isValid(word.hasSuffix(".") ? String(word.dropLast()) : word)
                else { throw formatError }
                parts.append(.service(word))
                continue
            }
            let (head, rest) = word.splitOnce(at: "://")
            let hasPort = !word.hasSuffix("]") && (rest ?? head).contains(":")
            let full = "\(rest == nil ? "http://" : "")\(word)\(hasPort ? "" : ":0")"
            let url = try EndpointURL(full)
            guard !url.scheme.isUnix, !url.host.isEmpty else { throw formatError }
            parts.append(
                .host(
                    url.host, port: hasPort ? url.port : nil, scheme: rest == nil ? nil : url.scheme
                ))
        }
        guard parts.count <= Self.partsMax else {
            throw ValueError(expected: "at most \(Self.partsMax) hosts")
        }
    }

    /// Splits a list at commas, whitespace, or both.
    package static func words(of text: String) -> [String] {
        text.split { $0 == "," || $0.isWhitespace }.map(String.init)
    }

    /// Creates seeds from known peer URLs, skipping Unix sockets.
    package init(at urls: [EndpointURL]) {
        parts = urls.filter { !$0.scheme.isUnix }.map {
            .host($0.host, port: $0.port, scheme: $0.scheme)
        }
    }

    /// Resolves all seeds to their current addresses.
    ///
    /// - Parameters:
    ///   - own: this member's peer URL, which supplies the default scheme and port.
    ///   - failures: receives a message for each failed lookup; the other names are still resolved.
    package func resolve(
        defaultingTo own: EndpointURL?, names: any NameService, failures: inout [String]
    ) -> [Target] {
        var found: [Target] = []
        func add(_ host: String, _ port: Int, _ scheme: EndpointURL.Scheme) {
            let url = EndpointURL(scheme: scheme, host: host, port: port)
            do throws(LookupError) {
                for address in try names.addresses(host) {
                    let target = Target(url: url, address: address)
                    if !found.contains(target) { found.append(target) }
                }
            } catch {
                failures.append("\(host): \(error)")
            }
        }
        let scheme = own.map { $0.scheme.isSecure ? .https : .http } ?? EndpointURL.Scheme.http
        for part in parts {
            switch part {
            case .host(let host, let port, let given):
                add(host, port ?? own?.port ?? Self.defaultPeerPort, given ?? scheme)
            case .service(let name):
                do throws(LookupError) {
                    for record in try names.services(name) {
                        add(record.host, Int(record.port), scheme)
                    }
                } catch {
                    failures.append("\(name): \(error)")
                }
            }
        }
        return found
    }

    private static let defaultPeerPort = 2380
}
