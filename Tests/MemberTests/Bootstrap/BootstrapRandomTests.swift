// BootstrapRandomTests.swift: competing requests, lost messages, restarts and wiped disks never create two clusters.
// Belongs here: five seeded members as plain values. Never here: single decisions (BootstrapParticipantTests).

import Testing

@testable import Etcd
@testable import Member
@testable import Raft
@testable import Storage

/// Five members and operators who do not know of each other.
private struct Town {
    /// One member: what its disk has, and its process.
    struct Member {
        var participant: BootstrapParticipant
        /// The bootstrap request that it has persisted.
        var order: [UInt64]?
        /// It votes: all initial members were with it.
        var votes = false
    }

    /// A bootstrap request in flight; it may be delayed or lost.
    struct Letter {
        let member: Int
        let order: BootstrapProposal
    }

    var random: SeededGenerator
    var members: [Member]
    var letters: [Letter] = []
    /// Each two of them share a member.
    let sets: [[Int]] = [[0, 1, 2], [2, 3, 4], [0, 2, 4], [0, 1, 2, 3, 4]]
    /// Clusters that a majority of their initial members has begun.
    var begun: Set<[UInt64]> = []

    /// The ids that the members get as initial members.
    static let ids = (0..<5).map { place in
        ClusterIdentity.memberID(
            peerURLs: [EndpointURL(scheme: .http, host: "n\(place)", port: 1)], token: "")
    }

    func member(_ id: UInt64) -> Member {
        members[Self.ids.firstIndex(of: id) ?? 0]
    }

    static func participant(_ place: Int, _ number: UInt64) -> BootstrapParticipant {
        BootstrapParticipant(
            name: "n\(place)", peerURLs: ["http://n\(place):1"], processNonce: number,
            hasLostData: false)
    }

    init(seed: UInt64) {
        random = SeededGenerator(seed: seed)
        members = (0..<5).map { Member(participant: Self.participant($0, UInt64($0 + 1))) }
    }

    mutating func chance(_ percent: Int) -> Bool {
        Int.random(in: 0..<100, using: &random) < percent
    }

    /// A member's response.
    func response(_ place: Int) -> ParticipantResponse {
        var response = members[place].participant.response(challenge: Bytes())
        if let order = members[place].order {
            response.state =
                begun.contains(order) && members[place].votes ? .running : .bootstrapping
            response.clusterID = ClusterIdentity.clusterID(memberIDs: order)
        }
        return response
    }

    /// One round of an operator's bootstrap command.
    mutating func command(_ initialMembers: [Int]) {
        let responses = initialMembers.map {
            (address: "\($0)", response: chance(15) ? nil : response($0))
        }
        guard case .propose(let orders) = BootstrapStep(responses, token: "") else { return }
        letters += orders.map { Letter(member: initialMembers[$0.index], order: $0.proposal) }
    }

    mutating func deliver() {
        guard !letters.isEmpty else { return }
        let letter = letters.remove(at: Int.random(in: letters.indices, using: &random))
        // A member that has persisted a bootstrap request does not wait for another.
        guard
            members[letter.member].order == nil
                || members[letter.member].participant.proposal != nil
        else {
            return
        }
        members[letter.member].participant.peerResponses = members.indices.filter {
            $0 != letter.member
        }.map {
            response($0)
        }
        if members[letter.member].participant.accept(letter.order) == nil {
            members[letter.member].order = letter.order.members.map(\.id)
        }
    }

    /// An initial member probes the others, and votes if enough of them confirm it.
    mutating func check(_ place: Int) {
        guard let order = members[place].order, !members[place].votes else { return }
        var responses: [BootstrapVerdict] = []
        for id in order where id != Self.ids[place] {
            let other = member(id)
            responses.append(!chance(15) && other.order == order ? .agrees : .none)
        }
        guard BootstrapVerdict.allowsVoting(responses, needsAll: true) else { return }
        members[place].votes = true
        let voters = order.count { member($0).votes && member($0).order == order }
        if voters > order.count / 2 { begun.insert(order) }
    }

    /// A process exits, and sometimes loses its disk.
    mutating func restart(_ place: Int) {
        let number = UInt64.random(in: 10...UInt64.max, using: &random)
        members[place].participant = Self.participant(place, number)
        // With the last disk that has a cluster's data the cluster is gone, and another one may follow.
        let isLast = members.indices.allSatisfy { other in
            other == place || !members[other].votes || members[other].order != members[place].order
        }
        guard !members[place].votes || !isLast else { return }
        if chance(50) {
            members[place].order = nil
            members[place].votes = false
        }
    }

    mutating func step() {
        let place = Int.random(in: members.indices, using: &random)
        switch Int.random(in: 0..<10, using: &random) {
        case 0...2: command(sets[Int.random(in: sets.indices, using: &random)])
        case 3...6: deliver()
        case 7...8: check(place)
        default: restart(place)
        }
    }
}

@Suite struct BootstrapRandomTests {
    @Test("bootstrap: whatever operators, networks and disks do, there is one cluster at most")
    func one() {
        var count = 0
        for seed in 0..<500 {
            var town = Town(seed: UInt64(seed))
            for _ in 0..<150 { town.step() }
            #expect(town.begun.count <= 1, "seed \(seed)")
            count += town.begun.count
        }
        // Otherwise the runs would show nothing.
        #expect(count > 50)
    }
}
