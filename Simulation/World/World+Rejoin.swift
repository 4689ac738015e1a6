// World+Rejoin.swift: a machine that lost its disk requests a new identity from the cluster and starts with it.
// Belongs here: simulating that request. Never here: replacing the member (Executor), when disks are lost (Faults/).
// Source: Server/Bootstrap/Bootstrapper.swift; Rules.md K10.

import Raft
import Storage

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Settings

extension World {
    /// Asks a random member for a new identity every 500 ms, until the machine has one.
    func requestIdentity(_ node: SimulatedNode) {
        guard node.awaitsIdentity else { return }
        schedule(after: .milliseconds(500)) { [self] in
            requestIdentity(node)
        }
        guard let machine = processRandom.pick(Array(nodes.indices)), machine != node.machine,
            nodes[machine].isAwake(at: now), let process = nodes[machine].process,
            network.isOpen(from: node.machine, to: machine),
            network.isOpen(from: machine, to: node.machine)
        else { return }
        let request = MemberReplaceRequest(oldID: node.identity.member.rawValue, name: node.name)
        let delay = network.latency(from: node.machine, to: machine)
        process.after(microseconds: delay) { [self] process in
            process.submit(.memberReplace(request, nonce: processRandom.next())) {
                [unowned self, unowned process] content in
                let delay = network.latency(from: process.node.machine, to: node.machine)
                let members = process.respond(to: BootstrapRequest())
                schedule(after: delay) { [self] in handle(content, for: node, members: members) }
            }
        }
    }

    /// Handles the response to an identity request, and starts the machine under its new member ID.
    ///
    /// - Parameter members: the responder's bootstrap response, which lists the members.
    func handle(
        _ content: RequestOutcome, for node: SimulatedNode, members: BootstrapResponse?
    ) {
        // Several members may have responded; only the first response is used.
        guard node.awaitsIdentity else { return }
        if case .failure(let status) = content,
            EtcdError(rawValue: status.message) == .memberNotFound
        {
            return rejoinIfReplaced(node, among: members)
        }
        guard case .message(let bytes) = content else { return }
        do throws(WireError) {
            let response = try MemberAddResponse(decoding: bytes)
            begin(node, as: response.added.id, among: response.members)
        } catch {
            fail("codec", "the response to a member without data cannot be read: \(error)")
        }
    }

    /// Handles the case that the machine's old member ID is no longer in the cluster.
    ///
    /// If the member was replaced and the response was lost, the machine joins under the replacement's ID. Otherwise
    /// the member was removed, and the machine is retired.
    private func rejoinIfReplaced(_ node: SimulatedNode, among known: BootstrapResponse?) {
        guard let known, !known.isBootstrapping else { return }
        let url = SimulatedNode.peerURL(node.machine)
        guard let row = known.members.first(where: { $0.peerURLs == [url] }) else {
            node.awaitsIdentity = false
            node.isWiped = false
            node.isRetired = true
            return
        }
        // The responder may not have applied the replacement yet.
        guard row.id != node.identity.member.rawValue, row.clientURLs.isEmpty else { return }
        begin(node, as: row.id, among: known.members)
    }

    private func begin(_ node: SimulatedNode, as member: UInt64, among members: [WireMember]) {
        node.identity = Identity(clusterID: node.identity.clusterID, memberID: member)
        node.initialMembers = []
        node.peers = members.map(MemberRow.init)
        node.awaitsIdentity = false
        node.isWiped = false
        marks.reach(.diskLossMended)
        note(.member, node.machine, member, 0, "new identity")
        start(node)
    }
}
