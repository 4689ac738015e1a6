// SourceEndpoints.swift: the source's configured and discovered URLs, which a standby tries in turn.
// Belongs here: which URLs may be used. Never here: when the next one is tried (SourceFollower.swift).

internal import Etcd
internal import Member
internal import Settings

/// The position in the list of endpoints.
struct SourceEndpoints {
    private unowned let store: StandbyStore
    private var index = 0

    init(_ store: StandbyStore) { self.store = store }

    private var all: [EndpointURL] { Self.all(store.options.settings, store.record) }

    static func all(_ settings: StandbySettings, _ record: StandbyRecord) -> [EndpointURL] {
        // Members that were discovered through other flags, or before a rollback, may belong to another source.
        guard settings.discoversMembers, record.source == settings.source, !record.rollback.isActive
        else { return settings.endpoints }
        let discovered = record.memberURLs.compactMap(EndpointURL.init(valid:))
        return settings.endpoints + discovered.filter { !settings.endpoints.contains($0) }
    }

    var count: Int { all.count }
    var current: EndpointURL { all[index % count] }
    var isAtFirst: Bool { index.isMultiple(of: count) }

    mutating func advance() { index += 1 }

    mutating func move(to endpoint: EndpointURL) { index = all.firstIndex(of: endpoint) ?? index }

    /// Connects to the current endpoint, and returns the header of a linearizable read.
    ///
    /// - Parameter check: runs before the read, which a cluster that is no primary may refuse.
    func connect(check: (SourceClient) throws(StandbyFailure) -> Void = { _ in })
        throws(StandbyFailure) -> (source: SourceClient, header: ResponseHeader)
    {
        let source = try SourceClient(current, for: store)
        try check(source)
        let header = try source.header()
        guard header.clusterID != store.options.clusterID else {
            throw .failed(
                "it has this cluster's own ID: name another source, or start the standby with empty data directories "
                    + "and another --initial-cluster-token")
        }
        guard (1..<1 << 42).contains(header.revision) else {
            throw .failed("its revision is out of range")
        }
        try requireSource(header, from: source)
        return (source, header)
    }

    /// A discovered URL may have been given to another cluster since, which says nothing about the source.
    func requireSource(_ header: ResponseHeader, from source: SourceClient) throws(StandbyFailure) {
        guard
            store.options.settings.endpoints.contains(source.endpoint)
                || header.clusterID == store.record.sourceClusterID
        else { throw .failed("this former member of the source belongs to another cluster") }
    }
}

extension SourceClient {
    /// Stores the client URLs of the source's voters, if they have changed.
    func discoverMembers() throws(StandbyFailure) {
        let list: BootstrapResponse = try call(.memberList)
        // grpc-proxy lists itself, without a header.
        guard list.clusterID == store.record.sourceClusterID else { return }
        let urls = list.members.filter { !$0.isLearner }.flatMap(\.clientURLs)
            .compactMap(EndpointURL.init(valid:))
            // The login must go neither without TLS, nor to whatever listens on this host.
            .filter { $0.scheme == endpoint.scheme && ($0.isRemote || !endpoint.isRemote) }
            .map(\.description).sorted()
        if urls != store.record.memberURLs { try store.apply(.members(urls)) }
    }
}

extension EndpointURL {
    fileprivate var isRemote: Bool { !isLoopback && !["0.0.0.0", "::"].contains(host) }
}
