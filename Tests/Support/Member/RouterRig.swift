// RouterRig.swift: one event loop's request router and a serving member, both stepped manually.
// Belongs here: making it, moving requests and responses between the two. Never here: expectations.

import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Services

/// The request router of one loop, beside a member that serves.
final class RouterRig {
    let rig: ReplicaRig
    let loop = FakeLoop()
    let router: RequestRouter

    convenience init(
        limits: RouterLimits = RouterLimits(), memory: ClientMemory = ClientMemory(),
        _ adjust: (inout ReplicaSettings) -> Void = { _ in }
    ) throws {
        self.init(beside: try ReplicaRig.started(adjust), limits: limits, memory: memory)
    }

    /// Another loop's, or that of a member that the test has started.
    init(
        beside rig: ReplicaRig, limits: RouterLimits = RouterLimits(),
        memory: ClientMemory = ClientMemory(), fragmentBytesMax: Int = 1 << 20
    ) {
        self.rig = rig
        let identity = rig.replica.settings.identity
        let store = LoopStore(pages: rig.pages) { Issue.record("\($0)") }
        let context = ServiceContext(
            identity: identity, limits: limits, status: rig.status, store: store,
            environment: loop, loop: 0, pages: rig.pages, memory: MemoryAccount(memory))
        router = RequestRouter(
            context: context,
            watches: WatchHub(
                identity: identity, status: rig.status, store: store, environment: loop,
                loop: 0, fragmentBytesMax: fragmentBytesMax, progressMilliseconds: 1000))
        loop.refused = { [unowned router] ticket in
            router.take(.failure(ticket, EtcdError.tooManyRequests.status))
        }
    }

    /// Makes a unary call; what it sent to the replica is in `loop`.
    func call(_ method: Method, _ message: [UInt8]) -> FakeCall {
        let call = FakeCall()
        router.start(call, method)
        router.receive(call, method, message)
        return call
    }

    /// Executes what was submitted and hands the responses back, until nothing more comes.
    func settle() {
        while step() {}
    }

    /// Does so once; false if nothing was submitted, and nothing waited for a turn of the loop.
    @discardableResult
    func step() -> Bool {
        var isBusy = loop.runTurn()
        for request in loop.takeSubmitted() {
            isBusy = true
            rig.take(request)
        }
        rig.settle()
        for (place, message) in rig.output.messages where place == 0 { router.take(message) }
        rig.output.clear()
        return isBusy
    }
}
