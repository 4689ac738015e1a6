// CertCommand.swift: `martlet cert …`: adds members and clients to the output of `martlet init`, renews and lists.
// Belongs here: their flags and output. Never here: files (ClusterFolder.swift).

internal import Diagnostics
internal import Formatting
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Transport

enum CertCommand {
    static let all = [list, renew, addMember, addClient, RotateCACommand.command]

    static let folderFlag = CommandFlag(
        "dir", default: ".", help: "Directory that \"martlet init\" wrote.")

    // MARK: list

    private static let list = Command(
        words: ["cert", "list"],
        spec: CommandSpec(
            usage: "cert list", purpose: "list certificates and their expiry dates",
            summary: """
                Lists the certificates in the directory that "martlet init" wrote. The exit status is 1 if one of them
                is unreadable, does not fit its key, is not from this CA, or expires within 14 days. "martlet status"
                shows the certificates that the members actually use.
                """,
            fileCount: 0, flags: [folderFlag, OutputFormat.flag]),
        run: listAll)

    private static func listAll(_ flags: CommandFlags) throws(CommandError) {
        let folder = ClusterFolder(flags.text("dir"))
        let holders = try folder.holders()
        // The CA's key may be kept elsewhere until it is needed.
        let ca =
            InputFile.isFile("\(folder.path)/ca/ca.key")
            ? try folder.ca().certificate
            : try refusingOnError { try Certificate.first(in: folder.caFile) }
        var rows = [["NAME", "KIND", "EXPIRES", "STATE", "HOSTS"]]
        let format = try OutputFormat(flags)
        var due = [String]()
        var objects = [JSON]()
        for holder in [nil] + holders.map(Optional.some) {
            let start = [holder?.name ?? ClusterFolder.caName, holder?.stem ?? "CA"]
            func addObject(_ certificate: Certificate?, state: String) {
                objects.append(
                    JSON([
                        ("name", JSON(start[0])), ("kind", JSON(start[1].lowercased())),
                        ("expires", JSON(certificate.map { Units.time(seconds: $0.notAfter) })),
                        ("hosts", JSON(strings: certificate?.hosts ?? [])), ("state", JSON(state)),
                        ("needs_renewal", JSON(due.last == start[0])),
                    ]))
            }
            do throws(TransportError) {
                var certificate = ca
                var fault = String?.none
                if let holder {
                    certificate = try Certificate.first(in: folder.certificateFile(of: holder))
                    let key = try PrivateKey(in: folder.keyFile(of: holder))
                    fault = Self.fault(of: certificate, key, holder, ca)
                }
                let left = Double(certificate.notAfter - WallClock.secondsSince1970)
                let state =
                    fault ?? (left > 0 ? "\(Units.duration(seconds: left)) left" : "expired")
                let hosts =
                    certificate.hosts.isEmpty ? "-" : certificate.hosts.joined(separator: ",")
                rows.append(start + [Units.time(seconds: certificate.notAfter), state, hosts])
                if fault != nil || left < CertificateReport.noticeSeconds { due.append(start[0]) }
                addObject(certificate, state: state)
            } catch {
                rows.append(start + ["\(error)"])
                due.append(start[0])
                addObject(nil, state: "\(error)")
            }
        }
        if !format.isJSON { Console.printLine(TextTable.lines(rows).joined(separator: "\n")) }
        try format.finish([("certificates", JSON(objects))])
        guard due.isEmpty else {
            throw .refused(
                "renew \(due.joined(separator: ", ")): martlet cert renew --dir \(folder.path.shellWord)"
            )
        }
    }

    private static func fault(
        of certificate: Certificate, _ key: PrivateKey, _ holder: ClusterFolder.Holder,
        _ ca: Certificate
    ) -> String? {
        if !certificate.isSigned(by: ca) { return "from another CA" }
        if certificate.commonName != holder.commonName {
            return "issued to \(certificate.commonName)"
        }
        return certificate.belongs(to: key) ? nil : "does not fit its key"
    }

    // MARK: renew

    private static let renew = Command(
        words: ["cert", "renew"],
        spec: CommandSpec(
            usage: "cert renew [NAME...]", purpose: "renew certificates, also expired ones",
            summary: """
                Renews the certificates of the named members and clients, or of all. It needs no running cluster, and
                works after they have expired. Keys are kept; delete a key file first to get a new key. A member's
                certificate keeps its hosts, and gains those in its martlet.env. If the CA would expire first, all
                certificates are renewed together with it.
                """,
            fileCount: 0, takesMoreFiles: true,
            flags: [folderFlag, InitCommand.hostsFlag, InitCommand.ttlFlag]),
        run: renewSome)

    private static func renewSome(_ flags: CommandFlags) throws(CommandError) {
        let folder = try ClusterFolder(locking: flags.text("dir"))
        let hosts = try InitCommand.hosts(flags)
        let days = try InitCommand.days(flags)
        var ca = try folder.ca()
        var holders = try folder.holders()
        if let unknown = flags.files.first(where: { name in !holders.contains { $0.name == name } })
        {
            throw .refused(
                "\(folder.path) has no member or client named \"\(RowText.line(unknown))\"")
        }
        if flags.files.isEmpty { try folder.addSharedHosts(hosts) }
        let renewsCA = !ca.isValid(days: days)
        if renewsCA { try ca.renew(days: days) }
        if !renewsCA, !flags.files.isEmpty {
            holders.removeAll { !flags.files.contains($0.name) }
        }
        for holder in holders { try folder.renew(holder, ca, hosts: hosts, days: days) }
        // Store the CA last, so that a rerun after an interruption renews all certificates again.
        if renewsCA { try folder.store(ca) }
        try folder.updateLists()
        let names = (renewsCA ? ["the CA"] : []) + holders.map(\.name)
        Console.printLine(
            "Renewed \(names.joined(separator: ", ")) for \(Units.count(days, "day")).")
        let members = holders.compactMap(\.member)
        if !members.isEmpty {
            Console.printLine(
                "Copy the files over the old ones. Running members reload them without a restart:")
            for member in members {
                Console.printLine(
                    "    \(InitCommand.copyCommand(folder, member, files: "*.{key,pem}"))")
            }
        }
        if members.count < holders.count {
            Console.printLine("Give each client the files of its folder.")
        }
    }

    // MARK: add

    private static let addMember = Command(
        words: ["cert", "add-member"],
        spec: CommandSpec(
            usage: "cert add-member NAME=HOST", purpose: "write a folder for another member",
            summary: """
                Writes the folder of another member, and adds its address to the settings in all other folders. The
                member joins the cluster when it is started. Ports are given as for "martlet init".
                """,
            fileCount: 1, flags: [folderFlag, InitCommand.hostsFlag, InitCommand.ttlFlag]),
        run: addOneMember)

    private static func addOneMember(_ flags: CommandFlags) throws(CommandError) {
        let folder = try ClusterFolder(locking: flags.text("dir"))
        let member = try MemberPlan(flags.files[0])
        let hosts = try InitCommand.hosts(flags)
        let days = try InitCommand.days(flags)
        let ca = try validCA(of: folder)
        let holders = try folder.holders().filter { $0.member != nil }
        let known = holders.compactMap(\.member)
        // An interrupted run may have written the folder already.
        if !known.contains(member) {
            try InitCommand.check(known + [member])
            let token = try holders.first.map { (holder) throws(CommandError) in
                try folder.token(of: holder)
            }
            try folder.add(
                ClusterFolder.Holder(name: member.name, member: member), ca,
                among: known + [member],
                token: token ?? "", hosts: hosts, days: days)
        }
        try folder.updateLists()
        Console.printLine(
            """
            Wrote \(folder.path.shellWord)/\(member.name). Copy its files, and start the service on that host:
                \(InitCommand.copyCommand(folder, member, files: "*"))
                systemctl enable martlet && systemctl restart --no-block martlet
            Also copy the updated files of the other folders. Running members need no restart.
            """)
    }

    private static let addClient = Command(
        words: ["cert", "add-client"],
        spec: CommandSpec(
            usage: "cert add-client NAME", purpose: "write a folder for another client",
            summary: """
                Writes a folder with a client certificate and the variables for etcdctl. If authentication is enabled,
                the client is the user NAME. Otherwise every client has full access.
                """,
            fileCount: 1, flags: [folderFlag, InitCommand.ttlFlag]),
        run: addOneClient)

    private static func addOneClient(_ flags: CommandFlags) throws(CommandError) {
        let folder = try ClusterFolder(locking: flags.text("dir"))
        let client = ClusterFolder.Holder(name: flags.files[0], member: nil)
        try MemberPlan.check(name: client.name)
        let days = try InitCommand.days(flags)
        let ca = try validCA(of: folder)
        try folder.add(
            client, ca, among: try folder.holders().compactMap(\.member), days: days)
        let path = "\(folder.path.shellWord)/\(client.name)"
        Console.printLine(
            "Wrote \(path) for the user \(client.commonName). To use it, run: . \(path)/env")
    }

    private static func validCA(of folder: ClusterFolder) throws(CommandError)
        -> ClusterCA
    {
        let ca = try folder.ca()
        guard ca.isValid(days: 0) else {
            throw .refused(
                "the CA is not valid now: run \"martlet cert renew --dir \(folder.path.shellWord)\" first"
            )
        }
        return ca
    }
}
