// NewSource.swift: the source that a command gives to all members, with its certificate and login.
// Belongs here: reading and trying them. Never here: storing them (CreateCommand.swift, ConfigCommands.swift).

internal import Diagnostics
internal import Etcd
internal import Host
internal import Member
internal import Offline
internal import Settings
internal import Transport

struct NewSource {
    /// etcdctl's flags, which describe the source in the commands that take one.
    static let flags = EndpointFlags.ofEtcdctl.filter { $0.name != "endpoints" }

    private(set) var settings: StandbySettings
    /// Nil if the source needs none.
    private(set) var secret: String?
    /// Whether `probe` has found a Martlet cluster with a managed CA, which admits its clients by list.
    private(set) var managesCA = false

    init(at urls: String, _ flags: CommandFlags) throws(CommandError) {
        guard !MemberSeeds.words(of: urls).isEmpty else {
            throw .usage("standby-of needs the source's URLs")
        }
        try self.init(try EndpointFlags(flags, source: urls).asSource)
    }

    /// The source in a member's flags.
    init(of member: LocalMember, _ configuration: Configuration) throws(CommandError) {
        var settings = configuration.standby
        for file in [\StandbySettings.caFile, \.certFile, \.keyFile]
        where !settings[keyPath: file].isEmpty {
            settings[keyPath: file] = member.path(settings[keyPath: file])
        }
        try self.init(settings)
    }

    private init(_ settings: StandbySettings) throws(CommandError) {
        self.settings = settings
        guard settings.hasCredentials || !settings.caFile.isEmpty || settings.skipsVerification
        else { return }
        secret = try SourceCredentials(settings).text
    }

    var config: SourceConfig {
        .with {
            $0.text = settings.source
            $0.credentials = secret.map(BucketCredentials.id(of:)) ?? ""
        }
    }

    var secrets: BackupSecrets { .with { $0.credentials = [secret].compactMap { $0 } } }

    /// The CAs that have signed the client certificate, which the source evidently accepts for clients.
    var clientCAs: [Certificate] {
        guard settings.endpoints.contains(where: \.scheme.isSecure) else { return [] }
        let chain = readableCertificates(in: settings.certFile)
        return readableCertificates(in: settings.caFile).filter { ca in
            chain.contains { $0.isSigned(by: ca) }
        }
    }

    /// Checks that the source accepts the credentials with the role root, and adds the URLs of its other members.
    mutating func probe() throws(CommandError) {
        let client = ClusterClient(EndpointFlags(settings), awaitsRecovery: false)
        let list: BootstrapResponse
        do throws(CommandError) {
            _ = try client.call(.userList, IntegerList.empty) as ReceivedHeaderResponse
            list = try client.call(.memberList, MemberListRequest.empty)
            let report: ClusterReport? = try client.callIfImplemented(.report, ReportRequest.empty)
            managesCA = report?.managesCA == true
        } catch {
            throw .refused(
                "nothing was changed, because the source cannot be used with the role root: \(error)"
            )
        }
        let given = settings.endpoints
        let members = list.members.filter { !$0.isLearner }.map {
            $0.clientURLs.compactMap(EndpointURL.init(valid:))
        }
        // A URL that no member advertises may be a load balancer's, behind which the members cannot be reached.
        if given.allSatisfy({ !$0.isLoopback && members.joined().contains($0) }) {
            settings.endpoints += members.filter { !$0.contains(where: given.contains) }.compactMap
            { urls in
                urls.first { $0.scheme == given[0].scheme && !$0.isLoopback }
            }
        }
        guard settings.endpoints.count < members.count else { return }
        Console.warn(
            "The source has \(members.count) members, and the standby will depend on \(settings.source) alone. "
                + "Unless that is a load balancer, list them all in standby-of.")
    }
}
