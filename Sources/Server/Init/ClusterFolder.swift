// ClusterFolder.swift: the directory that `martlet init` writes: the CA, and a folder for each member and client.
// Belongs here: its layout, and writing it so that an interruption leaves nothing half done. Never here: what settings
// and certificates say (MemberPlan.swift, ClusterAuthority.swift).
//
//   ca/      ca.pem  ca.key
//   MEMBER/  ca.pem  member.pem  member.key  martlet.env
//   CLIENT/  ca.pem  client.pem  client.key  env
//
// Invariant: the CA's key is written to ca/ alone. The folders are the only record of members and clients.

internal import Etcd
internal import Glibc
internal import Member
internal import Offline
internal import Settings
internal import Storage
internal import Transport

/// Such a directory.
struct ClusterFolder {
    /// The folder of a member or client.
    struct Holder {
        let name: String
        /// Nil for a client.
        let member: MemberPlan?

        /// The name of its certificate and key, without the extension.
        var stem: String { member == nil ? "client" : "member" }
        /// With authentication, the common name is the user.
        var commonName: String { name == ClusterFolder.administrator ? "root" : name }
    }

    static let administrator = "admin"
    static let authorityName = "ca"
    private static let settingsName = "martlet.env"

    let path: String
    private let disk = PosixDisk()

    init(_ path: String) {
        var trimmed = path[...]
        while trimmed.count > 1, trimmed.hasSuffix("/") { trimmed.removeLast() }
        self.path = String(trimmed)
    }

    var authorityFile: String { "\(path)/ca/ca.pem" }

    func certificateFile(of holder: Holder) -> String {
        "\(path)/\(holder.name)/\(holder.stem).pem"
    }

    // MARK: reading

    func authority() throws(OfflineError) -> ClusterAuthority {
        try checkExists()
        return try ClusterAuthority(certificateFile: authorityFile, keyFile: "\(path)/ca/ca.key")
    }

    /// The members and then the clients, by name.
    func holders() throws(OfflineError) -> [Holder] {
        try checkExists()
        let names = try onDisk { () throws(DiskError) in try disk.list(path) }
            .filter { !$0.hasPrefix(".") }.sorted { ($0.count, $0) < ($1.count, $1) }
        var (members, clients) = ([Holder](), [Holder]())
        for name in names {
            func has(_ files: String...) -> Bool {
                files.contains { InputFile.isFile("\(path)/\(name)/\($0)") }
            }
            if has(Self.settingsName, "member.pem", "member.key") {
                let variables = EnvironmentFile.variables(
                    in: try text("\(name)/\(Self.settingsName)"))
                // A copy of a folder would list its member twice, and get a certificate in the copy's name.
                guard variables["ETCD_NAME"] == name,
                    let plan = MemberPlan(name: name, variables: variables)
                else {
                    throw .refused(
                        "\(path)/\(name)/\(Self.settingsName) lacks the name and the advertised URLs of a member "
                            + "\(name): repair it, or move the folder away")
                }
                members.append(Holder(name: name, member: plan))
            } else if has("client.pem", "client.key") {
                clients.append(Holder(name: name, member: nil))
            }
        }
        return members + clients
    }

    /// The cluster token in a member's settings.
    func token(of holder: Holder) throws(OfflineError) -> String {
        EnvironmentFile.variables(in: try text("\(holder.name)/\(Self.settingsName)"))[
            "ETCD_INITIAL_CLUSTER_TOKEN"] ?? ""
    }

    private func checkExists() throws(OfflineError) {
        guard access(authorityFile, R_OK) != 0 else { return }
        throw .refused(
            "\(authorityFile): \(String(cString: strerror(errno))). --dir must be the directory that "
                + "\"martlet init\" wrote")
    }

    private func text(_ file: String) throws(OfflineError) -> String {
        do throws(ConfigurationError) {
            return try EnvironmentFile.text(at: "\(path)/\(file)")
        } catch {
            throw .refused("\(error)")
        }
    }

    // MARK: writing

    /// Creates the directory, whole or not at all.
    func create(_ members: [MemberPlan], hosts: [String], days: Int) throws(OfflineError) {
        let authority = try ClusterAuthority(days: days)
        var files = ["ca/ca.pem": authority.certificate.pem, "ca/ca.key": authority.key.pem]
        let token = authority.certificate.commonName.replacing("-ca-", with: "-")
        let holders =
            members.map { Holder(name: $0.name, member: $0) } + [
                Holder(name: Self.administrator, member: nil)
            ]
        for holder in holders {
            let own = try self.files(
                of: holder, authority, among: members, token: token, hosts: hosts, days: days)
            for (name, text) in own { files["\(holder.name)/\(name)"] = text }
        }
        try createFolder(path, mode: 0o700, files)
    }

    /// Adds the folder of a member or client, whole or not at all.
    func add(
        _ holder: Holder, _ authority: ClusterAuthority, among members: [MemberPlan],
        token: String = "",
        hosts: [String] = [], days: Int
    ) throws(OfflineError) {
        let files = try files(
            of: holder, authority, among: members, token: token, hosts: hosts, days: days)
        try createFolder("\(path)/\(holder.name)", mode: 0o755, files)
    }

    /// Issues a new certificate; the key stays unless it was deleted, so that copying half of the files does no harm.
    func renew(_ holder: Holder, _ authority: ClusterAuthority, hosts: [String], days: Int)
        throws(OfflineError)
    {
        let keyFile = "\(path)/\(holder.name)/\(holder.stem).key"
        let hasKey = InputFile.isFile(keyFile)
        let key = try issuing { () throws(TransportError) in
            try hasKey ? PrivateKey(in: keyFile) : PrivateKey()
        }
        var kept: [String] = []
        do throws(TransportError) {
            let former = try Certificate.first(in: certificateFile(of: holder))
            // Another's certificate, copied here by mistake, must not lend its hosts to this member.
            if former.commonName == holder.commonName { kept = former.hosts }
        } catch {
            Console.warn("martlet: replacing \(error)")
        }
        let certificate = try issue(holder, key, authority, hosts: kept + hosts, days: days)
        if !hasKey { try write(keyFile, key.pem) }
        try write("\(path)/\(holder.name)/ca.pem", authority.certificate.pem)
        try write(certificateFile(of: holder), certificate.pem)
    }

    func store(_ authority: ClusterAuthority) throws(OfflineError) {
        try write(authorityFile, authority.certificate.pem)
    }

    /// Makes the lists of members in all folders name the members that have a folder.
    func updateLists() throws(OfflineError) {
        let holders = try holders()
        let members = holders.compactMap(\.member)
        for holder in holders where !members.isEmpty {
            let (file, variable, value) =
                holder.member == nil
                ? ("\(holder.name)/env", "ETCDCTL_ENDPOINTS", Self.endpoints(members))
                : (
                    "\(holder.name)/\(Self.settingsName)", "ETCD_MARTLET_MEMBERS",
                    MemberPlan.list(members)
                )
            guard InputFile.isFile("\(path)/\(file)") else { continue }
            let former = try text(file)
            let updated = EnvironmentFile.setting(variable, to: value, in: former)
            if updated != former { try write("\(path)/\(file)", updated) }
        }
    }

    private func files(
        of holder: Holder, _ authority: ClusterAuthority, among members: [MemberPlan],
        token: String,
        hosts: [String], days: Int
    ) throws(OfflineError) -> [String: String] {
        let key = try issuing { () throws(TransportError) in try PrivateKey() }
        var files = [
            "ca.pem": authority.certificate.pem, "\(holder.stem).key": key.pem,
            "\(holder.stem).pem": try issue(holder, key, authority, hosts: hosts, days: days).pem,
        ]
        if let member = holder.member {
            files[Self.settingsName] = member.settings(among: members, token: token)
        } else {
            files["env"] = clientVariables(of: holder, members)
        }
        return files
    }

    private func issue(
        _ holder: Holder, _ key: PrivateKey, _ authority: ClusterAuthority, hosts: [String],
        days: Int
    ) throws(OfflineError) -> Certificate {
        var all: [String] = []
        for host in (holder.member?.hosts ?? []) + hosts where !all.contains(host) {
            all.append(host)
        }
        return try authority.issue(
            holder.commonName, holder.member == nil ? .client : .member(hosts: all), for: key,
            days: days)
    }

    private static func endpoints(_ members: [MemberPlan]) -> String {
        "'\(members.map(\.client.description).joined(separator: ","))'"
    }

    private func clientVariables(of holder: Holder, _ members: [MemberPlan]) -> String {
        let current = getcwd(nil, 0)
        defer { free(current) }
        let start = path.hasPrefix("/") ? "" : current.map { String(cString: $0) + "/" } ?? ""
        return """
            # Variables for etcdctl and martlet. Load them with: . PATH/env
            # bash and zsh find the certificates beside this file, so it can be moved. Other shells need its path.
            martlet_folder=\("\(start)\(path)/\(holder.name)".shellWord)
            if [ -n "${BASH_SOURCE:-}${ZSH_VERSION:-}" ]; then
                martlet_folder=$(CDPATH= cd -- "$(dirname -- "${BASH_SOURCE:-$0}")" && pwd)
            fi
            export ETCDCTL_API=3
            export ETCDCTL_ENDPOINTS=\(Self.endpoints(members))
            export ETCDCTL_CACERT="$martlet_folder/ca.pem"
            export ETCDCTL_CERT="$martlet_folder/client.pem"
            export ETCDCTL_KEY="$martlet_folder/client.key"
            unset martlet_folder

            """
    }

    /// Writes files into a hidden folder, and renames that; an empty folder of that name is replaced.
    ///
    /// - Parameter files: by relative path, at most one folder deep.
    private func createFolder(_ folder: String, mode: mode_t, _ files: [String: String])
        throws(OfflineError)
    {
        let parent = DataDirectory.parent(of: folder)
        let scratch = "\(parent)/.martlet-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
        guard mkdir(scratch, 0o700) == 0 else {
            throw .refused("cannot create \(folder): \(String(cString: strerror(errno)))")
        }
        let folders = Set(files.keys.filter { $0.contains("/") }.map { $0.splitOnce(at: "/").0 })
        do throws(OfflineError) {
            for name in folders {
                try onDisk { () throws(DiskError) in try disk.createDirectory("\(scratch)/\(name)")
                }
                // Copying a folder may copy its mode to /etc/martlet, which the service has to enter.
                if name != Self.authorityName { chmod("\(scratch)/\(name)", 0o755) }
            }
            for (name, text) in files { try write("\(scratch)/\(name)", text) }
            try onDisk { () throws(DiskError) in try disk.syncDirectory(scratch) }
            guard chmod(scratch, mode) == 0, rename(scratch, folder) == 0 else {
                let isTaken = [ENOTEMPTY, EEXIST, ENOTDIR, EBUSY, EINVAL].contains(errno)
                throw .refused(
                    isTaken
                        ? "\(folder) exists: nothing was changed. Choose another name"
                        : "cannot create \(folder): \(String(cString: strerror(errno)))")
            }
        } catch {
            for name in files.keys.flatMap({ [$0, "\($0).new"] }) + folders + [""] {
                remove("\(scratch)/\(name)")
            }
            throw error
        }
        try onDisk { () throws(DiskError) in try disk.syncDirectory(parent) }
    }

    /// Replaces a file; only its owner may read a key.
    private func write(_ file: String, _ text: String) throws(OfflineError) {
        try onDisk { () throws(DiskError) in try disk.replace(file, with: text) }
        if !file.hasSuffix(".key") { chmod(file, 0o644) }
    }

    private func onDisk<Result>(_ body: () throws(DiskError) -> Result) throws(OfflineError)
        -> Result
    {
        do throws(DiskError) {
            return try body()
        } catch {
            throw .refused("\(error)")
        }
    }
}
