// MemberProcess+Verdicts.swift: checks what a member concludes about its own data.
// Belongs here: false reports of corruption and of divergence. Never here: reports from a disk that never failed
// (ProcessOutput.swift).

import Storage

@testable import Member

extension MemberProcess {
    /// Fails the run if the member distrusts good data, and records a divergence as the server does.
    func checkVerdictOnData() {
        if replica.integrity.repair.isProven, !node.disk.mayHaveWrongBytes {
            world.fail("read error", "\(node.name) takes a page that it could not read for corrupt")
        }
        guard let failure = replica.failure, case .logDivergence = failure else { return }
        // No fault of a scenario reverts a majority's disks.
        world.fail("log divergence", "\(node.name) stops: \(failure)")
        do throws(StorageError) {
            try dataDirectory.markDiverged()
        } catch {
            world.note(.reported, node.machine, 0, 0, "the divergence is not recorded: \(error)")
        }
    }
}
