// GrantChecker.swift: checks that users were allowed exactly the requests that they had permission for.
// Belongs here: the checks. Never here: recording (Clients/UserClient.swift, Clients/AdminClient.swift).
// Source: Rules.md A5-A8. A write is authorized at its position in the log, and a read on the state that it reads.
//
// An auth change creates no revision, but its response carries the store's revision at the change's log position. A
// call that returns a higher revision is therefore ordered after the change, however close the two were in time.

/// Checks a `GrantHistory` for wrongly allowed or denied requests.
package struct GrantChecker {
    private let history: GrantHistory

    package static func check(_ history: GrantHistory) -> [Violation] {
        let checker = GrantChecker(history: history)
        return history.uses.compactMap { checker.check($0) }
            + history.suspectLogins.compactMap { checker.check($0) }
    }

    /// How long a token must be accepted after its login: half the token TTL of 300 s, to allow for clock error.
    private static let loginMicroseconds: UInt64 = 150_000_000

    private func check(_ login: GrantHistory.SuspectLogin) -> Violation? {
        guard !login.hasWrongPassword else {
            return Violation(
                .access, "user u\(login.user) logged in at \(login.ended) us with a wrong password")
        }
        // Disabling authentication invalidates all tokens.
        let wasOff = history.authDisabledPeriods.contains {
            $0.from <= login.ended && login.requestedAt <= $0.to ?? .max
        }
        guard !wasOff, login.ended - login.requestedAt < Self.loginMicroseconds else { return nil }
        return Violation(
            .access,
            "the token of user u\(login.user), who logged in at \(login.requestedAt) us, was rejected at "
                + "\(login.ended) us, although it was still valid")
    }

    private func check(_ use: GrantHistory.Use) -> Violation? {
        guard !mayBeUnchecked(use) else { return nil }
        let grant = history.grants[use.grant]
        let isCovered = grant.user == use.user && grant.kind.covers(use.need) && !use.exceedsGrant
        guard let revision = use.revision else {
            guard isCovered, isHeld(grant, throughout: use) else { return nil }
            return Violation(
                .access,
                "\(describe(use)) was denied although the user had the permission throughout")
        }
        guard isCovered else {
            return Violation(.access, "\(describe(use)) was served without any permission")
        }
        guard !grant.isUncertain else { return nil }
        if let revoked = grant.revokedRevision, revision > revoked {
            return Violation(
                .access,
                "\(describe(use)) was served at revision \(revision), but the permission was revoked "
                    + "at \(revoked)")
        }
        if let revoked = grant.revokedAt, use.invoked > revoked, !use.isLocal {
            return Violation(
                .access, "\(describe(use)) was served after the permission was revoked")
        }
        return nil
    }

    /// Whether authentication may have been disabled in the state that served the call.
    private func mayBeUnchecked(_ use: GrantHistory.Use) -> Bool {
        history.authDisabledPeriods.contains { period in
            guard period.from <= use.ended else { return false }
            return use.invoked <= period.to ?? .max
                || use.isLocal && use.revision ?? use.refusedRevision ?? 0 <= period.revision
        }
    }

    private func isHeld(
        _ grant: GrantHistory.Grant, throughout use: GrantHistory.Use
    ) -> Bool {
        if let began = grant.revokeBegan, began <= use.ended { return false }
        guard use.isLocal else { return grant.grantedAt.map { $0 < use.invoked } ?? false }
        // A lagging member may rightly deny the call, unless the denial shows a revision later than the grant's.
        guard let grantedRevision = grant.grantedRevision, let shown = use.refusedRevision else {
            return false
        }
        return shown > grantedRevision
    }

    private func describe(_ use: GrantHistory.Use) -> String {
        "user u\(use.user)'s \(use.text), begun at \(use.invoked) us, about permission \(use.grant) of u"
            + "\(history.grants[use.grant].user) (\(history.grants[use.grant].kind)),"
    }
}
