// Configuration+InitialCluster.swift: the initial members, as derived from the --initial-… settings.
// Belongs here: checks and member lists that need no running member. Never here: choosing how to start
// (BootstrapPlan).
// Source: etcd 3.5.16's checks before bootstrap, observed; Rules.md G17. They apply only to an empty
// data directory, so they are not part of loading the settings.

package import Etcd
package import Storage

extension Configuration {
    /// The initial members, sorted by ID so that each of them computes the same list.
    ///
    /// Client URLs are added later, when each member announces them (K9).
    package var initialMemberRows: [MemberRow] {
        let rows = initialCluster.map { member in
            MemberRow(
                id: ClusterIdentity.memberID(
                    peerURLs: member.peerURLs, token: initialClusterToken),
                name: member.name, peerURLs: member.peerURLs.map(\.description), clientURLs: [],
                isLearner: false)
        }
        return rows.sorted { $0.id < $1.id }
    }

    /// This member's entry in `--initial-cluster`.
    package func ownInitialMember() throws(BootstrapError) -> InitialMember {
        guard let own = initialCluster.first(where: { $0.name == name }) else {
            throw .nameUnknown(name, cluster: initialClusterText)
        }
        // A nameless member would be part of the bootstrapped cluster but could never find its own entry.
        guard initialClusterState == .existing || initialCluster.allSatisfy({ !$0.name.isEmpty })
        else { throw .nameMissing(cluster: initialClusterText) }
        let urls = initialCluster.flatMap(\.peerURLs)
        guard Set(urls).count == urls.count else {
            throw .duplicateURL(cluster: initialClusterText)
        }
        return own
    }

    /// Checks that this member's URLs in `--initial-cluster` match `--initial-advertise-peer-urls`.
    package func checkAdvertisedURLs(lookup: HostLookup) throws(BootstrapError) {
        let own = try ownInitialMember()
        let advertised = initialAdvertisePeerURLs.spelled(as: own.peerURLs, lookup: lookup)
        let extra = own.peerURLs.filter { !advertised.contains($0) }
        guard extra.isEmpty else {
            throw .notAdvertised(
                extra.map { "\(name)=\($0)" },
                advertised: initialAdvertisePeerURLs.map(\.description))
        }
        let missing = advertised.filter { !own.peerURLs.contains($0) }
        guard missing.isEmpty else {
            throw .notInCluster(missing.map(\.description), cluster: initialClusterText)
        }
    }

    private var initialClusterText: String {
        initialCluster.flatMap { member in member.peerURLs.map { "\(member.name)=\($0)" } }
            .joined(separator: ",")
    }
}

/// Returns the first IP address of a host; nil if it does not resolve.
package typealias HostLookup = (String) -> String?

extension [EndpointURL] {
    /// Replaces each URL that `listed` lacks with an unmatched one there that has the same scheme, address and port.
    ///
    /// As in etcd's `netutil.URLStringsEqual`, equal text needs no lookup, and "localhost" is never resolved.
    package func spelled(as listed: [EndpointURL], lookup: HostLookup) -> [EndpointURL] {
        var unmatched = listed.filter { !contains($0) && $0.host != "localhost" }
        return map { url in
            let similar = unmatched.filter { $0.scheme == url.scheme && $0.port == url.port }
            guard !similar.isEmpty, !listed.contains(url), !url.scheme.isUnix,
                url.host != "localhost", let address = lookup(url.host),
                let match = similar.first(where: { lookup($0.host) == address })
            else { return url }
            unmatched.removeAll { $0 == match }
            return match
        }
    }
}
