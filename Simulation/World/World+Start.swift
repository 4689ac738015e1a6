// World+Start.swift: inspects a machine's data directory before its process starts.
// Belongs here: running `StartDecision` on a simulated disk. Never here: losing files (StartAccidentTests.swift).
// Source: Server/Start/StartPreparation.swift.

import Storage

@testable import Member

extension World {
    /// Whether the process may open its store; also creates the identity and log of a bootstrapping member.
    func admitsStart(of node: SimulatedNode) -> Bool {
        guard node.inspectsFiles || node.isSuperseded else { return true }
        node.refusal = nil
        do throws(StorageError) {
            let directory = try DataDirectory(path: MemberProcess.directoryPath, disk: node.disk)
            let joins = node.initialMembers.isEmpty && !node.isSuperseded
            let facts = StartFacts(store: try directory.state(), joins: joins)
            switch StartDecision(facts) {
            case .refuse(let refusal):
                node.refusal = refusal
                return false
            case .askPeers:
                try directory.markNew()
                try directory.setIdentity(
                    StoredIdentity(
                        node.identity, initialMembers: node.initialMembers, peers: node.peers))
            default: break
            }
            try directory.createLog(segmentBytes: setup.segmentBytes)
            return true
        } catch {
            note(.ended, node.machine, 1, 0, "cannot open: \(error)")
            return false
        }
    }
}
