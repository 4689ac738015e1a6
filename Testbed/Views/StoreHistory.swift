// StoreHistory.swift: the states that each key of the store has had, with which views are compared.
// Belongs here: following the store. Never here: the requests (Administrator.swift), views (ViewChecker.swift).

import Etcd

final class StoreHistory {
    struct Version {
        let revision: Int64
        /// Nil if the key does not exist.
        let value: Fingerprint?
    }

    private static let keysMax = 100_000
    private static let versionsMax = 2000

    /// Oldest first.
    private(set) var versions: [Bytes: [Version]] = [:]
    private(set) var revision: Int64 = 0
    /// Changes whenever versions were missed or undone, so that what views have shown so far proves nothing.
    private(set) var epoch = 0
    private var isContinuous = false
    private var isUpdating = false

    /// Starts over at the next update, because revision numbers are reused after a restore.
    func invalidate() {
        isContinuous = false
        epoch += 1
    }

    /// Reads the changes up to the present; returns false if no quorum serves.
    func update(from admin: Administrator) async throws -> Bool {
        try await wait { !isUpdating }
        isUpdating = true
        defer { isUpdating = false }
        let began = epoch
        guard let present = await admin.listAll(countOnly: true) else { return false }
        guard present.count <= Self.keysMax else {
            throw TestbedError("--view works with at most \(Self.keysMax) keys in the store")
        }
        if isContinuous, versions.count <= 2 * Self.keysMax,
            let events = await admin.events(after: revision, through: present.revision)
        {
            for event in events {
                add(event.kv.key, event.isDelete ? nil : event.kv.value, at: event.kv.modRevision)
            }
            revision = events.last?.kv.modRevision ?? revision
            return epoch == began
        }
        guard let list = await admin.listAll(countOnly: false), epoch == began else { return false }
        // The names of deleted keys stay known, so that a view which still has one is noticed.
        let deleted = versions.count <= 2 * Self.keysMax ? Set(versions.keys) : []
        versions = [:]
        for pair in list.kvs { add(pair.key, pair.value, at: pair.modRevision) }
        for key in deleted where versions[key] == nil { add(key, nil, at: list.revision) }
        revision = list.revision
        epoch += 1
        isContinuous = true
        return true
    }

    private func add(_ key: Bytes, _ value: Bytes?, at revision: Int64) {
        versions[key, default: [Version(revision: 0, value: nil)]].append(
            Version(revision: revision, value: value.map { Fingerprint($0.array) }))
        if versions[key]?.count ?? 0 > Self.versionsMax {
            versions[key]?.removeFirst(Self.versionsMax / 2)
        }
    }
}
