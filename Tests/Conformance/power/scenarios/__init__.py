"""scenarios: what the members do while their disks record.

Belongs here: the list of scenarios, and each one's share of the crash states. Slow ones come first, so that a run does
not end with one of them alone.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from power.rig import Rig
from power.scenarios import commands, errors, interrupted, members, standby


@dataclass
class Scenario:
    run: Callable[[Rig], None]
    share: int
    summary: str


CONTROL = "no-fsync"
SCENARIOS = {
    CONTROL: Scenario(members.without_fsync, 0, "the negative control: --unsafe-no-fsync must lose a write"),
    "three": Scenario(partial(members.lifetime, size=3), 60, "three members: bootstrap, writes, checkpoints, restarts"),
    "leader-errors": Scenario(partial(errors.run, role="leader"), 22, "disk errors and corruption on a leader"),
    "follower-errors": Scenario(partial(errors.run, role="follower"), 22, "the same on a follower"),
    "single-errors": Scenario(partial(errors.run, role="single"), 24, "the same on a single node"),
    "snapshot": Scenario(members.snapshot, 15, "a snapshot installation"),
    "snapshot-errors": Scenario(interrupted.snapshot, 8, "disk errors during a snapshot installation"),
    "migration-errors": Scenario(interrupted.migration, 24, "disk errors during an in-place migration"),
    "backup-errors": Scenario(interrupted.backup, 24, "disk errors during backups"),
    "one": Scenario(partial(members.lifetime, size=1), 160, "a single node, as in three"),
    "staggered": Scenario(members.staggered, 24, "a leader or follower fails and returns before the others fail"),
    "delayed": Scenario(members.delayed, 18, "isolated writes that a follower saves late"),
    "membership": Scenario(members.membership, 18, "member add, the new member's first start, member remove"),
    "migration-three": Scenario(partial(members.migration, size=3), 15, "the in-place migration of three etcd members"),
    "migration-one": Scenario(partial(members.migration, size=1), 48, "the same of a single node"),
    "standby-three": Scenario(partial(standby.following, size=3), 12, "a standby copies and follows an etcd"),
    "standby-one": Scenario(partial(standby.following, size=1), 54, "the same with a single node"),
    "promotion": Scenario(standby.planned_promotion, 15, "the planned promotion of three members"),
    "forced-promotion": Scenario(standby.forced_promotion, 36, "the forced promotion of a single node"),
    "commands": Scenario(commands.run, 60, "snapshot save and restore, export, recover, backup now and check"),
    "two-disks": Scenario(members.two_disks, 45, "a single node with --wal-dir on another disk"),
}
