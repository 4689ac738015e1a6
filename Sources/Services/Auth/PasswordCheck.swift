// PasswordCheck.swift: the password verifications in progress on one event loop.
// Belongs here: which calls share a check. Never here: hashing (PasswordHash.swift), scheduling (LoginService.swift).
// When a member stops, its clients all log in elsewhere at once, mostly as one user. One bcrypt run then serves them.

internal import Calls
internal import Member

/// One verification, shared by all calls of an event loop with the same user and password.
final class PasswordCheck {
    /// A call that waits for the result.
    struct Login {
        let call: any ServiceCall
        /// The bytes that the call counts against `AuthLimits.loginsWaitingBytesMax`.
        let byteCount: Int
        /// Called if the password is correct.
        let next: () throws(CallFailure) -> Void
    }

    /// Identifies the user and password (`PasswordCache.digest`).
    let digest: [UInt8]
    /// The client host of the first call; the check counts against that host's limit in `HashingSlots`.
    let host: String
    /// Returns whether the password is correct; slow, because it runs bcrypt.
    let matches: @Sendable () -> Bool
    /// The slot of the hashing job; nil while another event loop is verifying the same password.
    var slot: HashingSlot?
    fileprivate(set) var logins: [Login] = []
    fileprivate var byteCount = 0

    init(digest: [UInt8], host: String, matches: @escaping @Sendable () -> Bool) {
        self.digest = digest
        self.host = host
        self.matches = matches
    }
}

/// The checks in progress; confined to an event loop.
struct PasswordChecks {
    // Looked up by digest, never iterated.
    private var checks: [[UInt8]: PasswordCheck] = [:]
    private let size: QueueShare

    init(_ memory: MemoryAccount) { size = QueueShare(of: .loginBytes, in: memory) }

    subscript(digest: [UInt8]) -> PasswordCheck? { checks[digest] }

    /// Adds a call to a new or existing check; returns false if too many logins are waiting.
    mutating func add(_ login: PasswordCheck.Login, to check: PasswordCheck) -> Bool {
        // Even when the total limit is reached, each check may hold `loginsWaitingShareBytes`. Otherwise a flood of
        // logins with one wrong password would block all other logins.
        guard
            size.total < AuthLimits.loginsWaitingBytesMax
                || check.byteCount < AuthLimits.loginsWaitingShareBytes
        else { return false }
        size.own += login.byteCount
        check.byteCount += login.byteCount
        check.logins.append(login)
        checks[check.digest] = check
        return true
    }

    /// Removes a check, and returns its calls, including canceled ones.
    mutating func end(_ check: PasswordCheck) -> [PasswordCheck.Login] {
        guard checks[check.digest] === check else { return [] }
        checks[check.digest] = nil
        size.own -= check.byteCount
        return check.logins
    }
}
