// PasswordCheck.swift: passwords that are being compared for the calls of one event loop.
// Belongs here: which calls wait for which. Never here: comparing (PasswordHash.swift), when (LoginService.swift).
// When a member stops, its clients log in elsewhere, all at once and mostly as one user: that is one hash.

internal import Member

/// A password that is compared with a user's hash, for all calls of a loop that say both.
final class PasswordCheck {
    /// A call that waits for it.
    struct Login {
        let call: any ServiceCall
        /// What it takes of `AuthLimits.loginsWaitingBytesMax`.
        let byteCount: Int
        /// Called if the password is right.
        let next: () throws(CallFailure) -> Void
    }

    /// What the password is known by (`PasswordCache.digest`).
    let digest: [UInt8]
    /// Where the first of the calls comes from.
    let host: String
    /// Compares; takes long.
    let matches: @Sendable () -> Bool
    /// Nil while another loop has the same password compared.
    var slot: HashingSlot?
    fileprivate(set) var logins: [Login] = []
    fileprivate var byteCount = 0

    init(digest: [UInt8], host: String, matches: @escaping @Sendable () -> Bool) {
        self.digest = digest
        self.host = host
        self.matches = matches
    }
}

/// What is compared for an event loop; confined to it.
struct PasswordChecks {
    // Looked up by digest, never iterated.
    private var checks: [[UInt8]: PasswordCheck] = [:]
    private var byteCount = 0

    subscript(digest: [UInt8]) -> PasswordCheck? { checks[digest] }

    /// Lets a call wait for a check, which may be new; false if too much waits.
    mutating func add(_ login: PasswordCheck.Login, to check: PasswordCheck) -> Bool {
        // Whoever repeats one wrong password must not take the room of all others.
        guard
            byteCount < AuthLimits.loginsWaitingBytesMax
                || check.byteCount < AuthLimits.loginsWaitingShareBytes
        else { return false }
        byteCount += login.byteCount
        check.byteCount += login.byteCount
        check.logins.append(login)
        checks[check.digest] = check
        return true
    }

    /// Forgets a check; returns the calls that waited for it, also those that have ended.
    mutating func end(_ check: PasswordCheck) -> [PasswordCheck.Login] {
        guard checks[check.digest] === check else { return [] }
        checks[check.digest] = nil
        byteCount -= check.byteCount
        return check.logins
    }
}
