// InitialMemberList.swift: derives the initial members from the registrations at a discovery service.
// Belongs here: the decision, given size and registrations. Never here: fetching them (Server/Bootstrap).
// Source: etcd's server/etcdserver/api/v2discovery and v3discovery, including its messages.
//
// Registrations are immutable and ordered by arrival at the service. Every response therefore starts with the same
// registrations, and all initial members compute the same list, however stale their responses are.

internal import Etcd

/// A member's entry at a discovery service.
package struct Registration: Equatable, Sendable {
    /// The member ID in etcd's hexadecimal format.
    package let id: String
    /// The member's name and peer URLs, as "name=url,name=url".
    package let text: String
    /// Increases with the order of arrival at the service.
    package let order: Int64

    package init(id: String, text: String, order: Int64) {
        self.id = id
        self.text = text
        self.order = order
    }
}

/// A reason why bootstrapping through a discovery service failed.
package enum RegistryError: Error, Equatable, CustomStringConvertible {
    /// The token does not exist or has expired.
    case unknownToken(String)
    case badSize(String)
    /// Other members have already taken all registrations that the cluster size allows.
    case full
    case malformed(Registration)
    /// Two registrations share a name or a URL.
    case duplicate(name: String)
    /// This member's ID is already registered with a different name or different URLs.
    case conflictingRegistration(Registration)
    /// The endpoint does not respond like a discovery service.
    case badEndpoint(String)
    /// The service rejected the request.
    case refused(String)

    package var description: String {
        switch self {
        case .unknownToken(let service):
            "discovery: size key not found: the token is unknown to \(service) or has expired; request a new one"
        case .badSize(let text): "discovery: size key is bad: \"\(text)\""
        case .full:
            """
            discovery: cluster is full: all initial members have already registered. To join them, start \
            this member with --discovery-fallback=join
            """
        case .malformed(let found): "discovery: invalid peer URL: \"\(found.text)\" of \(found.id)"
        case .duplicate(let name):
            """
            discovery: found duplicate name: \(name), or its URL, is registered twice: give each member a \
            unique --name and --initial-advertise-peer-urls, and use a new token
            """
        case .conflictingRegistration(let found):
            "discovery: found duplicate id: a member with these URLs is registered as \"\(found.text)\""
        case .badEndpoint(let reason): "discovery: bad discovery endpoint: \(reason)"
        case .refused(let reason): "discovery: \(reason)"
        }
    }
}

/// The initial members, as far as the current registrations determine them.
package enum InitialMemberList: Equatable, Sendable {
    /// More members have to register first.
    case incomplete(found: Int)
    case complete([InitialMember])

    /// Selects the first `size` registrations as the initial members.
    package init(_ registrations: [Registration], size: Int) throws(RegistryError) {
        let first = registrations.sorted { ($0.order, $0.id) < ($1.order, $1.id) }.prefix(size)
        guard first.count == size else {
            self = .incomplete(found: first.count)
            return
        }
        var members: [InitialMember] = []
        for registration in first {
            let found: [InitialMember]
            do throws(ValueError) {
                found = try InitialMember.list(registration.text)
            } catch {
                throw .malformed(registration)
            }
            guard found.count == 1, let member = found.first, !member.name.isEmpty else {
                throw .malformed(registration)
            }
            let urls = members.flatMap(\.peerURLs)
            guard !members.contains(where: { $0.name == member.name }),
                !member.peerURLs.contains(where: urls.contains)
            else { throw .duplicate(name: member.name) }
            members.append(member)
        }
        self = .complete(members)
    }

    /// Parses the cluster size that the discovery service stores.
    package static func size(_ text: String) throws(RegistryError) -> Int {
        guard let size = Int(text), size > 0 else { throw .badSize(text) }
        return size
    }
}

extension Configuration {
    /// The ID, and the "name=url" list, that this member registers.
    package var ownRegistration: (id: String, text: String) {
        let id = ClusterIdentity.memberID(
            peerURLs: initialAdvertisePeerURLs, token: initialClusterToken)
        let text = initialAdvertisePeerURLs.map { "\(name)=\($0)" }.joined(separator: ",")
        return (id.idText, text)
    }
}
