// FormatConverterTests.swift: raising and lowering the format of a store, between any other work.
// Belongs here: FormatTable, FormatConverter, and the format in files. Never here: who may change it (MemberTests).
// Source: Documentation/internals/Formats.md.

import SimulationDisk
import Testing

@testable import Storage

@Suite struct FormatConverterTests {
    private func finish(_ converter: FormatConverter) throws {
        while try converter.step(limit: 3, pageLoadsMax: 100) {}
    }

    @Test(
        "a raise is in effect at once and encodes old values; a lowering is in effect when all are plain"
    )
    func thereAndBack() throws {
        let store = try MVCCStore()
        for version in 0..<40 {
            try store.write(
                [UInt8(version % 4)], SampleValue.object(5000, seed: version % 4, version: version))
        }
        let history = try store.reader.history()
        let converter = try FormatConverter(keys: store.writer)
        try converter.change(to: .encodedValues)
        #expect(converter.state.current == .encodedValues)
        try finish(converter)
        #expect(
            try store.count("log WHERE typeof(val) = 'text'") == 40
                && store.count("value_base") == 4)
        #expect(try store.reader.history() == history)
        try converter.change(to: .plain)
        #expect(try converter.step(limit: 1, pageLoadsMax: 100))
        #expect(converter.state.current == .encodedValues && converter.state.target == .plain)
        try finish(converter)
        #expect(converter.state == FormatState(current: .plain, target: .plain, isUndecided: false))
        #expect(
            try store.count("log WHERE typeof(val) = 'text'") == 0 && store.count("value_base") == 0
        )
        #expect(try store.reader.history() == history)
    }

    @Test("encoding old values frees their pages", arguments: [3000, 16_000])
    func shrinks(size: Int) throws {
        let store = try MVCCStore()
        for version in 0..<400 {
            try store.write([1], SampleValue.object(size, seed: 1, version: version))
        }
        let converter = try FormatConverter(keys: store.writer)
        try converter.change(to: .encodedValues)
        try finish(converter)
        let space = store.compactor.space
        #expect(try space.pages() - space.freePages() < 100)
    }

    @Test(
        "the row that 0.5.0 and earlier check is above 2 in format 2, and follows auth in format 1")
    func tableFormat() throws {
        let store = try MVCCStore.encoding()
        let meta = MetaTable(connection: store.connection)
        let auth = AuthTable(connection: store.connection)
        for isEnabled in [false, true] {
            try auth.setEnabled(isEnabled)
            #expect(try meta.value(.formatVersion) == 3)
        }
        try FormatConverter(keys: store.writer).change(to: .plain)
        #expect(try meta.value(.formatVersion) == 2)
        try auth.setEnabled(false)
        #expect(try meta.value(.formatVersion) == 1)
    }

    @Test("a new cluster chooses its format, unless its values are encoded already")
    func newCluster() throws {
        let store = try MVCCStore.encoding()
        let table = FormatTable(connection: store.connection)
        try table.beginCluster()
        #expect(
            try table.state() == FormatState(current: .plain, target: .plain, isUndecided: true))
        try FormatConverter(keys: store.writer).change(to: .encodedValues)
        try store.write([1], SampleValue.object(5000, seed: 1))
        try table.beginCluster()
        #expect(
            try table.state()
                == FormatState(current: .encodedValues, target: .encodedValues, isUndecided: false))
    }

    @Test("db.meta has the format in its version field, and a lower one in both slots")
    func metaFile() throws {
        let file = try SimulatedDisk().open("db.meta", create: true)
        func versions() throws -> [UInt8] {
            try ([8, 4104] as [UInt64]).map { offset in
                var byte: [UInt8] = [0]
                try file.read(into: &byte, at: offset)
                return byte[0]
            }
        }
        var state = StoreState.empty
        state.header = StateHeader(revision: 5, spare: 0x1234, format: .encodedValues)
        for _ in 0..<2 {
            let meta = MetaFile(file: file)
            _ = try meta.load()
            try meta.store(state)
        }
        #expect(try versions() == [2, 2])
        let meta = MetaFile(file: file)
        #expect(try meta.load() == state)
        state.header.format = .plain
        try meta.store(state)
        #expect(try versions() == [1, 1])
        state.header.format = StoreFormat(version: 3)
        try meta.store(state)
        #expect(
            throws: StorageError.incompatible(
                file: "db.meta", found: "format 3, and this release reads up to 2")
        ) {
            try MetaFile(file: file).load()
        }
    }

    @Test(
        "random: writes, compactions, conversions and leader changes in any order lose no value and leak no base",
        arguments: 0..<60)
    func random(seed: Int) throws {
        let draws = SampleValue.random(1600, seed: seed).map(Int.init)
        var store = try MVCCStore.encoding()
        var converter = try FormatConverter(keys: store.writer)
        var model = ModelHistory()
        var compacted: Int64 = 0
        for step in 0..<400 {
            let kind = draws[4 * step] % 32
            let a = draws[4 * step + 1]
            let b = draws[4 * step + 2]
            let key = [UInt8(a % 3)]
            switch kind {
            case 0..<13:
                let value = SampleValue.object(
                    b < 16 ? 100 : 2100, seed: a % 3 + b / 240, version: step)
                try store.write(key, value)
                model.put(key, value, lease: 0)
            case 13:
                try store.delete(key)
                store.writer.finishRequest()
                model.delete(key)
            case 14..<16 where model.revision - Int64(b % 8) > compacted:
                compacted = model.revision - Int64(b % 8)
                try store.compactor.begin(at: compacted)
            case 16..<22: _ = try store.compactor.step(limit: 1 + a % 3)
            case 22..<26: _ = try converter.step(limit: 1, pageLoadsMax: 100)
            case 26..<29:
                if !converter.cleanup.isRunning { try converter.beginCleanup(at: 0) }
                try converter.continueCleanup(limit: 1, pageLoadsMax: 100)
            case 29: try converter.change(to: a < 100 ? .plain : .encodedValues)
            default:
                store = try MVCCStore(connection: store.connection)
                converter = try FormatConverter(keys: store.writer)
            }
            model.finishRequest()
            try #require(
                try StoreCheck(connection: store.connection).verifyValues() == 0, "step \(step)")
        }
        while try store.compactor.step(limit: 5) {}
        #expect(try store.reader.history() == model.kept(after: compacted))
    }
}
