// CanStop.swift: `martlet status --can-stop NAME`, the gate between the steps of a rolling restart.
// Belongs here: finding the member, waiting, output and exit statuses. Never here: the decision (StopVerdict.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Machine
internal import Offline

struct CanStop {
    /// A member's name or ID.
    let word: String
    let endpoints: EndpointFlags
    let format: OutputFormat
    let pollNanoseconds: UInt64

    /// Prints the verdict, and returns the exit status; asks again until `deadline` while the verdict may improve.
    func run(until deadline: UInt64) throws(CommandError) -> Int32 {
        var lastReasons: [String] = []
        while true {
            let (survey, committed) = CheckedPoll.strictSurvey(
                endpoints, pollNanoseconds: pollNanoseconds)
            let isLast = MonotonicClock.nanoseconds >= deadline
            let reasons: [String]
            if !survey.members.isEmpty {
                let member = try member(in: survey)
                let verdict = StopVerdict(stopping: member, in: survey, committed: committed)
                // A member that has just restarted opens its client port a moment after it follows the leader.
                let isOpening = member.clientFailure.map {
                    [.refused, .awaitingQuorum].contains($0.fault)
                }
                if isLast || verdict.outcome != .no && (verdict.doubts.isEmpty || isOpening != true)
                {
                    return try show(verdict, on: member)
                }
                reasons = verdict.reasons
            } else {
                reasons = Diagnosis(survey).findings.flatMap(\.evidence)
                let text = "no member could be asked: \(reasons.joined(separator: "; "))"
                if isLast { throw .refused(RowText.line(text)) }
            }
            if reasons != lastReasons {
                for reason in reasons { Console.warn(RowText.line("waiting: \(reason)")) }
            }
            lastReasons = reasons
        }
    }

    private func member(in survey: Survey) throws(CommandError) -> Survey.Member {
        guard survey.foreign.isEmpty else {
            throw .refused("the endpoints belong to different clusters: see \"martlet status\"")
        }
        let found = survey.members.filter {
            $0.name == word || $0.row.id == UInt64(word, radix: 16)
        }
        guard found.count != 1 else { return found[0] }
        let all = survey.members.map { "\($0.name) (\($0.row.id.idText))" }.joined(separator: ", ")
        throw .usage(
            RowText.line("--can-stop: \"\(word)\" must be the name or ID of exactly one of \(all)"))
    }

    private func show(_ verdict: StopVerdict, on member: Survey.Member) throws(CommandError)
        -> Int32
    {
        let (status, text): (Int32, String) =
            switch verdict.outcome {
            case .yes:
                (0, "the cluster keeps its quorum without \(member.name), and it can come back.")
            case .no: (2, "do not stop \(member.name) now. \"martlet status\" shows the fixes.")
            case .unknown:
                (
                    verdict.doubts.isEmpty ? 4 : 5,
                    "the cluster keeps its quorum without \(member.name), but its next start is not verified."
                )
            }
        let reasons = verdict.reasons
        try format.finish([
            ("member", JSON(member.name)), ("id", JSON(member.row.id.idText)),
            ("can_stop", JSON(verdict.outcome.rawValue)), ("reasons", JSON(strings: reasons)),
            ("notes", JSON(strings: verdict.notes)),
        ])
        let lines =
            ["\(verdict.outcome.rawValue): \(text)"] + reasons.map { "  - \($0)" }
            + verdict.notes.map { "  note: \($0)" }
        if !format.isJSON { Console.printLine(lines.map(RowText.line).joined(separator: "\n")) }
        return status
    }
}
