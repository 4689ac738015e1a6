"""migration.py: the actions that move the writes from an etcd to the cluster, and back.

Belongs here: the manual's steps for them. Never here: creating the standby (members.py).
"""

from __future__ import annotations

import re

from .catalog import ALL_UP, PRIMARY, UPGRADED, Need, action
from .source import Source
from .world import World


@action(Need(lambda world: world.role == "following"), ALL_UP, weight=2)
def forward(world: World) -> None:
    world.require(world.attempt(world.any_member(), "forward", "on", "--yes"))
    world.role = "forwarding"


@action(Need(lambda world: world.role != "primary", "rollback"), ALL_UP)
def promote(world: World) -> None:
    done = world.attempt(world.any_member(), "promote", "--quiet-period=1s")
    if "already promoted" not in done.stderr:
        world.require(done)
    world.note("etcd stops.")
    world.source.process.kill()
    world.role = "primary"


# The members have no login for an etcd with users.
@action(Need(lambda world: not world.has_users), PRIMARY, UPGRADED, ALL_UP, weight=2)
def rollback(world: World) -> None:
    """The command is interrupted once it has saved the snapshot, and is repeated on any member."""
    world.source = world.source or Source(world.site)
    snapshot = world.new_file("back")
    words = ["rollback", "--yes", f"--etcd={world.source.url}", f"--output={snapshot}"]
    plan = world.must(world.any_member(), *words, "--dry-run").stdout

    def unsaved() -> str | None:
        done = world.run(world.any_member(), *words, seconds=5)
        return None if snapshot.exists() else done.stderr or "It hangs."
    world.expect("4: martlet rollback saves a snapshot", unsaved, is_fatal=True)
    world.note("etcd starts from that snapshot.")
    world.source.restore(snapshot, re.findall(r"--initial-cluster-token=(\S+)", plan)[0])
    world.must(world.any_member(), *words)
    world.role, world.has_source = "forwarding", True
