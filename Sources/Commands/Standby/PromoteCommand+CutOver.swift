// PromoteCommand+CutOver.swift: promotes a standby that relays writes, while its clients keep working.
// Belongs here: waiting for the evidence, and the output. Never here: the checks (Standby/Relay).

internal import Etcd
internal import Glibc
internal import Offline

extension PromoteCommand {
    private static let waitsMax = 3
    private static let blindSpots =
        "Martlet cannot fence the source, and does not see clients there that are idle or only read"

    /// - Parameter request: a `prepare` or a `check`.
    static func cutOver(_ client: StandbyClient, _ request: StandbyRequest, waitSecondsMax: Int64)
        throws(CommandError)
    {
        var record = try client.run(request).record
        var waits = [Int64]()
        for warning in record.task.warnings { Console.warn("Warning: \(RowText.line(warning))") }
        while true {
            if record.relays, request.action == .check, record.task.refusal.isEmpty {
                var second = request
                second.action = .cutOver
                record = try client.run(second).record
            }
            if record.phase == .promoted { return report(record) }
            guard record.phase == .following else { throw record.wrongPhase }
            let reason = RowText.line(record.task.refusal)
            let seconds = record.task.retrySeconds
            if record.relays, request.action == .prepare, reason.isEmpty || seconds > 0 {
                return reportDryRun(record, reason)
            }
            guard record.relays, !reason.isEmpty else {
                throw .refused(
                    "not promoted: the standby's leader or its forwarding has changed. Run it again"
                )
            }
            // If a wait has not helped, a client is still using the source.
            guard seconds > 0, seconds <= max(1, (waits.last ?? .max) / 2), waits.count < waitsMax,
                waits.reduce(seconds, +) <= waitSecondsMax
            else {
                let advice =
                    seconds == 0
                    ? remedy(record.task, client)
                    : waits.isEmpty
                        ? ". Ruling that out takes \(seconds) s, which exceeds --wait" : ""
                throw .refused("not promoted, and forwarding continues: \(reason)\(advice)")
            }
            Console.warn("Waiting \(seconds) s: \(reason).")
            sleep(UInt32(clamping: seconds))
            waits.append(seconds)
            record = try client.run(request).record
        }
    }

    private static func reportDryRun(_ record: StandbyRecord, _ reason: String) {
        Console.printLine(
            "The standby equals its source at revision \(record.comparedRevision), and has its leases and users.\n"
                + (reason.isEmpty
                    ? "No client writes to the source directly, so the standby can be promoted now.\n\(blindSpots)."
                    : "A promotion would now wait \(record.task.retrySeconds) s: \(reason).")
        )
    }

    private static func report(_ record: StandbyRecord) {
        Console.printLine(
            "Promoted at revision \(record.promotedRevision), after holding writes for "
                + "\(record.task.heldMilliseconds) ms.\n\(blindSpots): stop it now.")
    }
}
