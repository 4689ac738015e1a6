// StorageFolder.swift: the small files by which k8s-dqlite knows its node and the others.
// Belongs here: their keys, reading them. Never here: writing them (ClusterFiles.swift), dqlite's own files.
// Source: k8s-dqlite, pkg/server/server.go, types.go.
//
//   init.yaml      Address, and Cluster with those to join; read at the first start, then removed
//   update.yaml    Address, of a node that moves; then removed
//   info.yaml      ID, Address, Role of this node
//   cluster.yaml   a list of the same three of every node
//   tuning.yaml    what dqlite does with its log

internal import Etcd

/// What lies in a storage directory.
package struct StorageFolder: Equatable, Sendable {
    /// A node, as info.yaml and cluster.yaml have it.
    package struct Node: Equatable, Sendable {
        package var id: UInt64
        package var address: String
        /// 0 votes, 1 stands by, 2 is a spare.
        package var role: Int

        package init(id: UInt64, address: String, role: Int) {
            (self.id, self.address, self.role) = (id, address, role)
        }

        /// The node as the files have it; all lines but the first are indented.
        package func text(indent: String) -> String {
            // To YAML the bracket of an IPv6 address begins a list.
            let value = address.hasPrefix("[") ? "'\(address)'" : address
            return "ID: \(id)\n\(indent)Address: \(value)\n\(indent)Role: \(role)\n"
        }
    }

    /// The address of a node that begins; nil without init.yaml.
    package private(set) var initialAddress: String?
    /// Whom it joins; empty for nobody.
    package private(set) var cluster: [String] = []
    /// This node since it began.
    package var info: Node?
    /// All nodes, as far as this one knew.
    package var nodes: [Node] = []
    /// Where the node moves to.
    private(set) var newAddress: String?
    /// The keys of tuning.yaml.
    private(set) var tuning: [String] = []
    /// Whether an earlier release wrote IPv6 addresses without quotes, which no other program can parse.
    package var hasUnquotedAddresses = false

    /// An empty one.
    package init() {}

    /// - Parameter read: returns the text of a file; nil if there is none.
    package init(
        _ directory: String, read: (String) throws(ConfigurationError) -> String?
    ) throws(ConfigurationError) {
        var isRepaired = false
        func items(_ name: String, only keys: [String]? = nil) throws(ConfigurationError)
            -> [String: String]?
        {
            let path = "\(directory)/\(name)"
            guard let text = try read(path) else { return nil }
            let quoted = Self.quotingAddresses(text)
            if name == "info.yaml" { isRepaired = quoted != text }
            let items = try ConfigurationFile(yaml: quoted, path: path).items
            if let keys { try Self.check(items, areAmong: keys, in: path) }
            return Dictionary(items.map { ($0.key.lowercased(), $0.text) }) { $1 }
        }
        func address(_ items: [String: String], _ name: String) throws(ConfigurationError) -> String
        {
            let text = items["address"] ?? ""
            guard EndpointURL(valid: "http://\(text)") != nil else {
                throw .file(
                    path: "\(directory)/\(name)",
                    problem: text.isEmpty
                        ? "Address is missing: set it to HOST:PORT"
                        : "Address: \"\(text)\" is not valid: expected HOST:PORT")
            }
            return text
        }
        if let items = try items("init.yaml", only: ["Address", "Cluster"]) {
            initialAddress = try address(items, "init.yaml")
            cluster = (items["cluster"] ?? "").split(separator: ",").map(String.init)
            for node in cluster where EndpointURL(valid: "http://\(node)") == nil {
                throw .file(
                    path: "\(directory)/init.yaml",
                    problem: "Cluster: \"\(node)\" is not valid: expected HOST:PORT")
            }
        }
        if let items = try items("info.yaml") {
            info = Node(
                id: items["id"].flatMap { UInt64($0) } ?? 0,
                address: try address(items, "info.yaml"),
                role: items["role"].flatMap { Int($0) } ?? 0)
        }
        if let items = try items("update.yaml", only: ["Address"]) {
            newAddress = try address(items, "update.yaml")
        }
        tuning = (try items("tuning.yaml") ?? [:]).keys.sorted()
        let list = try read("\(directory)/cluster.yaml") ?? ""
        nodes = Self.nodes(list)
        hasUnquotedAddresses = isRepaired || Self.quotingAddresses(list) != list
    }

    /// Refuses unknown keys: if a misspelled Cluster were ignored, the node would bootstrap a second cluster.
    private static func check(
        _ items: [ConfigurationFile.Item], areAmong keys: [String], in path: String
    ) throws(ConfigurationError) {
        for item in items where !keys.contains(where: { $0.lowercased() == item.key.lowercased() })
        {
            throw .file(
                path: path,
                problem: "unknown key \(item.key): expected only \(keys.joined(separator: " and "))"
            )
        }
    }

    /// The text with quotes around each `[IPv6]:PORT` that ends a line, as a value or as an item of a list.
    private static func quotingAddresses(_ text: String) -> String {
        text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            guard let start = line.firstIndex(of: "["),
                line[..<start].hasSuffix(": ") || line[..<start].hasSuffix("- "),
                EndpointURL(valid: "http://\(line[start...])") != nil
            else { return String(line) }
            return "\(line[..<start])'\(line[start...])'"
        }.joined(separator: "\n")
    }

    /// Reads cluster.yaml; empty if it is none, for it is only a hint.
    package static func nodes(_ text: String) -> [Node] {
        let root: YAML?
        do throws(YAML.Problem) {
            root = try YAML.first(of: quotingAddresses(text))
        } catch {
            return []
        }
        guard case .list(let nodes)? = root else { return [] }
        return nodes.compactMap { node in
            guard let id = node["ID"]?.text.flatMap({ UInt64($0) }),
                let address = node["Address"]?.text
            else { return nil }
            let role = node["Role"]?.text.flatMap { Int($0) }
            return Node(id: id, address: address, role: role ?? 0)
        }
    }

    /// Whether update.yaml counts: among several the others would go on calling the old address.
    package var changesAddress: Bool { newAddress != nil && nodes.count <= 1 }

    /// Where the node is from now on; nil if no file says it.
    package var address: String? {
        changesAddress ? newAddress : info?.address ?? initialAddress
    }

    /// What is to be said of files without effect.
    var warnings: [String] {
        var warnings: [String] = []
        if newAddress != nil, !changesAddress {
            warnings.append(
                "no effect: update.yaml: it applies only to a single-node cluster, and cluster.yaml lists "
                    + "\(nodes.count) nodes: "
                    + K8sDqliteSettings.addressChangeAdvice)
        }
        if !tuning.isEmpty {
            warnings.append(
                """
                no effect: tuning.yaml (\(tuning.joined(separator: ", "))): it tunes dqlite, which Martlet \
                does not use. On a slow network, set --heartbeat-interval and --election-timeout
                """)
        }
        return warnings
    }
}
