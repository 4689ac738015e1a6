// ModelStore.swift: a reference store that keeps every version and can undo its newest revisions.
// Belongs here: versions and the journal. Never here: executing requests (ModelStore+Requests.swift).
// Source: Rules.md S1, S2. Invariant: the versions of a key are in order of their revisions.

internal import BinarySearch

/// The store that histories are replayed on.
package struct ModelStore: Sendable {
    /// The state of a key after one change.
    package struct Version: Sendable {
        package let modRevision: Int64
        package let createRevision: Int64
        /// 0 for a tombstone.
        package let version: Int64
        package let lease: Int64
        package let value: [UInt8]

        package var isLive: Bool { version > 0 }
    }

    /// A journal entry, which holds a key number and the index of the version that the change created.
    package struct Change: Sendable {
        package let key: Int
        package let slot: Int
    }

    package let keys: KeyTable
    /// The versions of each key, indexed by key number, oldest first.
    package private(set) var versions: [[Version]]
    /// The newest finished revision; 1 for an empty store (Rules.md G1).
    package private(set) var revision: Int64 = 1
    /// Every change of every revision, in order.
    private var journal: [Change] = []
    /// For each revision from 2 on, the journal index of its first change.
    private var starts: [Int] = []
    /// The live keys of each lease that has any.
    private var attached: [Int64: Set<Int>] = [:]

    package init(keys: KeyTable) {
        self.keys = keys
        versions = Array(repeating: [], count: keys.keys.count)
    }

    /// The changes of a finished revision, in the order in which they were made.
    package func changes(of revision: Int64) -> ArraySlice<Change> {
        let position = Int(revision - 2)
        guard position >= 0, position < starts.count else { return [] }
        return journal[
            starts[position]..<(position + 1 < starts.count ? starts[position + 1] : journal.count)]
    }

    /// The newest version of a key, including the revision in progress; nil if the key does not exist.
    func newest(_ key: Int) -> Version? {
        guard let last = versions[key].last, last.isLive else { return nil }
        return last
    }

    /// The version of a key at a revision; nil if the key did not exist.
    package func version(_ key: Int, at revision: Int64) -> Version? {
        let all = versions[key]
        if let last = all.last, last.modRevision <= revision { return last.isLive ? last : nil }
        let count = all.indices.partitionPoint { all[$0].modRevision <= revision }
        guard count > 0, all[count - 1].isLive else { return nil }
        return all[count - 1]
    }

    package func keyValue(_ key: Int, _ version: Version) -> KeyValue {
        KeyValue(
            key: keys.keys[key], value: version.value, createRevision: version.createRevision,
            modRevision: version.modRevision, version: version.version, lease: version.lease)
    }

    /// Leases with keys, in order.
    var activeLeases: [Int64] { attached.keys.sorted() }

    /// The live keys of a lease, in order.
    func keys(ofLease lease: Int64) -> [Int] { (attached[lease] ?? []).sorted() }

    /// The current end of the journal, for `rollBack`.
    var mark: Int { journal.count }

    /// Adds a change to the revision in progress.
    mutating func append(_ key: Int, _ version: Version) {
        move(key, from: versions[key].last, to: version)
        journal.append(Change(key: key, slot: versions[key].count))
        versions[key].append(version)
    }

    /// Completes the revision in progress; returns false, creating no revision, if nothing changed since `mark`.
    mutating func finish(from mark: Int) -> Bool {
        guard journal.count > mark else { return false }
        starts.append(mark)
        revision += 1
        return true
    }

    mutating func rollBack(to mark: Int) {
        while journal.count > mark, let change = journal.popLast() {
            let undone = versions[change.key].popLast()
            move(change.key, from: undone, to: versions[change.key].last)
        }
    }

    /// Undoes all revisions above `target`.
    mutating func undo(to target: Int64) {
        while revision > target, let start = starts.popLast() {
            rollBack(to: start)
            revision -= 1
        }
    }

    /// Updates `attached` when a key's newest version changes.
    private mutating func move(_ key: Int, from old: Version?, to new: Version?) {
        let oldLease = old?.lease ?? 0
        let newLease = new?.lease ?? 0
        guard oldLease != newLease else { return }
        if oldLease != 0 {
            attached[oldLease]?.remove(key)
            if attached[oldLease]?.isEmpty == true { attached[oldLease] = nil }
        }
        if newLease != 0 { attached[newLease, default: []].insert(key) }
    }
}
