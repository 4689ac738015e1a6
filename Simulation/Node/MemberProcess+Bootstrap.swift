// MemberProcess+Bootstrap.swift: an initial member without data asks its peers whether it may bootstrap.
// Belongs here: polling the peers. Never here: interpreting responses (BootstrapVerdict), keeping the member out of
// Raft until it is confirmed (Replica). Source: Server/Bootstrap/InitialMemberCheck.swift.

import Raft
import Storage

@testable import Etcd
@testable import Member
@testable import Settings

extension MemberProcess {
    /// Polls the other initial members until this member may vote.
    ///
    /// If a response shows that this member has lost its disk, the member rejoins under a new identity.
    func confirmBootstrap() {
        var verdicts: [BootstrapVerdict] = []
        for row in node.initialMembers where row.member != node.identity.member {
            let verdict = bootstrapVerdict(of: row)
            if let reason = BootstrapError(verdict, to: node.identity.member) {
                return rejoin(because: reason)
            }
            verdicts.append(verdict)
        }
        if BootstrapVerdict.allowsVoting(verdicts, needsAll: world.setup.hasAutomaticMembership) {
            noteVote()
            return add(.bootstrapConfirmed)
        }
        after(microseconds: .milliseconds(50)) { $0.confirmBootstrap() }
    }

    private func bootstrapVerdict(of initialMember: MemberRow) -> BootstrapVerdict {
        guard let url = initialMember.peerURLs.first,
            let machine = SimulatedNode.machine(ofURL: url),
            world.network.isOpen(from: node.machine, to: machine),
            world.network.isOpen(from: machine, to: node.machine),
            world.nodes[machine].isAwake(at: world.now), let other = world.nodes[machine].process,
            let response = other.respond(
                to: BootstrapRequest(memberID: node.identity.member.rawValue))
        else { return .none }
        if response.hasParticipated, !node.isWiped {
            world.fail(
                "founding",
                "\(node.name) restarted without data although it had participated and lost no disk")
        }
        return BootstrapVerdict(response, to: node.identity)
    }

    /// Handles a bootstrap request, passing both messages through the codec; nil if there is no response.
    func respond(to request: BootstrapRequest) -> BootstrapResponse? {
        do throws(WireError) {
            let decoded = try BootstrapRequest(decoding: request.encoded())
            guard let respond = directory.respond(to: decoded, by: node.identity) else {
                return nil
            }
            return try BootstrapResponse(decoding: respond.encoded())
        } catch {
            world.fail("codec", "a bootstrap message cannot be decoded: \(error)")
            return nil
        }
    }

    /// Records that a peer's data supersedes this member's, and exits, as the server does in PeerEvidence.swift.
    ///
    /// No fault of a scenario causes a real supersession, so the detection is a false positive and fails the run.
    func stop(for supersession: Supersession) {
        world.fail("supersession", "\(node.name) stops, because \(supersession)")
        do throws(StorageError) {
            try dataDirectory.record(supersession)
        } catch {
            world.note(.reported, node.machine, 0, 0, "the evidence is not recorded: \(error)")
        }
        world.end(node, .failed("\(supersession)"))
    }

    /// Tells the membership operator that this member may now vote; from then on, a lost disk can lose Raft state.
    func noteVote() { world.membershipOperator?.mayHaveVoted = true }

    /// Restarts a rejected member with a new identity, as an operator or automatic membership would.
    private func rejoin(because reason: BootstrapError) {
        world.marks.reach(.founderRefused)
        guard !world.setup.hasAutomaticMembership else { return discardIdentity(because: reason) }
        world.end(node, .killed)
        node.disk.wipe()
        node.isWiped = true
        node.awaitsIdentity = true
        world.requestIdentity(node)
    }
    private func discardIdentity(because reason: BootstrapError) {
        world.end(node, .killed)
        do throws(StorageError) {
            try DataDirectory(path: Self.directoryPath, disk: node.disk)
                .removeIdentity(because: "\(reason)")
        } catch {
            world.fail("founding", "\(node.name) cannot persist why it was rejected: \(error)")
        }
        node.disk.processEnded()
        world.startLater(node, after: .seconds(1))
    }
}
