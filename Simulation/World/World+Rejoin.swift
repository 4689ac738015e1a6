// World+Rejoin.swift: a machine whose disk is lost asks the members for a new identity, and starts with it.
// Belongs here: asking, as a starting process does. Never here: what the members answer (Server), when disks are
// lost (Faults/).
// Source: Server/Bootstrap/Bootstrapper.swift; Rules.md K10.

import Storage

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Settings

extension World {
    /// Asks one member after the other, until one has an answer.
    func askForIdentity(_ node: SimulatedNode) {
        guard node.awaitsIdentity else { return }
        schedule(after: .milliseconds(500)) { [self] in
            askForIdentity(node)
        }
        guard let place = processDice.pick(Array(nodes.indices)), place != node.place,
            nodes[place].isAwake(at: now), let process = nodes[place].process,
            network.isOpen(from: node.place, to: place), network.isOpen(from: place, to: node.place)
        else { return }
        let request = MemberReplaceRequest(oldID: node.identity.memberID, name: node.name)
        let delay = network.latency(from: node.place, to: place)
        process.after(microseconds: delay) { [self] process in
            process.ask(.memberReplace(request, nonce: processDice.next())) {
                [unowned self, unowned process] content in
                let delay = network.latency(from: process.node.place, to: node.place)
                let members = process.answer(to: BootstrapRequest())
                schedule(after: delay) { [self] in take(content, for: node, members: members) }
            }
        }
    }

    /// The answer for a machine: it starts as the member that it is now.
    ///
    /// - Parameter members: what the member that answers would tell one that joins.
    func take(
        _ content: RequestOutcome, for node: SimulatedNode, members: BootstrapResponse?
    ) {
        // Two members may have answered; the first answer counts.
        guard node.awaitsIdentity else { return }
        if case .failure(let status) = content,
            EtcdError(rawValue: status.message) == .memberNotFound
        {
            return lookForPlace(node, among: members)
        }
        guard case .message(let bytes) = content else { return }
        do throws(WireError) {
            let answer = try MemberAddResponse(decoding: bytes)
            begin(node, as: answer.added.id, among: answer.members)
        } catch {
            fail("codec", "the response to a member without data cannot be read: \(error)")
        }
    }

    /// The old member of a machine is none any more.
    ///
    /// It was replaced, and the answer lost: then its place is one to join. Or it was removed for good.
    private func lookForPlace(_ node: SimulatedNode, among known: BootstrapResponse?) {
        guard let known, !known.isFounding else { return }
        let url = SimulatedNode.peerURL(node.place)
        guard let row = known.members.first(where: { $0.peerURLs == [url] }) else {
            node.awaitsIdentity = false
            node.isEmptied = false
            node.isRetired = true
            return
        }
        // Who answers may not have heard of the replacement yet.
        guard row.id != node.identity.memberID, row.clientURLs.isEmpty else { return }
        begin(node, as: row.id, among: known.members)
    }

    private func begin(_ node: SimulatedNode, as member: UInt64, among members: [WireMember]) {
        node.identity = Identity(clusterID: node.identity.clusterID, memberID: member)
        node.initialMembers = []
        node.peers = members.map(MemberRow.init)
        node.awaitsIdentity = false
        node.isEmptied = false
        marks.reach(.diskLossMended)
        note(.member, node.place, member, 0, "new identity")
        start(node)
    }
}
