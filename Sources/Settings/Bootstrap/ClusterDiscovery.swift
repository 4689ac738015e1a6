// ClusterDiscovery.swift: who founds a cluster, by the SRV records of a domain.
// Belongs here: which record is this member's, and what the others are called. Never here: asking
// (SystemResolver.swift), when that is done (Configuration+Discovery.swift).
// Source: etcd, client/pkg/srv and server/embed, with its texts. Stricter in two things. A host without an address is
// an error: etcd leaves it out, and founds another cluster than the members that know it. And TLS needs a CA file:
// without one etcd expects the domain in every certificate, where ours are checked for the host of the URL.

package import Etcd

/// Looks names up.
package protocol NameService {
    /// The SRV records of a name; at least one.
    func services(_ name: String) throws(LookupError) -> [ServiceRecord]
    /// The IP addresses of a host, as text; at least one.
    func addresses(_ host: String) throws(LookupError) -> [String]
}

/// Why a name could not be looked up.
package enum LookupError: Error, Equatable, CustomStringConvertible {
    /// There is no such name, or no such record of it.
    case notFound
    /// No name server answered, or none could.
    case noResponse
    /// What came is no answer that can be used.
    case malformed
    /// Everything together has taken too long.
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

/// Why a domain does not lead to a cluster.
package enum DiscoveryError: Error, Equatable, CustomStringConvertible {
    /// None of the services has records; a text for each.
    case noRecords([String])
    /// A host of a record, or of this member, has no address.
    case hostUnknown(String, LookupError)
    /// No record is this member's; perhaps one would be, but for the reason.
    case notListed(name: String, reason: String?)
    /// Whoever forges answers could name any host that has a certificate.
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

/// What a domain says of a cluster.
package struct DiscoveredCluster: Equatable, Sendable {
    /// This member under its name, then each other one under a number.
    package let members: [InitialMember]
    /// What this member advertises, with the hosts that the records name.
    package let advertisedURLs: [EndpointURL]
}

/// Finds the members of the cluster that a configuration is for.
package struct ClusterDiscovery {
    let configuration: Configuration
    let names: any NameService

    package init(configuration: Configuration, names: any NameService) {
        (self.configuration, self.names) = (configuration, names)
    }

    /// Asks for all records and compares their addresses with this member's.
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
        // Members speak either TLS or plain text, so one service without records is normal.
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
        // Certificates that members make themselves are not checked at all.
        let isSelfSigned = tls.autoTLS && tls.certFile.isEmpty
        let secure = members.flatMap(\.peerURLs).first(where: \.scheme.isSecure)
        if let secure, tls.trustedCAFile.isEmpty, !isSelfSigned { throw .needsCA(secure) }
        return DiscoveredCluster(members: members, advertisedURLs: found.own.map(\.url))
    }
}

/// A URL that this member advertises, and where it leads.
private struct OwnAddress {
    var url: EndpointURL
    let addresses: [String]
}

/// The members that the records have named so far.
private struct FoundMembers {
    let name: String
    /// Once a record names a place, its URL is the record's.
    var own: [OwnAddress]
    private(set) var ownURLs: [EndpointURL] = []
    private(set) var others: [InitialMember] = []
    /// Why a record that leads to this member was left out.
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
            // This member may be called by a number, too.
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
