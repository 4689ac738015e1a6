// ClusterFolder.swift: the directory that `martlet init` writes: the CA, and a folder for each member and client.
// Belongs here: its layout. Never here: the contents of settings and certificates (MemberPlan.swift, ClusterCA.swift),
// writing files atomically (ClusterFolder+Files.swift).
//
//   ca/      ca.pem  ca.key  san (further hosts for all members, one per line)
//   MEMBER/  ca.pem  member.pem  member.key  martlet.env
//   CLIENT/  ca.pem  client.pem  client.key  env
//
// Invariant: the CA's key is written to ca/ alone. The folders are the only record of members and clients.

internal import Etcd
internal import Glibc
internal import Host
internal import Member
internal import Offline
internal import Settings
internal import Storage
internal import Transport

struct ClusterFolder {
    /// The folder of a member or client.
    struct Holder {
        let name: String
        /// Nil for a client.
        let member: MemberPlan?

        /// The base name of the holder's certificate and key files.
        var stem: String { member == nil ? "client" : "member" }
        /// The certificate's common name, which is the user name if authentication is enabled.
        var commonName: String { name == ClusterFolder.administrator ? "root" : name }
    }

    static let administrator = "admin"
    static let caName = "ca"
    static let retiredPrefix = "retired-"
    private static let settingsName = "martlet.env"

    let path: String
    let disk = PosixDisk()

    init(_ path: String) {
        var trimmed = path[...]
        while trimmed.count > 1, trimmed.hasSuffix("/") { trimmed.removeLast() }
        self.path = String(trimmed)
    }

    /// Also keeps other commands from changing the directory until this process exits.
    init(locking path: String) throws(CommandError) {
        self.init(path)
        try checkExists()
        // Some network file systems cannot lock a directory, which is no reason to refuse.
        _ = flock(open("\(self.path)/ca", O_RDONLY | O_CLOEXEC), LOCK_EX)
    }

    var caFile: String { "\(path)/ca/ca.pem" }

    private var hostsFile: String { "\(path)/ca/san" }

    func keyFile(of holder: Holder) -> String { "\(path)/\(holder.name)/\(holder.stem).key" }

    func certificateFile(of holder: Holder) -> String {
        "\(path)/\(holder.name)/\(holder.stem).pem"
    }

    // MARK: reading

    func ca() throws(CommandError) -> ClusterCA {
        try checkExists()
        let ca = try ClusterCA(
            certificateFile: caFile, keyFile: "\(path)/ca/ca.key")
        let trusted = try holders().flatMap {
            readableCertificates(in: "\(path)/\($0.name)/ca.pem")
        }
        guard trusted.isEmpty || trusted.contains(where: { $0.belongs(to: ca.key) }) else {
            throw .refused(
                "\(path)/ca holds a CA that no other folder trusts, so nothing was changed: put this cluster's "
                    + "CA back, or see \"Rotate the CA\" in OwnCertificates.md")
        }
        return ca
    }

    /// The key digests of the CAs that rotations have replaced.
    func retiredCAs() throws(CommandError) -> [String] {
        try refusingOnError { try disk.list("\(path)/ca") }.filter {
            $0.hasPrefix(Self.retiredPrefix)
        }
        .map { String($0.dropFirst(Self.retiredPrefix.count)) }
    }

    /// The extra hosts that every member's certificate covers, such as a load balancer's name.
    func sharedHosts() throws(CommandError) -> [String] {
        guard InputFile.isFile(hostsFile) else { return [] }
        return try MemberSeeds.words(of: try text("ca/san")).map { (word) throws(CommandError) in
            try MemberPlan.host(word)
        }
    }

    /// Returns the members and then the clients, each sorted by name length and then by name.
    func holders() throws(CommandError) -> [Holder] {
        try checkExists()
        let names = try refusingOnError { try disk.list(path) }
            .filter { !$0.hasPrefix(".") }.sorted { ($0.count, $0) < ($1.count, $1) }
        var members = [Holder]()
        var clients = [Holder]()
        for name in names {
            func has(_ files: String...) -> Bool {
                files.contains { InputFile.isFile("\(path)/\(name)/\($0)") }
            }
            if has(Self.settingsName, "member.pem", "member.key") {
                let variables = EnvironmentFile.variables(
                    in: try text("\(name)/\(Self.settingsName)"))
                // A copied folder would list its member twice, and get a certificate in the copy's name.
                if let own = variables["ETCD_NAME"], own != name {
                    throw .refused(
                        "the folder \(path)/\(name) has the settings of \(RowText.line(own)): rename it, or move "
                            + "it away if it is a copy")
                }
                guard variables["ETCD_NAME"] != nil,
                    let plan = MemberPlan(name: name, variables: variables)
                else {
                    throw .refused(
                        "\(path)/\(name)/\(Self.settingsName) lacks the name or the advertised URLs of its member: "
                            + "repair it, or move the folder away")
                }
                members.append(Holder(name: name, member: plan))
            } else if has("client.pem", "client.key") {
                clients.append(Holder(name: name, member: nil))
            }
        }
        return members + clients
    }

    /// The cluster token in a member's settings.
    func token(of holder: Holder) throws(CommandError) -> String {
        EnvironmentFile.variables(in: try text("\(holder.name)/\(Self.settingsName)"))[
            "ETCD_INITIAL_CLUSTER_TOKEN"] ?? ""
    }

    private func checkExists() throws(CommandError) {
        guard access(caFile, R_OK) != 0 else { return }
        throw .refused(
            "\(caFile): \(String(cString: strerror(errno))). Name the directory that "
                + "\"martlet init\" wrote. For a cluster with a managed CA, see \"martlet ca status\" instead"
        )
    }

    private func text(_ file: String) throws(CommandError) -> String {
        try refusingOnError { try EnvironmentFile.read("\(path)/\(file)").text }
    }

    // MARK: writing

    /// Creates the directory atomically.
    func create(_ members: [MemberPlan], hosts: [String], days: Int) throws(CommandError) {
        let ca = try ClusterCA(days: days)
        var files = ["ca/ca.pem": ca.certificate.pem, "ca/ca.key": ca.key.pem]
        if !hosts.isEmpty { files["ca/san"] = hosts.map { "\($0)\n" }.joined() }
        let token = ca.certificate.commonName.replacing("-ca-", with: "-")
        let holders =
            members.map { Holder(name: $0.name, member: $0) } + [
                Holder(name: Self.administrator, member: nil)
            ]
        for holder in holders {
            let own = try self.files(
                of: holder, ca, among: members, token: token, hosts: hosts, days: days)
            for (name, text) in own { files["\(holder.name)/\(name)"] = text }
        }
        try createFolder(path, mode: 0o700, files)
    }

    /// Adds the folder of a member or client atomically.
    func add(
        _ holder: Holder, _ ca: ClusterCA, among members: [MemberPlan],
        token: String = "",
        hosts: [String] = [], days: Int
    ) throws(CommandError) {
        var files = try files(
            of: holder, ca, among: members, token: token, hosts: try sharedHosts() + hosts,
            days: days)
        files["ca.pem"] = ca.bundle(keepingOthersIn: [caFile])
        try createFolder("\(path)/\(holder.name)", mode: 0o755, files)
    }

    /// Issues a new certificate; an existing key is reused, so the two match even if only one is copied to the host.
    func renew(
        _ holder: Holder, _ ca: ClusterCA, hosts: [String], days: Int, replacesKey: Bool = false
    )
        throws(CommandError)
    {
        let keyFile = keyFile(of: holder)
        let hasKey = !replacesKey && InputFile.isFile(keyFile)
        let key = try refusingOnError { try hasKey ? PrivateKey(in: keyFile) : PrivateKey() }
        var kept: [String] = []
        do throws(TransportError) {
            let former = try Certificate.first(in: certificateFile(of: holder))
            // Do not inherit hosts from another member's certificate that was copied here by mistake.
            if former.commonName == holder.commonName { kept = former.hosts }
        } catch {
            Console.warn("martlet: \(error); it is replaced")
        }
        let certificate = try issue(
            holder, key, ca, hosts: try kept + sharedHosts() + hosts, days: days)
        let trusted = "\(path)/\(holder.name)/ca.pem"
        if !hasKey { try write(keyFile, key.pem) }
        try write(trusted, ca.bundle(keepingOthersIn: [trusted, caFile], except: try retiredCAs()))
        try write(certificateFile(of: holder), certificate.pem)
    }

    func store(_ ca: ClusterCA) throws(CommandError) {
        try write(caFile, ca.bundle(keepingOthersIn: [caFile]))
    }

    func addSharedHosts(_ hosts: [String]) throws(CommandError) {
        let known = try sharedHosts()
        let all = known + hosts.filter { !known.contains($0) }
        if all != known { try write(hostsFile, all.map { "\($0)\n" }.joined()) }
    }

    /// Updates the member list in every folder to name all members that have a folder.
    ///
    /// A list that names none of these members is kept, because the operator set it, for example to a load balancer.
    func updateLists() throws(CommandError) {
        let holders = try holders()
        let members = holders.compactMap(\.member)
        for holder in holders where !members.isEmpty {
            let (file, variable, value) =
                holder.member == nil
                ? ("\(holder.name)/env", "ETCDCTL_ENDPOINTS", Self.endpoints(members.map(\.client)))
                : (
                    "\(holder.name)/\(Self.settingsName)", "ETCD_MARTLET_MEMBERS",
                    MemberPlan.list(members)
                )
            guard InputFile.isFile("\(path)/\(file)") else { continue }
            let former = try text(file)
            guard let updated = EnvironmentFile.setting(variable, to: value, in: former) else {
                Console.warn("martlet: \(variable) in \(file) is malformed: set it to \(value)")
                continue
            }
            let lists = [former, updated].map {
                MemberSeeds.words(of: EnvironmentFile.variables(in: $0)[variable] ?? "")
            }
            guard Set(lists[0]) != Set(lists[1]),
                lists[0].contains(where: lists[1].contains)
            else { continue }
            try write("\(path)/\(file)", updated)
            Console.printLine("Updated \(variable) in \(path.shellWord)/\(file).")
        }
    }

    private func files(
        of holder: Holder, _ ca: ClusterCA, among members: [MemberPlan],
        token: String,
        hosts: [String], days: Int
    ) throws(CommandError) -> [String: String] {
        let key = try refusingOnError { try PrivateKey() }
        var files = [
            "ca.pem": ca.certificate.pem, "\(holder.stem).key": key.pem,
            "\(holder.stem).pem": try issue(holder, key, ca, hosts: hosts, days: days).pem,
        ]
        if let member = holder.member {
            files[Self.settingsName] = member.settings(among: members, token: token)
        } else {
            files["env"] = Self.clientVariables(
                in: "\(path)/\(holder.name)", endpoints: members.map(\.client))
        }
        return files
    }

    private func issue(
        _ holder: Holder, _ key: PrivateKey, _ ca: ClusterCA, hosts: [String],
        days: Int
    ) throws(CommandError) -> Certificate {
        var all: [String] = []
        for host in (holder.member?.hosts ?? []) + hosts where !all.contains(host) {
            all.append(host)
        }
        return try ca.issue(
            holder.commonName, holder.member == nil ? .client : .member(hosts: all), for: key,
            days: days)
    }

    /// The value of ETCDCTL_ENDPOINTS, quoted.
    static func endpoints(_ urls: [EndpointURL]) -> String {
        urls.map(\.description).joined(separator: ",").shellWord
    }

    /// The file `env` of a client's folder.
    static func clientVariables(in path: String, endpoints urls: [EndpointURL]) -> String {
        let current = getcwd(nil, 0)
        defer { free(current) }
        let start = path.hasPrefix("/") ? "" : current.map { String(cString: $0) + "/" } ?? ""
        return """
            # Variables for etcdctl and martlet. Load them with: . PATH/env
            # bash and zsh find the certificates beside this file, so it can be moved. Other shells need its path.
            martlet_folder=\("\(start)\(path)".shellWord)
            if [ -n "${BASH_SOURCE:-}${ZSH_VERSION:-}" ]; then
                martlet_folder=$(CDPATH= cd -- "$(dirname -- "${BASH_SOURCE:-$0}")" && pwd)
            fi
            export ETCDCTL_API=3
            export ETCDCTL_ENDPOINTS=\(endpoints(urls))
            export ETCDCTL_CACERT="$martlet_folder/ca.pem"
            export ETCDCTL_CERT="$martlet_folder/client.pem"
            export ETCDCTL_KEY="$martlet_folder/client.key"
            unset martlet_folder

            """
    }
}
