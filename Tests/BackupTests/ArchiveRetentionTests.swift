// ArchiveRetentionTests.swift: which chains retention removes from a place that several members share.
// Belongs here: archives that only a race produces. Never here: retention over time (OperatorModel.swift).

import Etcd
import Testing

@testable import Backup
@testable import Member

@Suite struct ArchiveRetentionTests {
    private let store = ModelPlace.Volume(ModelTime())

    /// Writes a chain of empty bases, each at a log index and a second.
    private func addChain(
        writer: UInt64, bases: [(index: UInt64, second: Int64)], after predecessors: [ChainEnd] = []
    ) throws -> ChainName {
        let chain = ChainName(timeline: 1, created: bases[0].second, nonce: UInt32(writer))
        for folder in ChainName.folders { store.createFolder(chain.path + folder) }
        for (index, second) in bases {
            let end = ArchivePosition(index: index, hash: index, revision: 1, second: second)
            let name = BaseName(start: index, nonce: 0, end: end, since: second)
            var manifest = BaseManifest(writer: writer, isOrdered: true)
            manifest.predecessors = predecessors
            manifest.age = second * 1000
            let path = chain.path + BaseName.folder + name.text
            try store.write(path, ArchiveFile.seal(manifest.encoded(), as: path))
        }
        return chain
    }

    private func obsoletePaths(behind name: ChainName, isLive: Bool = true) throws -> [String] {
        let chains = try ArchiveChain.list(in: store)
        let current = try #require(chains.first { $0.name == name })
        return try ArchiveRetention(retentionSeconds: 10, store: store)
            .obsoletePaths(behind: current, among: chains, isLive: isLive)
    }

    @Test("archive: a history that a rollback discarded does not expire an idle member's new chain")
    func siblingAfterRollback() throws {
        let discarded = try addChain(writer: 1, bases: [(1, 1), (500, 20), (900, 95)])
        let seen = ChainEnd(chain: discarded.path, index: 900)
        let sibling = try addChain(writer: 2, bases: [(10, 100)], after: [seen])
        let current = try addChain(
            writer: 1, bases: [(10, 101)], after: [seen, ChainEnd(chain: sibling.path, index: 10)])
        let paths = try obsoletePaths(behind: current)
        #expect(paths.map { $0.hasPrefix(discarded.path) } == [true])
    }

    @Test("archive: the chain of a member that stopped writing expires with the retention period")
    func abandonedSibling() throws {
        let sibling = try addChain(writer: 2, bases: [(10, 1)])
        let current = try addChain(writer: 1, bases: [(10, 1), (50, 20), (90, 40), (99, 60)])
        #expect(try obsoletePaths(behind: current).contains(sibling.path))
        // A chain that its writer has given up may hold a history that a rollback discarded.
        #expect(try !obsoletePaths(behind: current, isLive: false).contains(sibling.path))
    }
}
