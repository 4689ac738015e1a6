"""catalog.py: how an action is declared, and which variants actions have.

Belongs here: names, and what an action needs first. Never here: what an action does.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .world import World

VARIANTS = {
    "write-once-bucket": "The store refuses to replace or delete an object.",
    "virtual-hosted-bucket": "The store refuses path-style requests.",
    "backup-keep": "The operator limits the number of scheduled backups.",
    "wrong-recovery-key": "The operator verifies the backups with a former or an unrelated key.",
    "rehearsal-with-flags": "The host of a rehearsal has the bucket in its flags.",
    "read-only-restore": "The restore uses an access key that may not write.",
    "older-settings": "The restored point is older than the backup settings.",
    "second-restore": "A restore of the newest state follows one to an earlier point.",
    "return-without-archive": "A replaced cluster returns, and the bucket has only scheduled backups.",
    "second-address": "A host is reached at the second of its addresses.",
    "floating-address": "A host's connections leave from an address that comes and goes.",
    "nat": "A host is reached at the public address of a NAT.",
    "ipv6": "All members have IPv6 addresses.",
    "temporary-address": "A host's connections leave from a temporary IPv6 address.",
    "san": "Applications know the cluster by the name of a load balancer.",
    "early-join": "A host joins while the only member is starting.",
    "no-reload": "An application reads its certificate only when it starts.",
    "no-timer": "An application has no daily renewal.",
    "forgotten-restart": "The operator finishes a rotation without restarting the applications.",
    "member-down": "A member fails just before a command that needs all of them.",
    "power-cut": "The member on a host is killed together with the operator's command.",
    "scheduled-only": "The bucket gets scheduled backups, and no archive.",
    "earlier-point": "A restore from the archive names a revision.",
    "from-etcd": "The cluster is created as a standby of an etcd.",
    "old-release": "The cluster is created with the old release.",
}
# The cases of RestoreBug.swift.
PLANTED_BUGS = ["ownKeysAdded", "copyFollowsFlags", "replacedPreferred"]


class Need(NamedTuple):
    """A condition of an action. A seed that has chosen the action first takes the step `remedy`, if there is one."""

    holds: Callable[[World], object]
    remedy: str | None = None


class Action(NamedTuple):
    run: Callable[[World], None]
    needs: tuple[Need, ...]
    weight: float


ACTIONS: dict[str, Action] = {}


def action(*needs: Need, weight: float = 1) -> Callable[[Callable[[World], None]], Callable[[World], None]]:
    def declare(run: Callable[[World], None]) -> Callable[[World], None]:
        ACTIONS[run.__name__.replace("_", "-")] = Action(run, needs, weight)
        return run
    return declare


# The old release has known faults, so only actions without this need run before the upgrade is finished.
UPGRADED = Need(lambda world: not world.outdated(), "upgrade")
ALL_UP = Need(lambda world: not world.down(), "return-host")
THREE = Need(lambda world: len(world.members) >= 3, "join")
APPLICATION = Need(lambda world: world.applications, "issue")
RESUMED = Need(lambda world: not world.is_paused, "resume")
ENCRYPTED = Need(lambda world: world.recovery_keys, "encrypt")
BUCKET = Need(lambda world: "backup-s3" in world.settings, "bucket")
PRIMARY = Need(lambda world: world.role == "primary", "promote")
