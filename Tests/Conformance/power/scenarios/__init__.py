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
    "three": Scenario(partial(members.lifetime, size=3), 90, "three members: bootstrap, writes, checkpoints, restarts"),
    "leader-errors": Scenario(partial(errors.run, role="leader"), 18, "disk errors and corruption on a leader"),
    "follower-errors": Scenario(partial(errors.run, role="follower"), 18, "the same on a follower"),
    "single-errors": Scenario(partial(errors.run, role="single"), 24, "the same on a single node"),
    "snapshot": Scenario(members.snapshot, 18, "a snapshot installation"),
    "snapshot-errors": Scenario(interrupted.snapshot, 10, "disk errors during a snapshot installation"),
    "migration-errors": Scenario(interrupted.migration, 24, "disk errors during an in-place migration"),
    "backup-errors": Scenario(interrupted.backup, 24, "disk errors during backups"),
    "one": Scenario(partial(members.lifetime, size=1), 130, "a single node, as in three"),
    "staggered": Scenario(members.staggered, 30, "a leader or follower fails and returns before the others fail"),
    "delayed": Scenario(members.delayed, 24, "isolated writes that a follower saves late"),
    "membership": Scenario(members.membership, 24, "member add, the new member's first start, member remove"),
    "migration-three": Scenario(partial(members.migration, size=3), 20, "the in-place migration of three etcd members"),
    "migration-one": Scenario(partial(members.migration, size=1), 36, "the same of a single node"),
    "standby-three": Scenario(partial(standby.following, size=3), 16, "a standby copies and follows an etcd"),
    "standby-one": Scenario(partial(standby.following, size=1), 40, "the same with a single node"),
    "promotion": Scenario(standby.planned_promotion, 18, "the planned promotion of three members"),
    "forced-promotion": Scenario(standby.forced_promotion, 24, "the forced promotion of a single node"),
    "commands": Scenario(commands.run, 48, "snapshot save and restore, export, recover, backup now and check"),
    "two-disks": Scenario(members.two_disks, 36, "a single node with --wal-dir on another disk"),
}
