// SupportBundle.swift: `martlet status --bundle FILE`: one JSON file with what a bug report needs from all members.
// Belongs here: collecting and writing it. Never here: redaction, which each member does itself (MemberBundle.swift).

internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Host
internal import Machine
internal import Offline
internal import Settings
internal import Storage

enum SupportBundle {
    private static let timeoutNanoseconds: UInt64 = 10_000_000_000

    /// Writes the file, and returns whether every member contributed to it.
    static func write(
        _ path: String, _ attempts: [Survey.Attempt], _ diagnosis: Diagnosis,
        _ endpoints: EndpointFlags
    )
        throws(CommandError) -> Bool
    {
        let file = try OutputFile(path, disk: PosixDisk())
        let members = diagnosis.survey.members
        let urls = members.map { member in
            attempts.first {
                $0.reports.first?.id == member.row.id
                    && $0.reports.first?.clusterID == member.report?.clusterID
            }?.url
        }
        let results = Parallel.map(urls, until: MonotonicClock.nanoseconds + timeoutNanoseconds) {
            url in
            Result { () throws(CommandError) -> MemberBundle in
                guard let url else { throw .refused("its client URL cannot be used") }
                return try ClusterClient(endpoints.only(url), awaitsRecovery: false).call(
                    .bundle, MemberBundle.empty)
            }
        }
        var missing: [String] = []
        let parts = zip(members, results).map { member, result in
            var report = member.report
            report?.hideAccessEvents()
            var fields = [("name", JSON(member.name)), ("report", report.map(json) ?? .null)]
            switch result ?? .failure(.refused("it did not respond in time")) {
            case .success(let bundle):
                fields += [
                    ("settings", JSON(strings: bundle.settings)),
                    ("events", JSON(strings: bundle.events)),
                    ("metrics", JSON(bundle.metrics)),
                ]
            case .failure(let error):
                let isOlder = member.report.map { $0.restart == nil } ?? false
                missing.append(
                    "\(member.name): \(isOlder ? "it runs an older release" : "\(error)")")
                fields.append(("error", JSON("\(error)")))
            }
            return JSON(fields)
        }
        let document = JSON([
            ("time", JSON(Units.time(seconds: WallClock.secondsSince1970))),
            ("release", JSON(Product.version)),
            ("status", JSON(diagnosis.jsonFields)), ("members", JSON(parts)),
        ])
        let bytes = Array((document.text + "\n").utf8)
        try file.write(bytes, at: 0)
        try file.finish(byteCount: UInt64(bytes.count), hasChecksum: false)
        for line in missing {
            Console.warn(RowText.line("martlet: the bundle lacks the details of \(line)"))
        }
        Console.printLine(
            RowText.line(
                "Wrote \(path) with \(members.count - missing.count) of \(Units.count(members.count, "member"))."
            ))
        return missing.isEmpty && !members.isEmpty
    }

    /// Encodes a report by reflection, so that a bundle also has the fields that are added later.
    private static func json(_ value: Any) -> JSON {
        let mirror = Mirror(reflecting: value)
        switch mirror.displayStyle {
        case .optional: return mirror.children.first.map { json($0.value) } ?? .null
        case .collection: return JSON(mirror.children.map { json($0.value) })
        case .struct: return JSON(mirror.children.map { ($0.label ?? "", json($0.value)) })
        default: return JSON("\(value)")
        }
    }
}
