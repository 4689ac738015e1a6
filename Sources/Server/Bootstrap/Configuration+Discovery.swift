// Configuration+Discovery.swift: finds the initial members through DNS or a discovery service at the first start.
// Belongs here: when discovery runs. Never here: the queries (SystemResolver.swift, DiscoveryRegistry.swift),
// interpreting responses (ClusterDiscovery.swift, InitialMemberList.swift).
// Source: etcd runs discovery only while the data directory is empty, and ignores its settings afterward (K10).

internal import Etcd
internal import Logging
internal import Member
internal import Settings
internal import Storage

extension Configuration {
    /// Replaces `--initial-cluster` with the members found through `--discovery-srv` or a discovery service.
    ///
    /// Blocks on name servers or the discovery service, so it must not be called on an event loop.
    mutating func discoverCluster(
        in directory: DataDirectory, by names: any NameService, logger: Logger
    ) throws(NodeError) {
        guard discovery.isOn else { return }
        if let stored = try retainedIdentity(in: directory) {
            // The DNS records may have used a different host name for this member than its flags do.
            for row in stored.initialMembers + stored.peers
            where row.member == stored.identity.member {
                initialAdvertisePeerURLs = row.peerURLs.compactMap { EndpointURL(valid: $0) }
            }
            return
        }
        guard !discovery.registry.isOn else {
            return try discoverInitialMembers(in: directory, logger)
        }
        let cluster = try wrappingErrors(in: NodeError.discovery) { () throws(DiscoveryError) in
            try ClusterDiscovery(configuration: self, names: names).find()
        }
        initialCluster = cluster.members
        initialAdvertisePeerURLs = cluster.advertisedURLs
        for member in cluster.members {
            let urls = member.peerURLs.map(\.description).joined(separator: ",")
            logger.info("got bootstrap from DNS", metadata: ["node": "\(member.name)=\(urls)"])
        }
        try wrappingErrors(in: NodeError.configuration, checkSizes)
    }

    /// Replaces `--initial-cluster` with the members that registered first at the discovery service.
    private mutating func discoverInitialMembers(
        in directory: DataDirectory, _ logger: Logger
    ) throws(NodeError) {
        let settings = discovery.registry
        let initialMembers: [InitialMember]
        do throws(RegistryError) {
            let registry: any DiscoveryRegistry =
                if let url = settings.url {
                    V2DiscoveryRegistry(url, through: settings.proxy)
                } else {
                    try V3DiscoveryRegistry(settings)
                }
            initialMembers = try RegistrySession(
                configuration: self, registry: registry, logger: logger
            ).initialMembers()
        } catch {
            throw .registry(error)
        }
        let names = initialMembers.map {
            "\($0.name)=\($0.peerURLs.map(\.description).joined(separator: ","))"
        }
        logger.info(
            "discovered the initial members of the cluster",
            metadata: ["members": "\(names.joined(separator: ","))"])
        let isInitialMember = initialMembers.contains { $0.name == name && isOwn($0.peerURLs) }
        // An initial member that the others refused because it lost its data must join like a late member.
        let isLost = try ServerNode.storing(in: directory) { () throws(StorageError) in
            try directory.wasBootstrapRefused()
        }
        guard !isInitialMember || isLost && settings.fallback == .join else {
            initialCluster = initialMembers
            return try wrappingErrors(in: NodeError.configuration, checkSizes)
        }
        guard settings.fallback == .join else { throw .registry(.full) }
        martletMembers = MemberSeeds(at: initialMembers.flatMap(\.peerURLs))
    }

    private func isOwn(_ urls: [EndpointURL]) -> Bool { Set(urls) == Set(initialAdvertisePeerURLs) }

    /// The stored identity if this start keeps it; nil if this start has to obtain one.
    func retainedIdentity(in directory: DataDirectory) throws(NodeError) -> StoredIdentity? {
        try ServerNode.storing(in: directory) { () throws(StorageError) in
            guard let stored = try directory.identity() else { return nil }
            return try shouldDiscardIdentity(stored, directory) ? nil : stored
        }
    }
}
