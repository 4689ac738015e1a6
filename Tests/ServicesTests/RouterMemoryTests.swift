// RouterMemoryTests.swift: requests and lists on an event loop whose memory is short.
// Belongs here: what waits, what is refused, and what is released. Never here: sockets (test_memory.py).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct RouterMemoryTests {
    private static let large = String(repeating: "v", count: 50_000)
    private let memory = ClientMemory(capacity: 10 << 20)

    private func put(_ rig: RouterRig, _ value: String) -> FakeCall {
        defer { rig.settle() }
        return rig.call(.put, PutRequest(key: Bytes("k"), value: Bytes(value)).encoded())
    }

    @Test("a large write is refused while memory is short, and a small one is served")
    func writes() throws {
        let rig = try RouterRig(memory: memory)
        let held = MemoryCharge(11 << 20, to: memory)
        #expect(put(rig, Self.large).status == EtcdError.tooManyRequests.status)
        #expect(put(rig, "small").status == .ok)
        #expect(memory.count(of: .requestRefused) == 1)
        held.bytes = 0
        #expect(put(rig, Self.large).status == .ok)
        #expect(memory.usedBytes == 0)
        rig.loop.forget()
    }

    @Test(
        "an oversized write is a shortage only if the budget sets the maximum",
        arguments: [true, false])
    func oversized(isByBudget: Bool) throws {
        var limits = RouterLimits(requestBytesMax: 40_000)
        if isByBudget { limits.responseBytesMax = limits.requestBytesMax }
        let rig = try RouterRig(limits: limits, memory: memory)
        #expect(put(rig, Self.large).status == EtcdError.requestTooLarge.status)
        #expect(memory.count(of: .tooLarge) == (isByBudget ? 1 : 0))
        rig.loop.forget()
    }

    @Test("a large response waits for memory until its deadline", arguments: [true, false])
    func reads(isFreed: Bool) throws {
        let rig = try RouterRig(memory: memory)
        #expect(put(rig, Self.large).status == .ok)
        let held = MemoryCharge(8_900 << 10, to: memory)
        let call = rig.call(.range, RangeRequest(key: Bytes("k")).encoded())
        rig.settle()
        #expect(call.isOpen && memory.count(of: .responseQueued) == 1)
        if isFreed { held.bytes = 0 }
        rig.loop.pass(milliseconds: isFreed ? 10 : 60_000)
        rig.settle()
        #expect(call.status == (isFreed ? .ok : EtcdError.tooManyRequests.status))
        withExtendedLifetime(held) { rig.loop.forget() }
    }

    @Test(
        "a read waits longer than its timeout for clients to read earlier responses",
        arguments: [(20, true), (60, false)])
    func slowReaders(seconds: Int, isServed: Bool) throws {
        let rig = try RouterRig(memory: memory)
        #expect(put(rig, Self.large).status == .ok)
        let transport = MemoryAccount(memory)
        transport.chargeUnread(7_600 << 10)
        let call = rig.call(.range, RangeRequest(key: Bytes("k")).encoded())
        for second in 0...seconds {
            rig.settle()
            if second == seconds { transport.chargeUnread(-7_600 << 10) }
            rig.loop.pass(milliseconds: 1_000)
        }
        rig.settle()
        #expect(call.status == (isServed ? .ok : EtcdError.tooManyRequests.status))
        #expect(memory.count(of: .responseQueued) > 0)
        rig.loop.forget()
    }

    @Test("a list of roles waits for memory too")
    func roles() throws {
        let rig = try RouterRig(memory: memory)
        for number in 0..<50 {
            let name = "\(number)" + String(repeating: "r", count: 500)
            _ = rig.call(.roleAdd, AuthNameRequest.with { $0.name = name }.encoded())
        }
        rig.settle()
        let held = MemoryCharge(8_900 << 10, to: memory)
        let call = rig.call(.roleList, [])
        rig.settle()
        #expect(call.isOpen && memory.count(of: .responseQueued) == 1)
        held.bytes = 0
        rig.loop.pass(milliseconds: 10)
        rig.settle()
        #expect(call.status == .ok && call.messages.joined().count > 25_000)
        rig.loop.forget()
    }

    /// Sends keepalives on a new stream until it is paused, and returns how many were submitted.
    private func floodKeepAlives(_ rig: RouterRig, on load: ConnectionLoad) -> Int {
        let call = FakeCall()
        call.load = load
        rig.router.start(call, .leaseKeepAlive)
        for _ in 0..<1500 where !call.isPaused {
            rig.router.receive(call, .leaseKeepAlive, LeaseKeepAliveRequest(id: 7).encoded())
        }
        #expect(call.isOpen)
        return rig.loop.takeSubmitted().count
    }

    @Test("the keepalives of one connection are bounded over all its streams")
    func keepAlives() throws {
        let rig = try RouterRig(memory: memory)
        let busy = ConnectionLoad()
        let counts = [busy, busy, busy, ConnectionLoad()].map { floodKeepAlives(rig, on: $0) }
        #expect(counts == [1000, 1000, 1, 1000])
        rig.loop.forget()
    }

    @Test("event loops share the slots for keepalives, and free them")
    func keepAlivesOfSeveralLoops() throws {
        let rig = try ReplicaRig.started()
        let shared = ClientMemory()
        let loops = (0..<5).map { _ in RouterRig(beside: rig, memory: shared) }
        #expect(
            loops.map { floodKeepAlives($0, on: ConnectionLoad()) } == [1000, 1000, 1000, 500, 250])
        for other in loops[..<2] { other.router.abandon() }
        #expect(floodKeepAlives(loops[4], on: ConnectionLoad()) == 1000)
        for other in loops { other.loop.forget() }
    }

    @Test("event loops share the queue of read-only transactions")
    func readTxnsOfSeveralLoops() {
        let account = MemoryAccount()
        var queues = [ReadTxnQueue(account), ReadTxnQueue(account)]
        var results = [0, 1].map { queues[$0].add(FakeCall(), .empty, 40 << 20) }
        queues.removeFirst()
        results.append(queues[0].add(FakeCall(), .empty, 40 << 20))
        #expect(results == [true, false, true])
    }

    @Test("floods of keepalives are slowed down although there is memory for them")
    func keepAlivesOfManyConnections() throws {
        let rig = try RouterRig()
        let counts = (0..<7).map { _ in floodKeepAlives(rig, on: ConnectionLoad()) }
        #expect(counts == [1000, 1000, 1000, 500, 250, 125, 64])
        rig.loop.forget()
    }

    @Test("the writes of other clients do not slow keepalives down")
    func keepAlivesBesideWrites() throws {
        let rig = try RouterRig()
        for _ in 0..<6000 { _ = rig.call(.put, PutRequest(key: Bytes("k")).encoded()) }
        #expect(rig.loop.takeSubmitted().count == 6000)
        #expect(floodKeepAlives(rig, on: ConnectionLoad()) == 1000)
        rig.loop.forget()
    }

    @Test("without memory, keepalives are served one at a time and none is refused")
    func keepAlivesWithoutMemory() throws {
        let rig = try RouterRig(memory: memory)
        let held = MemoryCharge(11 << 20, to: memory)
        #expect(floodKeepAlives(rig, on: ConnectionLoad()) == 1)
        withExtendedLifetime(held) { rig.loop.forget() }
    }

    @Test(
        "a canceled lock's key is removed although the first attempt failed",
        arguments: [EtcdError.timeout, .contextDeadlineExceeded, .leaderChanged, .noLeader])
    func canceledLock(error: EtcdError) throws {
        let rig = try RouterRig(memory: memory)
        let request = LockRequest.with { $0.name = "n" }.encoded()
        let calls = (0..<2).map { _ in rig.call(.lock, request) }
        rig.settle()
        try #require(try rig.rig.content().keys.count == 2)
        rig.router.cancel(calls[1].work)
        for request in rig.loop.takeSubmitted() {
            guard case .call(let ticket) = request.origin, case .txn = request.body else {
                continue
            }
            rig.router.take(.failure(ticket, error.status))
        }
        for _ in 0..<10 {
            rig.loop.pass(milliseconds: 1000)
            rig.settle()
        }
        #expect(try rig.rig.content().keys.count == 1)
        rig.loop.forget()
    }

    @Test("lists that hold the memory do not wait for each other")
    func holdAndWait() throws {
        let rig = try RouterRig(memory: memory)
        for number in 0..<40 { _ = rig.rig.ask(.put("k\(number)", Self.large)) }
        let held = MemoryCharge(5 << 20, to: memory)
        let request = RangeRequest(key: Bytes("k"), rangeEnd: Bytes("l")).encoded()
        let calls = (0..<4).map { _ in rig.call(.range, request) }
        rig.settle()
        for _ in 0..<3 {
            rig.loop.pass(milliseconds: 10)
            rig.settle()
        }
        #expect(calls.allSatisfy { $0.status == .ok })
        withExtendedLifetime(held) { rig.loop.forget() }
    }

    @Test("a sorted list holds only the rows within its limit", arguments: [0, 3])
    func sorted(limit: Int64) throws {
        var limits = RouterLimits()
        limits.listBytesMax = 1 << 20
        let rig = try RouterRig(limits: limits)
        for number in 10..<70 { _ = rig.rig.ask(.put("k\(number)", "\(99 - number)" + Self.large)) }
        let request = RangeRequest(
            key: Bytes("k"), rangeEnd: Bytes("l"), limit: limit, sortOrder: .ascend,
            sortTarget: .value)
        let call = rig.call(.range, request.encoded())
        rig.settle()
        defer { rig.loop.forget() }
        guard limit > 0 else { return #expect(call.status?.code == .resourceExhausted) }
        let response = try ReceivedRangeResponse(decoding: try #require(call.messages.first))
        #expect(response.kvs.map(\.key) == ["k69", "k68", "k67"].map { Bytes($0) })
        #expect(response.more && response.count == 60)
    }
}
