// OperatorModel+Oracle.swift: what has to hold of the archive, whatever the operators have done.
// Belongs here: the checks. Never here: the actions (OperatorModel.swift).
// Every command refuses or returns exactly the state of its point, and an alert reports a missed objective.

import Storage

@testable import Backup
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Offline

extension OperatorModel {
    /// Resolves and replays a point as a restore does; nil if that is refused.
    func rebuilt(_ point: HistoryPoint?, on timeline: UInt64? = nil) throws -> (
        ArchiveTarget, ArchiveRebuild
    )? {
        let target: ArchiveTarget
        do throws(CommandError) {
            let state = try ArchiveCatalog(place.opened(place.volume)).choose(point, on: timeline)
            guard case .archive(let chosen) = state.source else { return nil }
            target = chosen
        } catch .refused {
            return nil
        }
        let rebuild = try ArchiveRebuild(
            from: place.opened(place.volume), beside: ScratchFile.systemSiblingPath)
        rebuild.isQuiet = true
        _ = try rebuild.run(to: target)
        return (target, rebuild)
    }

    /// The value that a restore without `--timeline` returns; nil if it refuses.
    private func restoredValue(at point: HistoryPoint?) throws -> String? {
        guard let (_, rebuild) = try rebuilt(point) else { return nil }
        let reader = KeyReader(connection: try rebuild.image().connection)
        let value = try Array("k".utf8).withUnsafeBytes {
            try reader.withLiveKey($0) { String(decoding: $1, as: UTF8.self) }
        }
        return value ?? ""
    }

    /// Tries the newest state, a revision and a time.
    func checkCommands() throws {
        if let age = place.volume.removedAges.min(), age < ModelCluster.retentionSeconds,
            !mayRetentionBeShort
        {
            throw ModelFailure("retention removed log that was \(age) s old")
        }
        if !place.keys.isEmpty, let file = place.volume.plainFiles.first {
            throw ModelFailure("\(file) is not encrypted")
        }
        guard !isCopyUnnoticed else { return }
        if let value = try restoredValue(at: nil) {
            try expect(value, archived.value, "the newest state")
            successes.newest += 1
        }
        guard !hasCopyAsRollback else { return }
        // A revision that the archive lacks may have been used by another timeline.
        let state = pick(
            production.history.filter { $0.revision <= max(1, production.archivedRevision) })
        if try rebuilt(HistoryPoint(revision: state.revision), on: production.timeline) != nil,
            let value = try restoredValue(at: HistoryPoint(revision: state.revision))
        {
            try expect(value, state.value, "revision \(state.revision)")
            successes.revision += 1
        }
        for change in [pick(truth), pick(truth.suffix(4))] {
            try check(
                time: min(change.milliseconds / 1000 + pick([0, 1, 3]), time.milliseconds / 1000))
        }
    }

    /// - Parameter second: since the start of the model.
    private func check(time second: Int64) throws {
        let point = try HistoryPoint(
            "\(time.milliseconds / 1000 - second)s ago", flag: "to", now: time.second)
        guard let value = try restoredValue(at: point) else { return }
        guard let state = truth.last(where: { $0.milliseconds < 1000 * second }) else {
            throw ModelFailure(
                "second \(second), before the cluster existed, is restored as \"\(value)\"")
        }
        guard let expected = state.value else { return }
        try expect(value, expected, "second \(second)")
        successes.time += 1
    }

    private func expect(_ value: String, _ expected: String, _ point: String) throws {
        guard value != expected else { return }
        throw ModelFailure("\(point) is restored as \"\(value)\", not as \"\(expected)\"")
    }

    /// Compares the members' metrics with the volume, more than one objective after a write.
    func checkAlerts() throws {
        let isArchived = archived.value == production.newest.value
        for member in production.processes.indices {
            let isLagging =
                production.progress(on: member).lagMilliseconds > ModelCluster.rpoMilliseconds
            if isArchiving, isArchived, isLagging, !isCopyUnnoticed {
                throw ModelFailure(
                    "member \(member) reports a lag, although the archive is complete")
            }
            // A member that keeps its own chain cannot tell after a restart that the backup volume has changed.
            let hasGap =
                place.underlying != nil && (production.gapCount > gapsAtMountChange || isPerMember)
            guard !isArchived, !isLagging, !hasGap else { continue }
            throw ModelFailure(
                "member \(member) reports no lag, although the archive lacks a change")
        }
        guard isArchived, !isCopyUnnoticed, try rebuilt(nil) == nil,
            !production.processes.indices.contains(where: {
                production.progress(on: $0).hasConflict
            })
        else { return }
        throw ModelFailure("a restore refuses, and no member reports a conflict")
    }

    /// With all faults repaired and a new base, the default restore has to work.
    func checkRepaired() throws {
        try expect(
            try restoredValue(at: nil) ?? "a refusal", production.newest.value,
            "the repaired archive")
    }
}
