// RouterSnapshotTests.swift: Maintenance.Snapshot for clients that are slow, or many.
// Belongs here: what the server bounds. Never here: the bytes of a snapshot (the conformance suite).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct RouterSnapshotTests {
    /// Begins a snapshot whose client reads nothing.
    private func stalled(_ rig: RouterRig) -> FakeCall {
        let call = FakeCall()
        call.bufferedBytes = 1 << 30
        rig.router.start(call, .snapshot)
        rig.router.receive(call, .snapshot, [])
        return call
    }

    private func isRunning(_ call: FakeCall) -> Bool {
        guard case .read(let read) = call.work, case .snapshot = read.phase else { return false }
        return true
    }

    // Without this, one of a member that is behind lacks what others have acknowledged, and nothing says so.
    @Test("snapshots: a snapshot waits for all acknowledged writes, unless there is no leader")
    func linearizable() throws {
        let rig = try RouterRig()
        rig.rig.status.raft.leadsAsSoleVoter = false
        let call = stalled(rig)
        #expect(call.isOpen && !isRunning(call))
        guard case .readIndex? = rig.loop.takeSubmitted().first?.body else {
            Issue.record("no request was submitted")
            return
        }
        rig.rig.status.raft.leader = nil
        #expect(isRunning(stalled(rig)))
        rig.loop.forget()
    }

    @Test("snapshots: one beyond the limit is refused at once, or evicts a stalled client")
    func bounded() throws {
        let rig = try RouterRig()
        let calls = (0..<LongReadQueue.snapshotsMax).map { _ in stalled(rig) }
        #expect(calls.allSatisfy(isRunning))
        #expect(stalled(rig).status == LongReads.tooManySnapshots)
        for _ in 0..<40 { rig.loop.pass(milliseconds: 1000) }
        // No other call needs their slots.
        #expect(calls.allSatisfy(isRunning))

        let next = stalled(rig)
        rig.settle()

        #expect(isRunning(next))
        let ended = calls.filter { !$0.isOpen }
        #expect(ended.map(\.status) == [EtcdError.tooManyRequests.status])
        rig.loop.forget()
    }

    @Test(
        "snapshots: one that pins too much memory is canceled, sooner if its client stalls",
        arguments: [(64 << 10, 1), (512 << 10, 30)])
    func slowClient(bytes: Int, seconds: Int) throws {
        var limits = RouterLimits()
        limits.snapshotOverlayBytesMax = bytes
        let rig = try RouterRig(limits: limits)
        let call = stalled(rig)
        let value = String(repeating: "v", count: 4000)
        for number in 0..<60 { _ = rig.rig.ask(.put("k\(number)", value)) }
        // Only a checkpoint would free those versions, if it were not for the snapshot.
        rig.loop.pass(milliseconds: 1000)
        #expect(isRunning(call))
        while try !rig.rig.checkpointStep(pages: 64) { rig.rig.settle() }

        for _ in 0..<seconds {
            #expect(isRunning(call))
            rig.loop.pass(milliseconds: 1000)
        }

        #expect(call.status == LongReads.snapshotTooSlow)
        #expect(call.work.isNone)
        rig.rig.pages.collect()
        #expect(rig.rig.pages.overlayBytes == 0)
        rig.loop.forget()
    }
}
