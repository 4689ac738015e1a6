// CAClient.swift: calls the RPC of a managed CA.
// Belongs here: retries, awaiting the members, and errors for the operator. Never here: what the commands request.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Transport

struct CAClient {
    private let client: ClusterClient

    /// How long a member may take to catch up with the record.
    private static let retrySeconds: UInt64 = 5

    init(_ endpoints: EndpointFlags) { client = ClusterClient(endpoints.addingGuessedURLs) }

    init(_ flags: CommandFlags) throws(CommandError) { self.init(try EndpointFlags(flags)) }

    /// Throws if the cluster refuses the request.
    func call(_ action: CARequest.Action, _ fill: (inout CARequest) -> Void = { _ in })
        throws(CommandError) -> CAResponse
    {
        var request = CARequest.with(fill)
        request.action = action
        var poll = Poll(seconds: Self.retrySeconds)
        while true {
            let response: CAResponse = try client.call(
                .ca, request,
                unsupported:
                    "a member runs a release without a managed CA: upgrade all members first",
                explain: Self.explain)
            guard !response.refusal.isEmpty else { return response }
            guard response.isTransient, poll.pause() else {
                throw .refused(RowText.line(response.refusal))
            }
        }
    }

    /// The reports of all members, each asked at its own address.
    func survey(_ request: ReportRequest = .empty) -> Survey {
        Survey(
            attempts: ClusterPoll(client.endpoints, request: request).run(
                until: client.endpoints.deadline(unlessGiven: 5_000_000_000)))
    }

    /// Refuses a feature before a member of an older release can ignore it.
    func checkListsKeys(for feature: String) throws(CommandError) {
        var poll = Poll(seconds: Self.retrySeconds)
        while true {
            let record = try call(.read).record
            do throws(CARefusal) { return try record.checkListsKeys(for: feature) } catch {
                guard poll.pause() else { throw .refused("nothing was changed: \(error.text)") }
            }
        }
    }

    /// Gives the members that respond a moment to follow a record, so that they admit a new key.
    func awaitFollowers(of record: CARecord) {
        var poll = Poll(seconds: Self.retrySeconds)
        while survey().reporting.contains(where: {
            $0.report.ca?.generation ?? .max < record.generation
        }),
            poll.pause()
        {}
    }

    /// Waits until every member says that it follows the record of a response.
    ///
    /// The record alone cannot show that, because a copy of a member's disk could have reported in its name.
    ///
    /// - Parameters:
    ///   - change: names what the members have to confirm.
    ///   - again: the command that waits for them again.
    @discardableResult
    func awaitConfirmation(
        of response: CAResponse, as change: String, again: String = "this command",
        until deadline: UInt64
    )
        throws(CommandError) -> Survey
    {
        var poll = Poll(until: deadline)
        while true {
            let survey = survey()
            let late = Self.obstacles(of: response, in: survey, to: response.record)
            guard !late.isEmpty else { return survey }
            guard poll.pause() else {
                throw .refused(
                    RowText.line(
                        "\(change) is recorded, but these members have not confirmed it: "
                            + "\(late.joined(separator: ", ")). See \"martlet status\", and run \(again) again"
                    ))
            }
        }
    }

    /// Waits until encrypted backups have the record, so that a restore after the loss of all hosts keeps the change.
    func awaitBackup(of record: CARecord) {
        var poll = Poll(seconds: Self.retrySeconds)
        repeat {
            let reports = survey().reporting.compactMap(\.report.config)
            let isStored = reports.contains { $0.recordedCAGeneration >= record.generation }
            // Members without encrypted backups never have a pending record.
            let isExpected = reports.contains { $0.isRecordPending || $0.recordedCAGeneration > 0 }
            if isStored || !isExpected { return }
        } while poll.pause()
        Console.warn(
            "martlet: the backups lack this change so far, so \"martlet cluster restore\" would undo it: see "
                + "\"martlet status\"")
    }

    /// The members of a response that do not follow a record, each with the reason.
    static func obstacles(of response: CAResponse, in survey: Survey, to record: CARecord)
        -> [String]
    {
        response.members.compactMap { member in
            let report = survey.members.first { $0.row.id == member.id }?.report
            return obstacle(report, to: record).map { "\(member.hostName) (\($0))" }
        }
    }

    private static func obstacle(_ report: MemberReport?, to record: CARecord) -> String? {
        guard let report else { return "it does not respond" }
        guard let ca = report.ca else { return "it lacks --martlet-ca-dir" }
        guard ca.managesKeys else { return "it needs an upgrade" }
        guard ca.failure.isEmpty else { return ca.failure }
        return ca.generation < record.generation ? "it is lagging" : nil
    }

    private static func explain(_ error: ClientError) -> String? {
        if error == .refused(EtcdError.administratorRequired.status) {
            return
                "this needs the administrator's certificate: run it as root on a member, without ETCDCTL_ variables"
        }
        guard error.fault != .rejectedCertificate else {
            return
                "\(error). The key is locked out or unknown, or its CA was retired: copy a folder that works, "
                + "or issue a new one"
        }
        guard error.fault == .untrustedCertificate else { return nil }
        return
            "\(error). If the cluster has a new CA, copy a folder that was renewed in time, or issue a new one"
    }
}

extension CommandFlags {
    /// A duration in whole seconds.
    func seconds(_ name: String, in bounds: ClosedRange<Int64>) throws(CommandError) -> Int64 {
        let seconds = try duration(name).components.seconds
        guard bounds.contains(seconds) else {
            throw .usage(
                "--\(name) must be between \(bounds.lowerBound)s and \(bounds.upperBound / 86_400)d"
            )
        }
        return seconds
    }
}
