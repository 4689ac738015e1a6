// LoginCheck.swift: whether a member's login for its source fits this cluster's own users.
// Belongs here: that check, which a rollback needs because etcd gets those users. Never here: acting on it
// (RestorePlan.swift).

internal import Etcd
internal import Host
internal import Member
internal import Settings
internal import Storage
internal import Transport

/// Confined to one thread, which a password's hash may block.
struct LoginCheck {
    struct Verdict {
        /// The users that it is about.
        var users: AuthMark?
        /// Empty if the login works.
        var problem = ""
    }

    private let reader: LoopStore
    private var checked: (settings: StandbySettings, revision: Int64, hasUsers: Bool)?
    private(set) var verdict = Verdict()

    init(_ pages: PageStore) { reader = LoopStore(pages: pages) { _ in } }

    mutating func check(_ settings: StandbySettings, in state: ClusterRecords.State) {
        let subject = (settings, state.authRevision, state.hasUsers)
        // A certificate's name can change with its file.
        guard state.hasUsers, settings.user.isEmpty || checked.map({ $0 != subject }) ?? true else {
            return
        }
        do throws(StorageError) {
            let users = try reader.read { (keys, _) throws(StorageError) in
                try AuthState.read(on: keys.connection)
            }
            verdict = Verdict(users: users.mark, problem: Self.problem(of: settings, among: users))
            checked = subject
        } catch {
            verdict = Verdict()
        }
    }

    private static func problem(of settings: StandbySettings, among users: AuthState) -> String {
        guard settings.hasCredentials else {
            return "it has neither a login nor a certificate for etcd"
        }
        let isLogin = !settings.user.isEmpty
        let name =
            isLogin
            ? settings.user : readableCertificates(in: settings.certFile).first?.commonName ?? ""
        guard let user = users.user(Array(name.utf8)), user.roles.contains(AuthState.root) else {
            return
                "its \(isLogin ? "login" : "certificate") for etcd names no user with the role root"
        }
        return !isLogin || PasswordHash.matches(Array(settings.password.utf8), user.hash)
            ? "" : "its password for etcd is not that user's password here"
    }
}
