// ClusterDiscovery.swift: finds the initial members from the SRV records of a domain.
// Belongs here: recognizing this member's record, and naming the other members. Never here: DNS queries
// (SystemResolver.swift), when discovery runs (Configuration+Discovery.swift).
// Source: etcd, client/pkg/srv and server/embed, including its messages. Martlet is stricter in two ways. A host that
// does not resolve is an error: etcd omits it, and so bootstraps a different cluster than the members that resolve it.
// TLS needs a CA file: without one etcd expects the domain in every certificate, but Martlet checks the URL's host.

package import Etcd

/// A DNS resolver.
package protocol NameService {
    /// The SRV records of a name; at least one.
    func services(_ name: String) throws(LookupError) -> [ServiceRecord]
    /// The IP addresses of a host, as text; at least one.
    func addresses(_ host: String) throws(LookupError) -> [String]
}

package enum LookupError: Error, Equatable, CustomStringConvertible {
    /// The name does not exist, or has no record of the requested type.
    case notFound
    /// No name server responded, or all of them failed.
    case noResponse
    /// The response is truncated, invalid or too large.
    case malformed
    /// The overall deadline for lookups has passed.
    case timedOut

    package var description: String {
        switch self {
        case .notFound: "no such host"
        case .noResponse: "no DNS server returned an answer"
        case .malformed: "the DNS response is truncated, malformed or too large"
        case .timedOut: "the DNS lookup timed out"
        }
    }
}

/// A reason why SRV discovery failed.
package enum DiscoveryError: Error, Equatable, CustomStringConvertible {
    /// No service has SRV records; holds one error message per service.
    case noRecords([String])
    /// A host in an SRV record or in this member's advertised URLs does not resolve.
    case hostUnknown(String, LookupError)
    /// No record matches this member; `reason` explains a near match, if there was one.
    case notListed(name: String, reason: String?)
    /// TLS without a CA file: a forged DNS response could name any host that has a publicly trusted certificate.
    case needsCA(EndpointURL)

    package var description: String {
        switch self {
        case .noRecords(let failures): failures.joined(separator: "; ")
        case .hostUnknown(let host, let failure):
            """
            lookup \(host): \(failure): every host in the SRV records and in --initial-advertise-peer-urls \
            must resolve to an address
            """
        case .notListed(let name, let reason):
            "cannot find local etcd member \"\(name)\" in SRV records: "
                + (reason
                    ?? "no record matches an address and port in --initial-advertise-peer-urls")
        case .needsCA(let url):
            """
            \(url) comes from DNS, and a certificate from any public CA would be accepted for it: \
            --discovery-srv with TLS needs --peer-trusted-ca-file
            """
        }
    }
}

package struct DiscoveredCluster: Equatable, Sendable {
    /// This member under its configured name, followed by the other members, which are named by number.
    package let members: [InitialMember]
    /// This member's advertised peer URLs, with the host names from the matching SRV records.
    package let advertisedURLs: [EndpointURL]
}

package struct ClusterDiscovery {
    let configuration: Configuration
    let names: any NameService

    package init(configuration: Configuration, names: any NameService) {
        self.configuration = configuration
        self.names = names
    }

    /// Queries all SRV records and identifies this member's by address and port.
    package func find() throws(DiscoveryError) -> DiscoveredCluster {
        var own: [OwnAddress] = []
        for url in configuration.initialAdvertisePeerURLs {
            own.append(OwnAddress(url: url, addresses: try addresses(url.host)))
        }
        var found = FoundMembers(name: configuration.name, own: own)
        var failures: [String] = []
        let services = configuration.discovery.services
        for service in services {
            let records: [ServiceRecord]
            do throws(LookupError) {
                records = try names.services(service.recordName)
            } catch {
                failures.append(
                    "error querying DNS SRV records for _\(service.name) "
                        + "lookup \(service.recordName): \(error)")
                continue
            }
            for record in records {
                found.add(record, of: service, at: try addresses(record.host))
            }
        }
        // Members use either TLS or plaintext, so it is normal for one service to have no records.
        guard failures.count < services.count else { throw .noRecords(failures) }
        return try checked(found)
    }

    private func addresses(_ host: String) throws(DiscoveryError) -> [String] {
        do throws(LookupError) {
            return try names.addresses(host)
        } catch {
            throw .hostUnknown(host, error)
        }
    }

    private func checked(_ found: FoundMembers) throws(DiscoveryError) -> DiscoveredCluster {
        guard !found.ownURLs.isEmpty else {
            throw .notListed(name: configuration.name, reason: found.mismatch)
        }
        let own = InitialMember(name: configuration.name, peerURLs: found.ownURLs)
        let members = [own] + found.others
        let tls = configuration.peerTLS
        // No CA is needed with --peer-auto-tls, because peer certificates are then not verified at all.
        let isSelfSigned = tls.autoTLS && tls.certFile.isEmpty
        let secure = members.flatMap(\.peerURLs).first(where: \.scheme.isSecure)
        if let secure, tls.trustedCAFile.isEmpty, !isSelfSigned { throw .needsCA(secure) }
        return DiscoveredCluster(members: members, advertisedURLs: found.own.map(\.url))
    }
}

/// An advertised peer URL of this member, and the IP addresses that its host resolves to.
private struct OwnAddress {
    var url: EndpointURL
    let addresses: [String]
}

/// Accumulates the members as SRV records are processed.
private struct FoundMembers {
    let name: String
    /// This member's advertised URLs; a matching record replaces the URL with its own.
    var own: [OwnAddress]
    private(set) var ownURLs: [EndpointURL] = []
    private(set) var others: [InitialMember] = []
    /// Why a record with this member's address and port was rejected.
    private(set) var mismatch: String?
    private var number = 0

    init(name: String, own: [OwnAddress]) {
        self.name = name
        self.own = own
    }

    mutating func add(
        _ record: ServiceRecord, of service: DiscoverySettings.Service, at addresses: [String]
    ) {
        let url = EndpointURL(scheme: service.scheme, host: record.host, port: Int(record.port))
        let addressSet = Set(addresses)
        guard
            let index = own.firstIndex(where: {
                $0.url.port == url.port && !addressSet.isDisjoint(with: $0.addresses)
            })
        else {
            // Skip the number if it is this member's name.
            if "\(number)" == name { number += 1 }
            others.append(InitialMember(name: "\(number)", peerURLs: [url]))
            number += 1
            return
        }
        guard own[index].url.scheme == url.scheme else {
            mismatch =
                "bootstrap at \(url) from DNS for \(service.name) has scheme mismatch with "
                + "expected peer \(own[index].url)"
            return
        }
        own[index].url = url
        ownURLs.append(url)
    }
}
