// MemberProcess+Bootstrap.swift: an initial member without data asks its peers whether it may bootstrap.
// Belongs here: which peers it asks, and retries. Never here: interpreting responses (BootstrapVerdict), what is
// held back meanwhile (Replica). Source: Server/Bootstrap/InitialMemberCheck.swift.

import Storage

@testable import Etcd
@testable import Member
@testable import Settings

extension MemberProcess {
    /// Asks until this member may vote, or somebody has seen it before: then its disk was lost.
    func confirmBootstrap() {
        var verdicts: [BootstrapVerdict] = []
        for row in node.initialMembers where row.id != node.identity.memberID {
            let verdict = bootstrapVerdict(of: row)
            if let reason = BootstrapError(verdict, to: node.identity.memberID) {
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
        guard let url = initialMember.peerURLs.first, let machine = SimulatedNode.machine(ofURL: url),
            world.network.isOpen(from: node.machine, to: machine),
            world.network.isOpen(from: machine, to: node.machine),
            world.nodes[machine].isAwake(at: world.now), let other = world.nodes[machine].process,
            let response = other.respond(to: BootstrapRequest(memberID: node.identity.memberID))
        else { return .none }
        if response.hasParticipated, !node.isWiped {
            world.fail(
                "founding",
                "\(node.name) restarted without data although it had participated and lost no disk")
        }
        return BootstrapVerdict(response, to: node.identity)
    }

    /// What one that starts without data reads of this member's answer; nil if there is none.
    func respond(to request: BootstrapRequest) -> BootstrapResponse? {
        do throws(WireError) {
            let decoded = try BootstrapRequest(decoding: request.encoded())
            guard let respond = directory.respond(to: decoded, by: node.identity) else { return nil }
            return try BootstrapResponse(decoding: respond.encoded())
        } catch {
            world.fail("codec", "a bootstrap message cannot be decoded: \(error)")
            return nil
        }
    }

    /// A peer has the cluster's data: this member records that and stops, as in PeerEvidence.swift.
    ///
    /// No fault of a scenario brings that about, so there it is a false alarm.
    func stop(for supersession: Supersession) {
        world.fail("supersession", "\(node.name) stops, because \(supersession)")
        do throws(StorageError) {
            try dataDirectory.record(supersession)
        } catch {
            world.note(.reported, node.machine, 0, 0, "the evidence is not recorded: \(error)")
        }
        world.end(node, .failed("\(supersession)"))
    }

    /// From now on this member takes part, and there is a cluster to be lost.
    func noteVote() { world.membershipOperator?.mayHaveVoted = true }

    /// Its operator reads why it stopped, and starts it as one that lost its disk; or it looks for the cluster itself.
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
