// AuthCommand.swift: the replicated commands that change the auth tables.
// Belongs here: the list. Never here: what each does (Executor+Auth.swift).
// Source: etcdserverpb.Auth; passwords are hashed before a command is created (Rules.md A14).

package import Etcd

/// A change of users, roles, permissions or logins.
package enum AuthCommand: Sendable {
    case enable
    case disable
    case addUser(AuthUserAddRequest)
    case deleteUser(AuthNameRequest)
    case changePassword(AuthUserChangePasswordRequest)
    case grantRole(AuthUserRoleRequest)
    case revokeRole(AuthUserRoleRequest)
    case addRole(AuthNameRequest)
    case deleteRole(AuthNameRequest)
    case grantPermission(AuthRoleGrantPermissionRequest)
    case revokePermission(AuthRoleRevokePermissionRequest)
    case login(LoginRequest)

    /// The RPC that issues this command.
    var method: Method {
        switch self {
        case .enable: .authEnable
        case .disable: .authDisable
        case .addUser: .userAdd
        case .deleteUser: .userDelete
        case .changePassword: .userChangePassword
        case .grantRole: .userGrantRole
        case .revokeRole: .userRevokeRole
        case .addRole: .roleAdd
        case .deleteRole: .roleDelete
        case .grantPermission: .roleGrantPermission
        case .revokePermission: .roleRevokePermission
        case .login: .authenticate
        }
    }
}
