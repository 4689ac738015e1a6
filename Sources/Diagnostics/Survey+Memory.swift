// Survey+Memory.swift: findings about the memory budget.
// Belongs here: these rules and their messages. Never here: the causes (ClientMemory.swift).

internal import Calls
internal import Formatting
internal import Member

extension Survey {
    var memoryFindings: [Finding] { [refusedBatch, memoryShortage, memoryLimit].compactMap { $0 } }

    var refusedBatch: Finding? {
        let evidence = reporting.filter { $0.report.has(.refusesBatch) }.map { name, report in
            "\(name) cannot hold it with a limit of \(Units.mebibytes(report.memoryLimitBytes))."
        }
        guard !evidence.isEmpty else { return nil }
        return Finding(
            .memoryLimit, impact: .critical,
            summary: "A batch is too large for the quorum, so writes fail.",
            evidence: evidence,
            fix: "Start any member that is down, or restart these with a higher memory limit.")
    }

    private var memoryShortage: Finding? {
        var evidence: [String] = []
        var lacksMemory = false
        for (name, report) in reporting {
            for cause in report.memoryShortages {
                let text =
                    MemoryShortage.allCases.first { $0.name == cause }?.text
                    ?? "reports \"\(cause)\""
                let limit = report.limit(behind: cause)
                let reason =
                    limit.map(reason(for:))
                    ?? "with a limit of \(Units.mebibytes(report.memoryLimitBytes))"
                evidence.append("\(name) \(text) in the last minute, \(reason).")
                if limit?.dependsOnMemory ?? true { lacksMemory = true }
            }
        }
        guard !evidence.isEmpty else { return nil }
        let short = members.filter { $0.report?.memoryShortages.isEmpty == false }
        let logs = logs(of: short, options: "-g 'memory budget'")
        let exceeded = lacksMemory ? "the memory budget" : "a limit"
        let remedy = lacksMemory ? "raise the memory limit of all members" : "fewer"
        return Finding(
            .memoryShortage, impact: .risk,
            summary: "Clients have asked for more than \(exceeded) allows.",
            evidence: evidence,
            fix:
                "Find the clients by the words \"memory budget\" in \(logs). Make their requests smaller, or "
                + "\(remedy); see Memory.md.")
    }

    private func reason(for limit: ExceededLimit) -> String {
        guard limit.member != 0 else { return "at \(limit.text)" }
        let owner = name(of: limit.member)
        guard limit.memoryMebibytes > 0 else { return "at \(limit.text), on \(owner)" }
        let memory = Units.mebibytes(Int64(limit.memoryMebibytes) << 20)
        return "at \(limit.text), which follows from \(owner)'s memory limit of \(memory)"
    }

    private var memoryLimit: Finding? {
        let evidence = reporting.compactMap { name, report -> String? in
            let needed = MemoryBudget.limitBytes(
                forDatabaseBytes: Int(clamping: report.databaseBytes))
            guard report.memoryLimitBytes > 0, needed > report.memoryLimitBytes else { return nil }
            return
                "\(name) has a limit of \(Units.mebibytes(report.memoryLimitBytes)), and its database needs "
                + "\(Units.mebibytes(needed + 1 << 20))."
        }
        guard !evidence.isEmpty else { return nil }
        return Finding(
            .memoryLimit, impact: .risk, summary: "The memory limit is too small for the database.",
            evidence: evidence,
            fix:
                "Raise the limit of the container, MemoryMax= or --martlet-memory-limit, and restart one member at a "
                + "time.")
    }
}
