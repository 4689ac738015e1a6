// StorageFolderTests.swift: the small files of a storage directory: what they say at the start, and what is written.
// Belongs here: each file, and which counts. Never here: flags (K8sDqliteFlagsTests.swift), running nodes.

import Storage
import Testing

@testable import Member
@testable import Server
@testable import Settings
@testable import SettingsTestSupport

@Suite struct StorageFolderTests {
    private static let info = "ID: 7\nAddress: 10.0.0.1:19001\nRole: 0\n"

    private func folder(_ files: [String: String]) throws -> StorageFolder {
        try loadK8sDqlite(files: files).configuration.k8sDqlite.folder
    }

    @Test("init.yaml: address and cluster, in both forms of a list")
    func initial() throws {
        let block =
            "Cluster:\r\n- 10.0.0.1:19001\r\n- 10.0.0.2:19001\r\nAddress: 10.0.0.3:19001\r\n"
        let flow = "address: 10.0.0.3:19001\ncluster: [10.0.0.1:19001, 10.0.0.2:19001]"
        for text in [block, flow] {
            let folder = try folder(["init.yaml": text])
            #expect(folder.address == "10.0.0.3:19001")
            #expect(folder.cluster == ["10.0.0.1:19001", "10.0.0.2:19001"])
        }
        #expect(try folder(["init.yaml": "Address: a:1"]).cluster == [])
    }

    @Test("files: what is wrong is named with its file")
    func refused() {
        let refused = refusalOfK8sDqlite
        #expect(refused([], [:]).hasPrefix("/s has neither info.yaml (existing node) nor"))
        #expect(
            refused([], ["init.yaml": "Cluster: [a:1]"]).contains(
                "/s/init.yaml: Address is missing")
        )
        #expect(refused([], ["info.yaml": "Address: a"]).contains("/s/info.yaml: Address: \"a\""))
        #expect(
            refused([], ["init.yaml": "Address: a:1\nCluster: [b]"]).contains("Cluster: \"b\""))
        #expect(refused([], ["init.yaml": "{"]).contains("/s/init.yaml: not valid YAML"))
    }

    @Test("files: an unknown key in init.yaml or update.yaml fails startup")
    func unknownKeys() {
        #expect(
            refusalOfK8sDqlite(files: ["init.yaml": "Clusters:\n- b:1\nAddress: a:1"]).hasSuffix(
                "/s/init.yaml: unknown key Clusters: expected only Address and Cluster"))
        let files = ["info.yaml": Self.info, "update.yaml": "Address: a:1\nCluster: [b:1]"]
        #expect(refusalOfK8sDqlite(files: files).contains("/s/update.yaml: unknown key Cluster"))
    }

    @Test("files: an IPv6 address is written in quotes, and read with or without them")
    func ipv6() throws {
        let node = StorageFolder.Node(id: 7, address: "[fd00::1]:19001", role: 0)
        let quoted = [
            "info.yaml": node.text(indent: ""), "cluster.yaml": "- " + node.text(indent: "  "),
        ]
        #expect(quoted["info.yaml"] == "ID: 7\nAddress: '[fd00::1]:19001'\nRole: 0\n")
        for files in [quoted, quoted.mapValues { $0.filter { $0 != "'" } }] {
            let folder = try folder(files)
            #expect(folder.info == node && folder.nodes == [node])
            #expect(folder.hasUnquotedAddresses == (files != quoted))
        }
    }

    @Test("update.yaml: it applies to a single-node cluster")
    func update() throws {
        let own = "- ID: 7\n  Address: 10.0.0.1:19001\n  Role: 0\n"
        var files = ["info.yaml": Self.info, "update.yaml": "Address: 10.0.0.9:19001"]
        #expect(try folder(files).address == "10.0.0.9:19001")
        files["cluster.yaml"] = own
        #expect(try folder(files).address == "10.0.0.9:19001")
        files["cluster.yaml"] = own + "- ID: 8\n  Address: 10.0.0.2:19001\n  Role: 0\n"
        #expect(try folder(files).address == "10.0.0.1:19001")
        #expect(
            try loadK8sDqlite(files: files).warnings.map { $0.prefix(23) } == [
                "no effect: update.yaml:"
            ])
    }

    @Test("tuning.yaml: one warning names its keys")
    func tuning() throws {
        let text = "snapshot:\n  threshold: 384\n  trailing: 512\nkine-poll-interval: 10s\n"
        let warnings = try loadK8sDqlite(files: ["info.yaml": Self.info, "tuning.yaml": text])
            .warnings
        #expect(warnings.count == 1)
        #expect(
            warnings[0].hasPrefix(
                "no effect: tuning.yaml (kine-poll-interval, snapshot.threshold, snapshot.trailing)"
            ))
    }

    @Test("cluster.yaml: members keep their order, and the file round-trips")
    func written() throws {
        let rows = [3, 7, 9].map { id in
            MemberRow(
                id: id, name: "", peerURLs: ["https://10.0.0.\(id):19001"], clientURLs: [],
                role: id == 3 ? .joining : .voter)
        }
        let known = [9, 5, 7].map { StorageFolder.Node(id: $0, address: "old:1", role: 0) }
        let nodes = ClusterFiles.nodes(rows, after: known)
        #expect(nodes.map(\.id) == [9, 7, 3])
        #expect(nodes.map(\.role) == [0, 0, 1])
        let text = nodes.map { "- " + $0.text(indent: "  ") }.joined()
        #expect(text.hasPrefix("- ID: 9\n  Address: 10.0.0.9:19001\n  Role: 0\n- ID: 7\n"))
        #expect(try folder(["info.yaml": Self.info, "cluster.yaml": text]).nodes == nodes)
    }
}
