// RotationGate.swift: checks on the live cluster that a step of a CA rotation has reached every member.
// Belongs here: what each step requires. Never here: the files of a step (CARotation.swift).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Host
internal import Offline
internal import Transport

struct RotationGate {
    let folder: ClusterFolder
    /// Nil before the first step.
    let rotation: CARotation?

    /// Why the next step is not safe yet; empty if it is.
    func obstacles(_ endpoints: EndpointFlags) throws(CommandError) -> [String] {
        func poll() -> Survey {
            CheckedPoll.strictSurvey(endpoints, pollNanoseconds: 5_000_000_000).survey
        }
        let survey = poll()
        // A request or a trial connection can time out once on a busy host.
        let trials = survey.reporting.flatMap { $0.report.restart?.connections ?? [] }
        let failures =
            trials.flatMap { [$0.failure, $0.redialFailure] } + survey.members.map(\.clientFailure)
        let hasTimeout = failures.contains { $0?.fault.isTimeout == true }
        let found = try obstacles(in: survey)
        return !found.isEmpty && hasTimeout ? try obstacles(in: poll()) : found
    }

    private func obstacles(in survey: Survey) throws(CommandError) -> [String] {
        guard !survey.members.isEmpty else {
            return ["no member could be asked"] + Diagnosis(survey).findings.flatMap(\.evidence)
        }
        guard survey.foreign.isEmpty else { return ["the endpoints belong to different clusters"] }
        // Without a leader, the member list may lack a member that was added.
        var found = survey.tolerance < 0 ? ["the cluster has no quorum"] : []
        let plans = try folder.holders().compactMap(\.member)
        let signer = try folder.ca().certificate.keyDigest
        for member in survey.members {
            let reasons: [String]
            if let plan = plans.first(where: { $0.name == member.name }) {
                reasons = obstacles(on: member, plan, signer: signer)
            } else {
                reasons = ["it has no folder in \(folder.path): see \"martlet cert add-member\""]
            }
            found += reasons.map { "\(member.name): \($0)" }
        }
        return found
    }

    private func obstacles(on member: Survey.Member, _ plan: MemberPlan, signer: String) -> [String]
    {
        guard let report = member.report else { return ["it does not respond: start or remove it"] }
        guard let check = report.restart else {
            return ["its release cannot report its CAs: upgrade it"]
        }
        guard check.number > 0 else { return ["its restart check did not finish in time"] }
        guard !check.caFiles.isEmpty, !check.issuers.isEmpty else {
            return ["it does not use mutual TLS"]
        }
        let files = check.caFiles.map { $0.split(separator: ",").map(String.init) }
        let wanted = readableCertificates(in: "\(folder.path)/\(plan.name)/ca.pem").map(\.keyDigest)
        let copy = InitCommand.copyCommand(folder, plan, files: "*.{key,pem}")
        let retired = rotation?.old.certificate.keyDigest
        // Copying would drop that CA, which may belong to a rotation from another copy of the directory.
        if files.joined().contains(where: { !wanted.contains($0) && $0 != retired }) {
            return [
                "it trusts a CA that \(folder.path)/\(plan.name)/ca.pem lacks: is this directory out of date?"
            ]
        }
        if files.contains(where: { Set($0) != Set(wanted) }) {
            return ["it has an earlier ca.pem. Run: \(copy)"]
        }
        if check.issuers.contains(where: { $0 != signer }) {
            return ["it has an earlier certificate. Run: \(copy)"]
        }
        let certificates = check.problems.filter {
            $0.cause == RestartProblem.Cause.certificate.rawValue
        }
        let failures = check.connections.flatMap { [$0.failure, $0.redialFailure] }.compactMap {
            $0?.description
        }
        return Set(certificates.map(\.text) + failures + [report.fileError]).subtracting([""])
            .sorted()
    }
}
