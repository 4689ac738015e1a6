// StorageFolder.swift: the YAML files in which k8s-dqlite records its own node and the cluster.
// Belongs here: parsing them. Never here: writing them (ClusterFiles.swift), dqlite's own files.
// Source: k8s-dqlite, pkg/server/server.go, types.go.
//
//   init.yaml      Address, and Cluster with the nodes to join; read at the first start, then removed
//   update.yaml    the new Address of a node that moves; removed once applied
//   info.yaml      ID, Address, Role of this node
//   cluster.yaml   ID, Address, Role of every node
//   tuning.yaml    settings for dqlite's log
//   failure-domain an unsigned number

internal import Etcd

/// The parsed YAML files of a k8s-dqlite storage directory.
package struct StorageFolder: Equatable, Sendable {
    /// A node's entry in info.yaml or cluster.yaml.
    package struct Node: Equatable, Sendable {
        package var id: UInt64
        package var address: String
        /// 0 is a voter, 1 a standby, 2 a spare.
        package var role: Int

        package init(id: UInt64, address: String, role: Int) {
            self.id = id
            self.address = address
            self.role = role
        }

        /// The node as YAML; all lines but the first are prefixed with `indent`.
        package func text(indent: String) -> String {
            // Unquoted, YAML would read the bracket of an IPv6 address as the start of a list.
            let value = address.hasPrefix("[") ? "'\(address)'" : address
            return "ID: \(id)\n\(indent)Address: \(value)\n\(indent)Role: \(role)\n"
        }
    }

    /// The address of a new node, from init.yaml; nil without that file.
    package private(set) var initialAddress: String?
    /// The addresses of the nodes to join, from init.yaml; empty to bootstrap.
    package private(set) var cluster: [String] = []
    /// This node's entry, from info.yaml; nil before its first start.
    package var info: Node?
    /// The last known nodes of the cluster, from cluster.yaml.
    package var nodes: [Node] = []
    /// The node's new address, from update.yaml.
    private(set) var newAddress: String?
    /// The keys of tuning.yaml.
    private(set) var tuning: [String] = []
    /// Whether the files have IPv6 addresses without quotes, which is invalid YAML that an earlier release wrote.
    package var hasUnquotedAddresses = false

    package init() {}

    /// - Parameter read: returns the text of a file; nil if the file does not exist.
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

    /// The number in the file failure-domain, in decimal; empty if the file is missing or empty.
    static func failureDomain(
        in directory: String, read: (String) throws(ConfigurationError) -> String?
    ) throws(ConfigurationError) -> String {
        let path = "\(directory)/failure-domain"
        let text = try read(path) ?? ""
        let root: YAML?
        do throws(YAML.Problem) {
            root = try YAML.first(of: text)
        } catch {
            throw .file(path: path, problem: "\(error)")
        }
        guard let root else { return "" }
        guard let number = GoInteger.parse(root.text ?? "", as: UInt64.self) else {
            throw .file(
                path: path, problem: "expected a number; use --martlet-failure-domain for a name")
        }
        return "\(number)"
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

    /// Adds quotes around each `[IPv6]:PORT` that ends a line as a mapping value or a list item.
    private static func quotingAddresses(_ text: String) -> String {
        text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            guard let start = line.firstIndex(of: "["),
                line[..<start].hasSuffix(": ") || line[..<start].hasSuffix("- "),
                EndpointURL(valid: "http://\(line[start...])") != nil
            else { return String(line) }
            return "\(line[..<start])'\(line[start...])'"
        }.joined(separator: "\n")
    }

    /// Parses cluster.yaml; invalid YAML gives an empty list, because the file is only a hint.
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

    /// Whether update.yaml is applied; only for a single node, because peers would keep dialing the old address.
    package var changesAddress: Bool { newAddress != nil && nodes.count <= 1 }

    /// The node's effective address; nil if no file has one.
    package var address: String? {
        changesAddress ? newAddress : info?.address ?? initialAddress
    }

    /// Warnings about files that have no effect.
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
