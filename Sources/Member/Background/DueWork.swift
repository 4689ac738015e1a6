// DueWork.swift: the share of the leader's background work that one batch does.
// Belongs here: what is due. Never here: when it is due (BackgroundWork.swift).

internal import Etcd
internal import Storage

/// The background work that goes into one batch, the transaction that the leader replicates through the log.
struct DueWork {
    var expired: [Int64] = []
    /// The token digests of logins that have been idle for too long.
    var expiredLogins: [[UInt8]] = []
    /// Leases to checkpoint, which means to persist their remaining TTL.
    var checkpoints: [Int64] = []
    /// Keepalive responses that wait for the checkpoints.
    var renewalResponses: [ProposedBatch.Response] = []
    /// Responses to keepalives for expired leases; each waits until its lease is revoked.
    var lateKeepAlives: [(lease: Int64, response: ProposedBatch.Response)] = []
    var compactTo: Int64?
    var compacts = false
    var defragments = false
    var reclaimsSpace = false
    var rewritesValues = false
    var countsQuotas = false
    /// The storage format that a new cluster adopts.
    var initialFormat: StoreFormat?
    /// True raises the disk-full alarm, false clears it, and nil leaves it unchanged.
    var diskAlarm: Bool?
    var clearsQuotaAlarm = false
    var raisesCorrupt = false
    /// The schedule before this work was taken from it, which `putBack` restores.
    let former: BackgroundWork?

    init(takenFrom former: BackgroundWork? = nil) { self.former = former }

    var isEmpty: Bool {
        expired.isEmpty && expiredLogins.isEmpty && checkpoints.isEmpty && renewalResponses.isEmpty
            && lateKeepAlives.isEmpty && compactTo == nil && !compacts && !defragments
            && !reclaimsSpace && !countsQuotas
            && !rewritesValues && initialFormat == nil
            && diskAlarm == nil && !clearsQuotaAlarm && !raisesCorrupt
    }
}
