// MigrationAgent+Pages.swift: builds, fetches and adopts the pages converted from etcd data.
// Belongs here: their content and timing. Never here: whose pages are chosen (Member/Migration).

import Raft
import Storage

@testable import Etcd
@testable import Member
@testable import Offline

extension MigrationAgent {
    // MARK: pages

    func work() {
        guard let duty = vote?.pendingAction else { return workEnds = nil }
        guard let end = workEnds else {
            return workEnds = world.now.after(
                microseconds: random.within(1...UInt64.milliseconds(1500)))
        }
        guard end <= world.now else { return }
        workEnds = nil
        switch duty {
        case .build:
            guard let image = makePages() else { return }
            _ = change { $0.didBuild(image, at: tick) }
        case .fetch(let image, from: let member):
            guard let source = world.nodes.first(where: { $0.identity.member == member }),
                source.migration?.vote?.state.image == image,
                world.network.isOpen(from: source.machine, to: node.machine)
            else { return }
            _ = change { $0.didFetch(image) }
        }
    }

    /// Builds a new store's pages, which contain a marker unique to this process so that no two builds are equal.
    private func makePages() -> MigrationImage? {
        let disk = SimulatedDisk(random: random, counter: world.faults)
        do {
            let builder = try StoreBuilder(
                in: DataDirectory(path: "made", disk: disk), segmentBytes: world.setup.segmentBytes)
            var header = StateHeader()
            try builder.write { (connection) throws(StorageError) in
                try Schema.create(on: connection)
                try NewCluster(members: etcdData.rows, identity: node.identity).write(
                    on: connection)
                let removed = RemovedMemberTable(connection: connection)
                for (index, member) in etcdCluster.removals where index <= etcdData.outline.last {
                    try removed.add(member)
                }
                try removed.add(UInt64(1000 * number + node.machine))
                header = try StateHeader(storedOn: connection)
            }
            try builder.closeDatabase()
            let file = try disk.open("made/db", create: false)
            var bytes = [UInt8](repeating: 0, count: Int(try file.size()))
            try file.read(into: &bytes, at: 0)
            let mark = String(number << 8 | node.machine, radix: 16)
            let image = MigrationImage(
                digest: String(repeating: "0", count: 64 - mark.count) + mark,
                byteCount: UInt64(bytes.count))
            etcdCluster.pages[image.digest] = EtcdClusterData.Pages(
                bytes: bytes, header: header, etcdData: etcdData)
            return image
        } catch {
            world.fail("takeover", "cannot build pages on a healthy disk: \(error)")
            return nil
        }
    }

    // MARK: completing the migration

    /// Restarts the machine as a member of the new cluster.
    ///
    /// A machine that holds the agreed pages installs them first. Any other machine starts with an empty store.
    func begin(_ state: MigrationState) {
        guard let pages = etcdCluster.pages[state.finalDigest], let directory else { return }
        etcdCluster.check(state.finalDigest, pages, for: etcdData)
        do {
            if state.image?.digest == state.finalDigest {
                let builder = try StoreBuilder(
                    in: directory, segmentBytes: world.setup.segmentBytes)
                try builder.adopt(
                    pageCount: UInt32(pages.bytes.count / PageLimits.pageBytes),
                    header: pages.header
                ) { (buffer, offset) in
                    buffer.copyBytes(from: pages.bytes[Int(offset)...].prefix(buffer.count))
                }
                try builder.finish(
                    StoredIdentity(node.identity, peers: pages.etcdData.rows), seed: random.next())
                world.marks.reach(.takenOver)
            } else {
                try directory.removeStore()
                try directory.setIdentity(StoredIdentity(node.identity, peers: etcdData.rows))
                world.marks.reach(.takenOverLate)
            }
        } catch {
            return crash()
        }
        end()
    }
}
