// MigrationSamples.swift: logs, images and messages for tests of the migration vote.
// Belongs here: sample values. Never here: expectations.

import Raft

@testable import Etcd
@testable import Member

extension MigrationImage {
    /// The pages that a member migrated, which differ for each member.
    static func sample(_ maker: UInt64, ballot: UInt64 = 0) -> MigrationImage {
        let text = String(maker &* 1_000_003 &+ ballot, radix: 16)
        return MigrationImage(
            digest: String(repeating: "0", count: 64 - text.count) + text, byteCount: 4096)
    }
}

extension EtcdLogOutline {
    /// A log in which all entries are known to be committed.
    static func sample(
        last: UInt64, first: UInt64 = 1, term: UInt64 = 2, content: UInt32 = 0
    ) -> EtcdLogOutline {
        var outline = EtcdLogOutline()
        for index in first...max(first, last) {
            outline.append(index: index, term: term, checksum: UInt32(index) ^ content)
        }
        outline.committed = last
        return outline
    }
}

extension MigrationVote {
    static func sample(id: UInt64, voters: [UInt64], last: UInt64) -> MigrationVote {
        MigrationVote(
            identity: Identity(clusterID: 7, memberID: id), voters: voters.map { MemberID($0) },
            state: MigrationState(.sample(last: last)), seed: id, now: Tick(milliseconds: 0))
    }
}

extension MigrationRequest {
    static func sample(
        from: UInt64, _ kind: Kind, ballot: UInt64, last: UInt64, first: UInt64 = 1,
        term: UInt64 = 2, content: UInt32 = 0, image: MigrationImage? = nil
    ) -> MigrationRequest {
        var request = MigrationRequest()
        request.clusterID = 7
        request.from = from
        request.ballot = ballot
        request.kindNumber = kind.rawValue
        request.image = image
        request.outline = .sample(last: last, first: first, term: term, content: content)
        return request
    }
}
