// EtcdV2Keys.swift: the API v2 keys of a stopped etcd member, which are stored outside its database.
// Belongs here: reading the newest snapshot and the WAL after it, writing the tables. Never here: JSON
// (EtcdV2Snapshot.swift), executing changes (V2Store).
// Source: etcd 3.5: member/snap/TERM-INDEX.snap is a snappb.snapshot {1 checksum, 2 data}, its data a raftpb.Snapshot
// {1 data, 2 metadata {2 index}}, whose data is the tree as JSON. etcd 3.6 removed API v2.

internal import CChecksum
internal import Etcd
internal import Member
package import Storage
internal import V2Store

/// The result of importing etcd's API v2 keys.
package enum EtcdV2Outcome: Equatable, Sendable {
    case imported(keys: Int)
    case unreadable(String)

    /// A message for the operator; nil if there were no keys.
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

/// The API v2 data in a member's files.
package enum EtcdV2Content {
    /// The files are from etcd 3.6 or later, which has no API v2.
    case none
    case keys(EtcdV2Keys)
    case unreadable(String)

    /// Reads the snapshot files next to the database, and the WAL.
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

    /// Copies the keys into a store that has no v2 keys yet.
    package func copy(into target: any TableTarget) throws(CommandError) -> EtcdV2Outcome {
        switch self {
        case .none: .imported(keys: 0)
        case .keys(let keys): .imported(keys: try keys.write(to: target))
        case .unreadable(let reason): .unreadable(reason)
        }
    }
}

/// The API v2 tree of a member: a snapshot and the WAL entries after it.
package struct EtcdV2Keys {
    /// A WAL entry that affects the tree.
    enum Step {
        case request(EtcdV2Request)
        /// A membership change, which etcd records in its internal subtree.
        case members(EtcdMemberChange)
    }

    private let snapshot: EtcdV2Snapshot
    private var steps: [(entry: UInt64, step: Step)]
    /// The last timestamp in the WAL before the first step, in Unix nanoseconds; 0 if there is none.
    private var time: Int64 = 0

    /// Limits that let a transaction fit into one log entry, even if its last step writes ten times its value's size.
    private static let stepsPerBatch = 4000
    private static let bytesPerBatch = 4 << 20

    private struct Frame: WireDecodable {
        var number: UInt64 = 0
        var first = Bytes()
        var second = Bytes()

        static var empty: Self { Self() }

        // `FieldMessage` allows only one wire type per field number.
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

    /// - Parameter steps: the WAL entries after the snapshot.
    init(_ snapshot: EtcdV2Snapshot, steps: [(entry: UInt64, step: Step)] = []) {
        self.snapshot = snapshot
        self.steps = steps
    }

    fileprivate init(
        beside database: EtcdStore, logFolder: String, disk: any Disk
    ) throws(CommandError) {
        let (snapshot, index) = try Self.snapshot(
            in: DataDirectory.parent(of: database.file.path), disk)
        self.init(snapshot)
        try read(logFolder, after: index, disk)
    }

    /// The newest readable snapshot and the index of its last entry; an empty tree and 0 if there is none.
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
                // Like etcd, skip a corrupt snapshot.
                continue
            }
        }
        return (EtcdV2Snapshot(), 0)
    }

    // MARK: reading the WAL

    /// Collects the steps after entry `index`, reading one WAL file at a time.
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
                // A later record overwrites the entries at the same and higher indexes.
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

    /// Decodes an entry; nil if it does not affect the tree.
    private static func step(_ entry: EtcdEntry) -> Step? {
        do {
            guard entry.type != EtcdEntry.memberChange else {
                return .members(try EtcdMemberChange(decoding: entry.data.array))
            }
            return entry.data.isEmpty
                ? nil : try EtcdLoggedRequest(entry.data).v2Request.map(Step.request)
        } catch {
            // `EtcdReplay` reports invalid v3 requests.
            return nil
        }
    }

    private static func names(in folder: String, _ disk: any Disk) throws(CommandError) -> [String]
    {
        try refusingOnError { try disk.list(folder) }
    }

    private static func content(of path: String) throws(CommandError) -> [UInt8] {
        let file = try InputFile(path)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Int(file.byteCount))
        try file.forEachChunk(upTo: file.byteCount) { chunk, _ in bytes.append(contentsOf: chunk) }
        return bytes
    }

    /// The cluster membership according to etcd's internal subtree.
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

    // MARK: writing the tables

    /// Writes the tree into a store that has no v2 keys yet; returns the final number of keys.
    func write(to target: any TableTarget) throws(CommandError) -> Int {
        let tables = try withStorageErrors(in: target.path) { () throws(StorageError) in
            try KeyReader(connection: target.openConnection()).tree
        }
        let tree = V2Tree(tables, removalsMax: Int(Int32.max))
        var batch = (steps: 0, bytes: 0)
        /// - Parameter body: returns the approximate number of bytes that it wrote.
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
        var time = time
        var version = snapshot.version
        for (_, step) in steps {
            switch step {
            case .members(let change):
                // A removal uses two v2 indexes: etcd deletes from `members` and adds to `removed_members`.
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

    /// The next node of the snapshot; parsing cannot fail, because the snapshot was validated when it was loaded.
    private func next(_ nodes: inout EtcdV2Nodes?) throws(CommandError) -> TreeNode? {
        do throws(JSONError) {
            return try nodes?.next()
        } catch {
            preconditionFailure("a tree that was read cannot be read again: \(error)")
        }
    }
}

extension EtcdV2Request {
    /// The estimated time after this request, in Unix nanoseconds, given the previous estimate.
    fileprivate func time(after last: Int64) -> Int64 {
        if method == "SYNC" { return time }
        return last == 0 && expiration > 0 ? earliestTime : last
    }
}

extension V2Tree {
    /// Applies a request as etcd did, unless etcd rejected it; returns the approximate number of bytes written.
    ///
    /// - Parameter version: etcd's cluster version, such as 3.5.0; empty if unknown.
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
