// Executor+Format.swift: raising and lowering the cluster's format version.
// Belongs here: the request, and the choice that a new cluster makes. Never here: converting values
// (Storage's FormatConverter), or its pace (ValueRewriting.swift).

internal import Etcd
internal import Storage

extension Executor {
    /// Changes the format if allowed, and responds with the format status in either case.
    func format(_ request: FormatRequest) throws(RequestFailure) -> [UInt8] {
        let requested =
            request.version == 0 ? .newest : StoreFormat(version: UInt8(clamping: request.version))
        let support = support(for: requested)
        // Only a format above the current one needs all members' consent; every member can read the other formats.
        if request.version > 0, requested <= converter.state.current || support.isUnanimous {
            try refuseIfCorrupt()
            try storing { () throws(StorageError) in try converter.change(to: requested) }
        }
        let state = converter.state
        func name(_ member: MemberRow) -> String {
            member.name.isEmpty ? member.id.idText : member.name
        }
        return FormatResponse.with {
            $0.current = UInt64(state.current.version)
            $0.target = UInt64(state.target.version)
            $0.newest = UInt64(StoreFormat.newest.version)
            $0.convertingRevision = state.cursor?.main ?? 0
            $0.lacksSpace = state.cursor != nil && isTooFullToConvert(bytesInUse: batch.bytesInUse)
            $0.isCorrupt = isCorrupt
            $0.refusing = support.refusing.map(name)
            $0.unreachable = support.unreachable.map(name)
        }.encoded()
    }

    /// The format for a new cluster; nil if it is already chosen, or depends on what a member has yet to report.
    var initialFormat: StoreFormat? {
        guard converter.state.isUndecided else { return nil }
        let support = support(for: .newest)
        guard support.refusing.isEmpty else { return converter.state.current }
        return support.isUnanimous ? .newest : nil
    }

    /// Whether a downgrade, which expands values to their plain form, must pause to avoid filling a disk or the quota.
    func isTooFullToConvert(bytesInUse: Int64) -> Bool {
        guard converter.state.target == .plain else { return false }
        return isAnyDiskNearlyFull(members)
            || settings.quotaBytes.map { bytesInUse > QuotaThresholds.low($0) } ?? false
    }

    private func support(for format: StoreFormat) -> FormatSupport {
        FormatSupport(
            for: format, members: members, view: clusterView(),
            own: (identity.member, settings.acceptedFormat))
    }
}
