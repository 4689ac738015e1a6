// Configuration+Discovery.swift: DNS, or a discovery service, is asked who the members are, if that is still open.
// Belongs here: when it is asked. Never here: how (SystemResolver.swift, DiscoveryRegistry.swift), what the answers mean
// (ClusterDiscovery.swift, InitialMemberList.swift).
// Source: etcd asks only while the data directory is empty; later the settings of the first start mean nothing (K10).

internal import Etcd
internal import Logging
internal import Member
internal import Settings
internal import Storage

extension Configuration {
    /// Puts what the records of `--discovery-srv` say in the place of `--initial-cluster`.
    ///
    /// To be called before anything uses the network, by the thread that starts the process: it waits for name servers.
    mutating func discoverCluster(
        in directory: DataDirectory, by names: any NameService, logger: Logger
    ) throws(NodeError) {
        guard discovery.isOn else { return }
        if let stored = try retainedIdentity(in: directory) {
            // The records may have called this member's host by another name than its flags do.
            for row in stored.initialMembers + stored.peers where row.id == stored.identity.memberID
            {
                initialAdvertisePeerURLs = row.peerURLs.compactMap { EndpointURL(valid: $0) }
            }
            return
        }
        guard !discovery.registry.isOn else { return try discoverInitialMembers(in: directory, logger) }
        let cluster: DiscoveredCluster
        do throws(DiscoveryError) {
            cluster = try ClusterDiscovery(configuration: self, names: names).find()
        } catch {
            throw .discovery(error)
        }
        initialCluster = cluster.members
        initialAdvertisePeerURLs = cluster.advertisedURLs
        for member in cluster.members {
            let urls = member.peerURLs.map(\.description).joined(separator: ",")
            logger.info("got bootstrap from DNS", metadata: ["node": "\(member.name)=\(urls)"])
        }
        try checkDiscoveredCluster()
    }

    /// Puts those that registered first in the place of `--initial-cluster`.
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
        // Once others have said that its data is gone, a founder can only join, too.
        let isLost = try ServerNode.storing(in: directory) { () throws(StorageError) in
            try directory.wasRefused()
        }
        guard !isInitialMember || isLost && settings.fallback == .join else {
            initialCluster = initialMembers
            return try checkDiscoveredCluster()
        }
        guard settings.fallback == .join else { throw .registry(.full) }
        martletMembers = MemberSeeds(at: initialMembers.flatMap(\.peerURLs))
    }

    private func isOwn(_ urls: [EndpointURL]) -> Bool { Set(urls) == Set(initialAdvertisePeerURLs) }

    private func checkDiscoveredCluster() throws(NodeError) {
        do throws(ConfigurationError) {
            try checkSizes()
        } catch {
            throw .configuration(error)
        }
    }

    /// Whose the directory is and stays; nil if this start makes it somebody's.
    func retainedIdentity(in directory: DataDirectory) throws(NodeError) -> StoredIdentity? {
        do throws(StorageError) {
            guard let stored = try directory.identity() else { return nil }
            return try shouldDiscardIdentity(stored, directory) ? nil : stored
        } catch {
            throw .storage(error, directory: directory.path)
        }
    }
}
