// PromotionWarnings.swift: what works on the source, and would fail after a promotion.
// Belongs here: the warnings and their advice. Never here: refusals (FollowSession+Promotion.swift).

internal import Etcd
internal import Formatting
internal import Member

extension FollowSession {
    /// The limits of this cluster that are below what the source has accepted.
    func limitWarnings(_ status: StatusResponse) throws(StandbyFailure) -> [String] {
        let record = store.record
        let options = store.options
        var warnings: [String] = []
        if record.writeBytesMax > options.requestBytesMax {
            let isMemory = record.writeBytesMax > options.budget.messageBytes
            warnings.append(
                "The source has accepted a write of \(record.writeBytesMax) bytes, and this cluster accepts "
                    + "\(options.requestBytesMax): raise --max-request-bytes\(isMemory ? " and the memory limit" : "")."
            )
        }
        if record.putsMax > options.operationsMax {
            warnings.append(
                "The source has accepted a transaction of \(record.putsMax) puts, and this cluster accepts "
                    + "\(options.operationsMax): raise --max-txn-ops.")
        }
        guard let ours = options.quotaBytes else { return warnings }
        while quota(in: status) == .pending { try store.wait() }
        switch quota(in: status) {
        case .bytes(let theirs) where theirs > ours:
            warnings.append(
                "The source has a quota of \(Units.size(theirs)), and this cluster has \(Units.size(ours)): raise "
                    + "--quota-backend-bytes.")
        case .unknown:
            warnings.append(
                "The source does not report its quota: check that \(Units.size(ours)) is enough "
                    + "(--quota-backend-bytes)."
            )
        default: break
        }
        return warnings
    }

    /// The leases that would expire while a promotion waits for `seconds`, once their holders are cut off.
    func expiryWarning(_ all: [ReceivedLeaseResponse], seconds: Int64) throws(StandbyFailure)
        -> String?
    {
        // etcd's client renews a lease when a third of its TTL has passed.
        let short = all.filter { min($0.ttl, $0.granted * 2 / 3) <= seconds }
        let held = try leases.withClientKeys(short)
        guard let first = held.min(by: { ($0.granted, $0.id) < ($1.granted, $1.id) }) else {
            return nil
        }
        return
            "\(Units.count(held.count, "lease")) with keys may expire during the wait of about \(seconds) s, such as "
            + "\(UInt64(bitPattern: first.id).idText) with a TTL of \(first.granted) s. A lower --quiet-period or "
            + "--renewal-interval shortens the wait."
    }
}
