// GrantCheckerTests.swift: histories of permissions that are right, and what one change makes of them.
// Belongs here: small histories made by hand. Never here: whole worlds (SeedTests.swift).

import Testing

@testable import Simulation

@Suite("grant checker")
struct GrantCheckerTests {
    /// A permission of user 0, given at 10 and taken away from 50 to 60, at revision 5; checking is on from 5 on.
    private func history(_ kind: GrantHistory.Kind = .write) -> GrantHistory {
        var history = GrantHistory()
        history.authDisabledPeriods = [(0, 5, 1)]
        var grant = GrantHistory.Grant(
            user: 0, kind: kind, span: KeySpan(Array("a0.".utf8), end: Array("a0/".utf8)))
        grant.grantedAt = 10
        grant.grantedRevision = 2
        grant.revokeBegan = 50
        grant.revokedAt = 60
        grant.revokedRevision = 5
        history.grants = [grant]
        return history
    }

    private func use(
        _ invoked: UInt64, _ ended: UInt64, revision: Int64?, user: Int = 0,
        need: GrantHistory.Kind = .write, isBeyond: Bool = false, isLocal: Bool = false
    ) -> GrantHistory.Use {
        GrantHistory.Use(
            user: user, invoked: invoked, ended: ended, grant: 0, need: need,
            exceedsGrant: isBeyond,
            isLocal: isLocal, revision: revision, text: "put")
    }

    private func isBroken(_ use: GrantHistory.Use, _ history: GrantHistory) -> Bool {
        var history = history
        history.uses = [use]
        return !GrantChecker.check(history).isEmpty
    }

    @Test("A7: what a permission covers is served while it is held, and nothing else")
    func coverage() {
        #expect(!isBroken(use(20, 30, revision: 3), history()))
        #expect(isBroken(use(20, 30, revision: 3, user: 1), history()))
        #expect(isBroken(use(20, 30, revision: 3, need: .read), history()))
        #expect(isBroken(use(20, 30, revision: 3, need: .readWrite), history()))
        #expect(!isBroken(use(20, 30, revision: 3, need: .readWrite), history(.readWrite)))
        #expect(isBroken(use(20, 30, revision: 3, isBeyond: true), history()))
    }

    @Test("A5: a permission that was taken away counts neither by time nor by revision")
    func taken() {
        // While it is taken away both are right, in the order of the log.
        #expect(!isBroken(use(45, 70, revision: 5), history()))
        #expect(!isBroken(use(45, 70, revision: nil), history()))
        #expect(isBroken(use(45, 70, revision: 6), history()))
        #expect(isBroken(use(61, 70, revision: 5), history()))
        // A member that lags may answer by what it has, but not by what came later.
        #expect(!isBroken(use(61, 70, revision: 5, isLocal: true), history()))
        #expect(isBroken(use(61, 70, revision: 6, isLocal: true), history()))
        // An attempt to give it may have arrived after it was taken away.
        var doubtful = history()
        doubtful.grants[0].isUncertain = true
        #expect(!isBroken(use(61, 70, revision: 6), doubtful))
    }

    @Test("A5: who has a permission all the time is not refused")
    func refused() {
        #expect(isBroken(use(20, 30, revision: nil), history()))
        #expect(!isBroken(use(5, 30, revision: nil), history()))
        #expect(!isBroken(use(20, 30, revision: nil, isLocal: true), history()))
        #expect(!isBroken(use(61, 70, revision: nil), history()))
        #expect(!isBroken(use(20, 30, revision: nil, user: 1), history()))
    }

    @Test("W20: who has a permission may watch, as soon as a member shows what came behind it")
    func watchRefused() {
        func refused(_ ended: UInt64, by revision: Int64?, isBeyond: Bool = false) -> Bool {
            var watch = use(
                20, ended, revision: nil, isBeyond: isBeyond, isLocal: true)
            watch.refusedRevision = revision
            return isBroken(watch, history())
        }
        #expect(refused(30, by: 3))
        #expect(!refused(30, by: 2))
        #expect(!refused(30, by: nil))
        #expect(!refused(30, by: 3, isBeyond: true))
        #expect(!refused(50, by: 3))
    }

    @Test("A3, A4: a login needs the password, and ends when checking is switched off, or unused")
    func logins() {
        func isDoubted(_ asked: UInt64, _ ended: UInt64, isForged: Bool = false) -> Bool {
            var told = history()
            told.authDisabledPeriods.append((100, 110, 4))
            told.suspectLogins = [
                GrantHistory.SuspectLogin(
                    user: 0, requestedAt: asked, ended: ended, hasWrongPassword: isForged)
            ]
            return !GrantChecker.check(told).isEmpty
        }
        #expect(isDoubted(20, 99))
        #expect(isDoubted(111, 200))
        #expect(!isDoubted(20, 100))
        #expect(!isDoubted(110, 200))
        #expect(!isDoubted(111, 111 + 300_000_000))
        #expect(isDoubted(105, 106, isForged: true))
    }

    @Test("A1: nothing is held against permissions while checking is off")
    func unchecked() {
        var open = history()
        open.authDisabledPeriods.append((20, 25, 4))
        #expect(!isBroken(use(22, 30, revision: 3, user: 1), open))
        #expect(isBroken(use(26, 30, revision: 3, user: 1), open))
        // A member that lags may not have heard that it is on again.
        #expect(!isBroken(use(26, 30, revision: 4, user: 1, isLocal: true), open))
        #expect(isBroken(use(26, 30, revision: 5, user: 1, isLocal: true), open))
    }
}
