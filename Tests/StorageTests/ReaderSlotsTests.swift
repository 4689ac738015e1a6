// ReaderSlotsTests.swift: what readers announce, and what may be freed by it; the buffer that entries are packed in.
// Belongs here: the rules of the values that a page store is made of. Never here: stores (PageStoreTests.swift).

import Testing

@testable import Storage

@Suite struct ReaderSlotsTests {
    private static func state(_ index: UInt64) -> StoreState {
        var state = StoreState.empty
        state.index = index
        return state
    }

    @Test("readers: the oldest pinned state counts until its slot rests, or is given back")
    func pins() throws {
        let slots = ReaderSlots()
        let published = PublishedState()
        let taken = [slots.take(), slots.take()]
        let first = try #require(taken[0])
        let second = try #require(taken[1])
        #expect(!published.isAvailable && published.pin(in: first) == nil)
        #expect(published.replace(by: Self.state(5)) == nil)
        #expect(published.pin(in: first)?.index == 5)
        published.replace(by: Self.state(8))?.deallocate()
        #expect(published.pin(in: second)?.index == 8 && published.isAvailable)
        #expect(slots.oldestPin(atMost: 9) == 5 && slots.pins(below: 9) == [5, 8])
        slots.clear(first)
        #expect(slots.oldestPin(atMost: 9) == 8 && slots.pins(below: 8).isEmpty)
        slots.release(second)
        #expect(slots.oldestPin(atMost: 9) == 9)
        #expect(slots.take() == second)
    }

    @Test("readers: what was unlinked is out of reach once all that looked then have left")
    func epochs() throws {
        let slots = ReaderSlots()
        let taken = slots.take()
        let slot = try #require(taken)
        slots.enter(slot)
        let (now, oldest) = slots.advance()
        #expect(oldest < now)
        slots.leave(slot)
        let later = slots.advance()
        #expect(later.oldest == later.now && later.now > now)
    }

    @Test("readers: states that were replaced are freed by their epochs, the oldest first")
    func retired() {
        var states = RetiredStates()
        for epoch in [2, 2, 4] as [UInt64] {
            let state = UnsafeMutablePointer<StoreState>.allocate(capacity: 1)
            state.initialize(to: Self.state(epoch))
            states.append(state, epoch: epoch)
        }
        states.free(before: 2)
        let counts = [states.count, free(&states, before: 4), free(&states, before: 5)]
        #expect(counts == [3, 1, 0])
    }

    private func free(_ states: inout RetiredStates, before epoch: UInt64) -> Int {
        states.free(before: epoch)
        return states.count
    }

    @Test("store: a failure is told once, and of a burst the first ones")
    func failures() {
        var failures = StoreFailures()
        for number in 0...PageLimits.failuresMax + 3 {
            failures.add(.busy(what: "\(number)"))
            failures.add(.busy(what: "\(number)"))
        }
        let told = failures.take()
        #expect(told.count == PageLimits.failuresMax && told.first == .busy(what: "0"))
        #expect(failures.take().isEmpty)
    }

    @Test("entry: what does not fit grows the buffer; equal bytes are packed, and come out again")
    func entryBuffer() throws {
        var buffer = EntryBuffer()
        buffer.start.storeBytes(of: 7, as: UInt8.self)
        let count = buffer.capacity + 1
        buffer.reserve(count, keeping: 1)
        #expect(buffer.capacity >= count && buffer.start.load(as: UInt8.self) == 7)
        (buffer.start + 1).initializeMemory(as: UInt8.self, repeating: 3, count: count - 1)
        let header = EntryHeader(
            pageCount: 1, changedPages: 0, databaseHash: 9, header: StateHeader(revision: 1))
        let payload = buffer.payload(header, count: count)
        #expect(payload.count < count / 10)
        var other = EntryBuffer()
        let isSame = payload.withUnsafeBytes { bytes -> Bool in
            guard let start = bytes.baseAddress else { return false }
            var reader = ByteReader(start, count: bytes.count)
            guard let found = EntryHeader(&reader), found.databaseHash == 9,
                var body = other.decompress(found, &reader), let whole = body.bytes(count)
            else { return false }
            return whole.load(as: UInt8.self) == 7
                && (whole + count - 1).load(as: UInt8.self) == 3 && body.remaining == 0
        }
        #expect(isSame)
    }
}
