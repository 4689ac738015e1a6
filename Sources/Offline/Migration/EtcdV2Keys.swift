// EtcdV2Keys.swift: what a stopped member has of etcd's API v2, which its database has not.
// Belongs here: the newest snapshot, the log since, their way into the tables. Never here: JSON (EtcdV2Snapshot.swift),
// what a change does (Member/V2).
// Source: etcd 3.5: member/snap/TERM-INDEX.snap is a snappb.snapshot {1 checksum, 2 data}, its data a raftpb.Snapshot
// {1 data, 2 metadata {2 index}}, and that one's data the tree as JSON. Since 3.6 there is no such API.

internal import CChecksum
internal import Etcd
internal import Member
package import Storage

/// What became of the keys of API v2 that an etcd had.
package enum EtcdV2Outcome: Equatable, Sendable {
    case imported(keys: Int)
    case unreadable(String)

    /// What is to be said; nil if there were none.
    package var note: String? {
        switch self {
        case .imported(keys: 0): nil
        case .imported(let keys):
            "migrated \(keys) API v2 key\(keys == 1 ? "" : "s"); members with --enable-v2 serve them"
        case .unreadable(let reason):
            "API v2 keys, if any, were skipped because they cannot be read: \(reason)"
        }
    }
}

/// What a member's files have of API v2.
package enum EtcdV2Content {
    /// It is of a release without that.
    case none
    case keys(EtcdV2Keys)
    case unreadable(String)

    /// Reads what lies beside a database.
    package init(beside database: EtcdStore, logFolder: String, disk: any Disk) {
        guard database.storageVersion == nil else {
            self = .none
            return
        }
        do throws(CommandError) {
            self = .keys(
                try EtcdV2Keys(beside: database, logFolder: logFolder, disk: disk))
        } catch {
            self = .unreadable("\(error)")
        }
    }

    /// Copies the keys into a store that has none.
    package func copy(into target: any TableTarget) throws(CommandError) -> EtcdV2Outcome {
        switch self {
        case .none: .imported(keys: 0)
        case .keys(let keys): .imported(keys: try keys.write(to: target))
        case .unreadable(let reason): .unreadable(reason)
        }
    }
}

/// The tree of API v2 as a member's files have it.
package struct EtcdV2Keys {
    /// What an entry of the log does to the tree.
    enum Step {
        case request(EtcdV2Request)
        /// That etcd notes in its own part of the tree.
        case members(EtcdMemberChange)
    }

    private let snapshot: EtcdV2Snapshot
    private var steps: [(entry: UInt64, step: Step)]
    /// When the log tells the time last before the first step, in nanoseconds since 1970; 0 if it does not.
    private var time: Int64 = 0

    /// A transaction ends at so many nodes or steps, or bytes of what is written of them: it has to go into one entry
    /// of a log, together with a last step that may be ten times as large as its value.
    private static let stepsPerBatch = 4000
    private static let bytesPerBatch = 4 << 20

    private struct Frame: WireDecodable {
        var number: UInt64 = 0
        var first = Bytes()
        var second = Bytes()

        static var empty: Self { Self() }

        mutating func merge(from reader: inout ProtoReader) throws(WireError) {
            while let field = try reader.nextField() {
                switch field.number {
                case 1 where field.wireType == .varint: number = try reader.uint64(field)
                case 1 where field.wireType == .lengthDelimited: first = try reader.bytes(field)
                case 2 where field.wireType == .lengthDelimited: second = try reader.bytes(field)
                default: try reader.skip(field)
                }
            }
        }
    }

    /// - Parameter steps: what the log has behind the snapshot.
    init(_ snapshot: EtcdV2Snapshot, steps: [(entry: UInt64, step: Step)] = []) {
        (self.snapshot, self.steps) = (snapshot, steps)
    }

    /// Reads what lies beside a database.
    fileprivate init(
        beside database: EtcdStore, logFolder: String, disk: any Disk
    ) throws(CommandError) {
        let (snapshot, index) = try Self.snapshot(
            in: DataDirectory.parent(of: database.file.path), disk)
        self.init(snapshot)
        try read(logFolder, after: index, disk)
    }

    /// The newest snapshot that can be read, with the entry that it ends with.
    private static func snapshot(
        in folder: String, _ disk: any Disk
    ) throws(CommandError) -> (EtcdV2Snapshot, UInt64) {
        guard InputFile.isDirectory(folder) else { return (EtcdV2Snapshot(), 0) }
        for name in try names(in: folder, disk).reversed() where name.hasSuffix(".snap") {
            let parts = name.dropLast(5).split(separator: "-")
            guard parts.count == 2, let index = UInt64(parts[1], radix: 16) else { continue }
            let bytes = try content(of: "\(folder)/\(name)")
            do {
                let envelope = try Frame(decoding: bytes)
                let checksum = envelope.second.withUnsafeBytes {
                    martlet_crc32c(0, $0.baseAddress, $0.count)
                }
                guard UInt64(checksum) == envelope.number else { continue }
                let state = try Frame(decoding: envelope.second.array)
                return (try EtcdV2Snapshot(json: state.first.array), index)
            } catch {
                // As etcd does, which leaves a damaged one aside.
                continue
            }
        }
        return (EtcdV2Snapshot(), 0)
    }

    // MARK: the log

    /// Reads what the log has behind an entry, a file at a time.
    private mutating func read(
        _ folder: String, after index: UInt64, _ disk: any Disk
    ) throws(CommandError) {
        let files = try Self.names(in: folder, disk).compactMap { name in
            EtcdLogFile.numbers(ofName: name).map { (name: name, numbers: $0) }
        }
        guard let start = files.lastIndex(where: { $0.numbers.index <= index + 1 }) else {
            throw .refused(
                "\(folder) has no file with entry \(index + 1), the next entry that they need")
        }
        var expected = index + 1
        for (name, numbers) in files[start...] {
            let path = "\(folder)/\(name)"
            let file = EtcdLogFile(
                path: path, sequence: numbers.sequence, firstIndex: numbers.index,
                bytes: try Self.content(of: path))
            for entry in try EtcdLog([file], after: 0).entries {
                // An entry counts only once nothing takes its place any more.
                while let last = steps.last, last.entry >= entry.index { steps.removeLast() }
                guard entry.index <= expected else {
                    throw .refused("\(path): entry \(expected) is missing")
                }
                expected = max(expected, entry.index + 1)
                guard let step = Self.step(entry) else { continue }
                if entry.index > index {
                    steps.append((entry.index, step))
                } else if case .request(let request) = step {
                    time = request.time(after: time)
                }
            }
        }
    }

    /// What an entry does to the tree; nil for nothing.
    private static func step(_ entry: EtcdEntry) -> Step? {
        do {
            guard entry.type != EtcdEntry.memberChange else {
                return .members(try EtcdMemberChange(decoding: entry.data.array))
            }
            return entry.data.isEmpty
                ? nil : try EtcdLoggedRequest(entry.data).v2Request.map(Step.request)
        } catch {
            // Requests of v3 are for the replay to judge.
            return nil
        }
    }

    private static func names(in folder: String, _ disk: any Disk) throws(CommandError) -> [String]
    {
        do throws(DiskError) {
            return try disk.list(folder)
        } catch {
            throw .refused("\(error)")
        }
    }

    private static func content(of path: String) throws(CommandError) -> [UInt8] {
        let file = try InputFile(path)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Int(file.byteCount))
        try file.forEachChunk(upTo: file.byteCount) { chunk, _ in bytes.append(contentsOf: chunk) }
        return bytes
    }

    /// Who belongs to the cluster, by etcd's own part of the tree.
    func members() throws(JSONError) -> EtcdMembers {
        var members = try EtcdMembers(tree: snapshot.clusterNodes)
        for (_, step) in steps {
            switch step {
            case .members(let change): try members.apply(change)
            case .request(let request): try members.apply(request)
            }
        }
        return members
    }

    // MARK: into the tables

    /// Writes them into a store that has none; returns how many keys there are in the end.
    func write(to target: any TableTarget) throws(CommandError) -> Int {
        let tables = try withStorageErrors(in: target.path) { () throws(StorageError) in
            try KeyReader(connection: target.openConnection()).tree
        }
        let tree = V2Tree(tables, removalsMax: Int(Int32.max))
        var batch = (steps: 0, bytes: 0)
        /// - Parameter body: returns how many bytes it has written, about.
        func write(_ body: () throws(StorageError) -> Int) throws(CommandError) {
            if batch.steps >= Self.stepsPerBatch || batch.bytes >= Self.bytesPerBatch {
                try target.commit()
                try target.begin()
                batch = (0, 0)
            }
            let byteCount = try withStorageErrors(in: target.path, body)
            batch = (batch.steps + 1, batch.bytes + byteCount)
        }
        try target.begin()
        try withStorageErrors(in: target.path) { () throws(StorageError) in
            try tree.begin(with: TreeState(firstIndex: snapshot.index))
        }
        var nodes = snapshot.nodes
        while let node = try next(&nodes) {
            guard nodes?.root != nil else { continue }
            try write { () throws(StorageError) in
                try tables.set(node)
                return node.value.count
            }
        }
        var (time, version) = (time, snapshot.version)
        for (_, step) in steps {
            switch step {
            case .members(let change):
                // One that is removed goes from one list to another.
                let count = change.kind == EtcdMemberChange.removal ? 2 : 1
                for _ in 0..<count {
                    try write { () throws(StorageError) in
                        try tree.skipIndex()
                        return 0
                    }
                }
            case .request(let request):
                time = request.time(after: time)
                if request.path.array.elementsEqual("/0/version".utf8) {
                    version = request.value.array
                }
                try write { () throws(StorageError) in
                    try tree.apply(request, at: time, version: version)
                }
            }
        }
        try withStorageErrors(in: target.path) { () throws(StorageError) in try tree.end(at: time) }
        try target.commit()
        return try withStorageErrors(in: target.path) { () throws(StorageError) in
            try tables.countKeys(below: V2Path.Root.keys.rawValue)
        }
    }

    /// The next node of the snapshot, which was read before.
    private func next(_ nodes: inout EtcdV2Nodes?) throws(CommandError) -> TreeNode? {
        do throws(JSONError) {
            return try nodes?.next()
        } catch {
            preconditionFailure("a tree that was read cannot be read again: \(error)")
        }
    }
}

extension EtcdV2Request {
    /// What time it is once this was written down.
    fileprivate func time(after last: Int64) -> Int64 {
        if method == "SYNC" { return time }
        return last == 0 && expiration > 0 ? earliestTime : last
    }
}

extension V2Tree {
    /// Does what a request did on etcd, if that did not refuse it; returns how many bytes tell of it.
    ///
    /// - Parameter version: the release of that etcd, such as 3.5.0; empty if nobody knows.
    fileprivate func apply(
        _ request: EtcdV2Request, at time: Int64, version: [UInt8]
    ) throws(StorageError) -> Int {
        switch request.change {
        case .none: return 0
        case .internalKey:
            try skipIndex()
            return 0
        case .command(let command):
            let numbers = String(decoding: version, as: UTF8.self).split(separator: ".").map {
                Int($0) ?? Int.max
            }
            return try replay(
                command, at: time, expires: request.expiration,
                updatesDirectories: !numbers.isEmpty && numbers.lexicographicallyPrecedes([3, 5]))
        }
    }
}
