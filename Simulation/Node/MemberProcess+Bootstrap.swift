// MemberProcess+Bootstrap.swift: an initial member without data asks its peers whether it may bootstrap.
// Belongs here: which peers it asks, and retries. Never here: interpreting responses (BootstrapVerdict), what is
// held back meanwhile (Replica). Source: Server/Bootstrap/InitialMemberCheck.swift.

import Storage

@testable import Etcd
@testable import Member
@testable import Settings

extension MemberProcess {
    /// Asks until this member may vote, or somebody has seen it before: then its disk was lost.
    func confirmFounding() {
        var answers: [BootstrapVerdict] = []
        for row in node.initialMembers where row.id != node.identity.memberID {
            let word = answer(of: row)
            if let reason = BootstrapError(word, to: node.identity.memberID) {
                return rejoin(because: reason)
            }
            answers.append(word)
        }
        if BootstrapVerdict.isEnough(answers, needsAll: world.setup.organisesItself) {
            noteVote()
            return add(.confirmed)
        }
        after(microseconds: .milliseconds(50)) { $0.confirmFounding() }
    }

    private func answer(of founder: MemberRow) -> BootstrapVerdict {
        guard let url = founder.peerURLs.first, let place = SimulatedNode.place(ofURL: url),
            world.network.isOpen(from: node.place, to: place),
            world.network.isOpen(from: place, to: node.place),
            world.nodes[place].isAwake(at: world.now), let other = world.nodes[place].process,
            let response = other.answer(to: BootstrapRequest(memberID: node.identity.memberID))
        else { return .none }
        if response.hasTakenPart, !node.isEmptied {
            world.fail(
                "founding",
                "\(node.name) restarted without data although it had participated and lost no disk")
        }
        return BootstrapVerdict(response, to: node.identity)
    }

    /// What one that starts without data reads of this member's answer; nil if there is none.
    func answer(to question: BootstrapRequest) -> BootstrapResponse? {
        do throws(WireError) {
            let asked = try BootstrapRequest(decoding: question.encoded())
            guard let answer = directory.answer(to: asked, by: node.identity) else { return nil }
            return try BootstrapResponse(decoding: answer.encoded())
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
            try owned.note(supersession)
        } catch {
            world.note(.reported, node.place, 0, 0, "the evidence is not recorded: \(error)")
        }
        world.end(node, .failed("\(supersession)"))
    }

    /// From now on this member takes part, and there is a cluster to be lost.
    func noteVote() { world.organiser?.hasBegun = true }

    /// Its operator reads why it stopped, and starts it as one that lost its disk; or it looks for the cluster itself.
    private func rejoin(because reason: BootstrapError) {
        world.marks.reach(.founderRefused)
        guard !world.setup.organisesItself else { return disown(because: reason) }
        world.end(node, .killed)
        node.disk.wipe()
        node.isEmptied = true
        node.awaitsIdentity = true
        world.askForIdentity(node)
    }
    private func disown(because reason: BootstrapError) {
        world.end(node, .killed)
        do throws(StorageError) {
            try DataDirectory(path: Self.directoryPath, disk: node.disk)
                .disown(because: "\(reason)")
        } catch {
            world.fail("founding", "\(node.name) cannot persist why it was rejected: \(error)")
        }
        node.disk.processEnded()
        world.startLater(node, after: .seconds(1))
    }
}
