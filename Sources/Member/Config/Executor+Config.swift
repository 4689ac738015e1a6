// Executor+Config.swift: the record of the cluster settings, in the replicated state.
// Belongs here: storing it, and the settings that the leader applies. Never here: its rules
// (ConfigRecord+Rules.swift), who may send a request (ConfigService.swift).

package import Etcd
package import Storage

extension ConfigRecord {
    /// Reads the record from a database, as the database's present timeline has to see it.
    package init(storedOn connection: Connection) throws(StorageError) {
        let meta = MetaTable(connection: connection)
        let timeline = try StoreTimeline(storedOn: connection)?.id ?? 0
        let parent = UInt64(bitPattern: try meta.value(.parentTimeline) ?? 0)
        // Without a row, the record is the empty one of the timeline that the database has come from.
        self =
            try meta.bytes(.config).flatMap(Self.init(valid:))
            ?? .with { $0.timeline = parent == 0 ? timeline : parent }
        if self.timeline != timeline { self = inheritedBy(timeline) }
    }

    package func write(on connection: Connection) throws(StorageError) {
        try MetaTable(connection: connection).set(.config, to: encoded())
    }

    /// The history retention; nil if the flags decide.
    package var autoCompaction: AutoCompaction? {
        values[.historyRetention].map { $0.number > 0 ? .periodic(.milliseconds($0.number)) : .off }
    }
}

extension ExecutorSettings {
    func following(_ record: ConfigRecord) -> ExecutorSettings {
        var settings = self
        if let quota = record.values[.quota]?.number {
            settings.quotaBytes = quota > 0 ? QuotaThresholds.limit(quota) : nil
        }
        settings.autoCompaction = record.autoCompaction
        if settings.autoCompaction != nil { settings.compactsOnlyAsStandby = false }
        settings.hasSource = record.source.isOn ?? hasSource
        return settings
    }
}

extension Executor {
    /// Executes a request, and returns an encoded `ConfigResponse`.
    func run(_ request: ConfigRequest) throws(RequestFailure) -> [UInt8] {
        var before: ConfigRecord = .empty
        var refusal: String? = nil
        let hasAuditLog = request.action == .propose && request.change.values[.auditLog] != nil
        let version = try clusterVersion(records: hasAuditLog)
        if hasAuditLog, version < .listsKeys {
            return ConfigResponse.with { $0.refusal = ConfigRecord.auditLogUnsupported }.encoded()
        }
        let record = try changeConfig {
            before = $0
            refusal = $0.apply(request, members: members.map(\.id))
        }
        if let refusal { return ConfigResponse.with { $0.refusal = refusal }.encoded() }
        try followInArchive(from: before, to: record)
        return ConfigResponse.with {
            $0.record = record
            $0.flagBucket = request.flagBucket
            $0.clusterVersion = version.rawValue
            $0.members = members.map(WireMember.init)
        }.encoded()
    }

    /// Keeps an archive that was ended or moved on purpose from being reported as lagging, or as having a gap.
    private func followInArchive(from before: ConfigRecord, to record: ConfigRecord)
        throws(RequestFailure)
    {
        let old = before.backup.values
        let new = record.backup.values
        let isOn = new[.continuous]?.number == 1
        if old[.continuous] != new[.continuous], !isOn {
            _ = try archive(ArchiveRequest(.disable))
        } else if old[.bucket] != new[.bucket] || before.requiresKey != record.requiresKey {
            let location = try storing { () throws(StorageError) in
                try ArchiveRecord(storedOn: keys.reader.connection).location
            }
            if !location.isEmpty { _ = try archive(ArchiveRequest(.register, location: location)) }
        }
    }

    /// Called when the sole member has started at another address, as a clone of it would.
    func pauseSettings() throws(RequestFailure) {
        try changeConfig {
            $0.source.pause()
            if !$0.backup.values.isEmpty { $0 = $0.inheritedBy($0.timeline) }
        }
    }

    /// Stores what `change` makes of the record, and returns it.
    @discardableResult
    func changeConfig(_ change: (inout ConfigRecord) -> Void) throws(RequestFailure) -> ConfigRecord
    {
        let connection = keys.reader.connection
        let stored = try storing { () throws(StorageError) in try ConfigRecord(storedOn: connection)
        }
        var record = stored
        change(&record)
        guard record != stored else { return record }
        try refuseIfCorrupt()
        try storing { () throws(StorageError) in try record.write(on: connection) }
        settings = flagSettings.following(record)
        try endOrphanedRollback()
        return record
    }
}
