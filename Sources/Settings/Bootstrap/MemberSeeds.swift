// MemberSeeds.swift: where a member looks for the others: a DNS name of all, an SRV name, or a list of hosts.
// Belongs here: the setting, and the places that it stands for. Never here: asking there (AutomaticJoin.swift).
// DNS says where somebody may be, never who belongs to a cluster, nor how many do.

package import Etcd

/// What `--martlet-members` names.
package struct MemberSeeds: Equatable, Sendable {
    /// One part of the setting.
    private enum Part: Equatable, Sendable {
        /// A host, which may have several addresses; what is not given is as in this member's own peer URL.
        case host(String, port: Int?, scheme: EndpointURL.Scheme?)
        /// The name of SRV records.
        case service(String)
    }

    /// Somebody to ask.
    package struct Target: Hashable, Sendable, CustomStringConvertible {
        /// How it is called: a certificate has to be for its host.
        package let url: EndpointURL
        /// The address to connect to.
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

    /// Each part as it could be typed.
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

    /// More than a cluster has members, with room for those that are gone.
    private static let partsMax = 64

    init() {}

    /// Reads "name", "_service._tcp.domain" or "host:port,host:port"; an empty text names nobody.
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

    /// The parts of a list as people type it: with commas, spaces, or both.
    package static func words(of text: String) -> [String] {
        text.split { $0 == "," || $0.isWhitespace }.map(String.init)
    }

    /// Members that are known by their URLs.
    package init(at urls: [EndpointURL]) {
        parts = urls.filter { !$0.scheme.isUnix }.map {
            .host($0.host, port: $0.port, scheme: $0.scheme)
        }
    }

    /// Every address that the names have now.
    ///
    /// - Parameters:
    ///   - own: this member's peer URL, whose scheme and port count where none is given.
    ///   - failures: gets what could not be looked up; others may be found all the same.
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

    /// etcd's port for members.
    private static let defaultPeerPort = 2380
}
