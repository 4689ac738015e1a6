// BackupNameTests.swift: the names of scheduled backups, and which backups are removed first.
// Belongs here: decisions by name. Never here: files and schedules (BackupTests.swift).

import Machine
import Testing

@testable import Backup

@Suite struct BackupNameTests {
    @Test("backup: names sort by time, and are read back")
    func names() {
        let name = BackupName(
            clusterID: 0xcdf8_1819_4e3a_8c32,
            at: WallTime(millisecondsSince1970: 1_767_323_045_678), revision: 1234,
            incarnation: 0x5f3a)
        #expect(name.text == "martlet-cdf818194e3a8c32-20260102T030405Z-1234-5f3a.db")
        #expect(BackupName(name.text) == name)
        let former = BackupName("martlet-cdf818194e3a8c32-20260102T030405Z-1234.db")
        #expect(former?.incarnation == 0 && former?.revision == 1234)
        let later = BackupName(
            clusterID: 1, at: WallTime(millisecondsSince1970: 1_767_323_046_000), revision: 1)
        #expect(name < later)
        for other in [
            "", "martlet.db", "martlet-1-2-3.db", "martlet-x-20260102T030405Z-1.db",
            "martlet-1-20260102T030405Z--1.db", "martlet-1-20260102T030405Z-1-0.db",
            name.text + ".part", "x" + name.text,
        ] {
            #expect(BackupName(other) == nil, "\(other)")
        }
    }

    @Test(
        "backup: after a clock error the newest backup is kept, and future-dated ones are deleted first"
    )
    func wrongClock() {
        func made(_ seconds: Int64) -> BackupName {
            BackupName(
                clusterID: 1, at: WallTime(millisecondsSince1970: seconds * 1000), revision: 1)
        }
        let old = [made(100), made(200), made(300)]
        let now = made(400)
        let future = [made(9_000_000), made(9_100_000)]
        func surplus(_ names: [BackupName], keep: Int) -> [BackupName] {
            BackupWriter.surplus(names, keep: keep, created: now, now: now)
        }
        #expect(surplus(old + [now], keep: 4) == [])
        #expect(surplus(old + [now], keep: 2) == Array(old[..<2]))
        #expect(surplus([now] + future, keep: 2) == Array(future[..<1]))
        #expect(surplus(old + [now] + future, keep: 3) == future + old[..<1])
        #expect(surplus([now] + future, keep: 1) == future)
    }

    @Test("backup: the backups of a member that lags behind do not replace the highest revision")
    func laggingMember() {
        let names = [(1, 12), (2, 12), (3, 2), (4, 2)].map { (second: Int64, revision: Int64) in
            BackupName(
                clusterID: 1, at: WallTime(millisecondsSince1970: second * 1000),
                revision: revision)
        }
        #expect(
            BackupWriter.surplus(names, keep: 1, created: names[3], now: names[3]) == [
                names[0], names[2],
            ])
        #expect(BackupWriter.surplus(names, keep: 2, created: nil, now: names[3]) == [names[0]])
    }
}
