"""commands.py: the power fails while a command writes files, or directly after its exit status 0.

Belongs here: what that status promises. Never here: disk errors during these commands (interrupted.py).
"""

from __future__ import annotations

import shutil
from dataclasses import dataclass

from migration import martlet, restore_flags
from power import host
from power.checks import ClusterCheck, OutputCheck
from power.rig import Crash, Rig


@dataclass
class RepeatCheck:
    """A command that writes a data directory. If it was interrupted, the operator runs it again."""

    arguments: tuple[object, ...]

    def __call__(self, rig: Rig, crash: Crash) -> None:
        if not crash.is_after_phase:
            martlet(*self.arguments, status=None)  # It refuses if only its exit was missing.
        ClusterCheck()(rig, crash)


def run(rig: Rig) -> None:
    [member] = rig.create_cluster(1)
    store = rig.create_host("backups").root
    endpoints = f"--endpoints={member.url}"

    def change() -> int:
        rig.write_small(10)
        rig.write_large(1)
        return rig.ledger.revisions.newest(rig.now)

    def restart(*flags: str) -> None:
        rig.stop(member)
        member.flags = [*rig.cluster.flags, *flags]
        rig.start()

    rig.start()
    for command in ("now", "check"):
        archive = store / command
        restart(f"--martlet-backup-dir={archive}", "--martlet-backup-continuous")
        with rig.phase(f"backup {command}", OutputCheck(archive, change(), is_archive=True)):
            martlet("backup", command, endpoints)
    restart()
    revision = change()
    with rig.phase("snapshot save", OutputCheck(store / "saved.db", revision)):
        martlet("snapshot", "save", store / "saved.db", endpoints)
    rig.stop(member)
    with rig.phase("export", OutputCheck(store / "exported.db", revision)):
        martlet("export", member.data_dir, f"--output={store}/exported.db")
    shutil.rmtree(member.data_dir)
    host.run("sync", "--file-system", member.data_dir.parent)
    restore = ("snapshot", "restore", store / "saved.db", "--bump-revision=0", *restore_flags(member))
    with rig.phase("snapshot restore", RepeatCheck(restore), weight=2):
        martlet(*restore)
    rig.start()
    change()
    member.kill()
    recover = ("recover", "--yes", "--bump-revision=0", f"--data-dir={member.data_dir}")
    with rig.phase("recover", RepeatCheck(recover), weight=2):
        martlet(*recover)
    rig.explore()
