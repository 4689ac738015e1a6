// FollowedKeys.swift: the ranges that the program follows, in which the testbed may write keys of its own.
// Belongs here: finding them in the program's calls. Never here: the writes (TestKeys.swift).

import Etcd

final class FollowedKeys: Checker {
    private static let rangesMax = 10
    private static let writtenMax = 100_000

    private let journal: Journal
    private var watched: [KeyBounds] = []
    private var read: [KeyBounds] = []
    /// The keys that the program writes; once there are too many, any key may be among them.
    private var written: Set<Bytes> = []
    private var queues: Set<[UInt8]> = []

    init(_ journal: Journal) { self.journal = journal }

    /// What the program watches, or else what it reads.
    var ranges: [KeyBounds] {
        let watched = watched.filter { !journal.test.isLock($0) }
        return watched.isEmpty ? read : watched
    }

    /// The ranges in which another writer does no harm; a key in a lock's queue would block all candidates.
    var writableRanges: [KeyBounds] {
        ranges.filter { range in
            range.end == .single
                ? written.count < Self.writtenMax && !written.contains(range.start)
                    && !journal.test.isLock(range)
                : !queues.contains { range.start.array.starts(with: $0) }
        }
    }

    var expectations: [Expectation] { [] }

    func observe(_ observation: Observation) {
        guard case .request(let call, let message) = observation else { return }
        if call.method == .watch, case .create(let request) = WatchRequest(valid: message),
            request.filters.isEmpty
        {
            Self.add(request.bounds, to: &watched)
        }
        if let queue = call.lock?.queue, queues.count < Self.rangesMax { queues.insert(queue) }
    }

    func observe(_ execution: Execution, of call: Call) {
        for (request, _) in execution.steps {
            guard let bounds = request.bounds else { continue }
            if !request.isWrite {
                Self.add(bounds, to: &read)
            } else if written.count < Self.writtenMax {
                written.insert(bounds.start)
            }
        }
    }

    /// A range that begins inside another is a page of its list, or one of its keys.
    private static func add(_ bounds: KeyBounds, to ranges: inout [KeyBounds]) {
        guard
            !ranges.contains(where: {
                $0 == bounds || $0.end != .single && $0.contains(bounds.start)
            })
        else { return }
        ranges.removeAll { bounds.contains($0.start) }
        if ranges.count < rangesMax { ranges.append(bounds) }
    }

    func evaluate() {}

    func forget() {
        watched = []
        read = []
        written = []
        queues = []
    }
}
