"""sites.py: three members of etcd, and a standby of three that forwards to them.

Belongs here: starting and filling them. Never here: faults (faults.py), clients (side.py).
"""

from __future__ import annotations

import copy
import random
import shutil
from pathlib import Path

from availability.faults import intercept, run
from availability.rig import Rig
from client import op_put
from cluster import Member
from migration import martlet
from status import flags_of


class Sites:
    def __init__(self, rig: Rig, etcd: Path, megabytes: int) -> None:
        self.rig, self.standby, self.source = rig, rig.cluster, copy.copy(rig.cluster)
        self.source.members = [Member(self.source, number, "new") for number in (3, 4, 5)]
        self.disks = {member: intercept(member, "disk") for member in self.source.members}
        for member in self.source.members:
            member.executable, member.token, member.initial_cluster = etcd, "source", self.source.initial_cluster()
            member.start(wait=False)
            rig.cleanup.callback(member.close)
            rig.cleanup.callback(shutil.copy, member.log_path, rig.logs / f"{member.name}.log")
        client = self.source.client(self.source.leader())
        for part in range(megabytes):
            client.txn(success=[op_put(b"/data/%d/%d" % (part, n), random.randbytes(10_000)) for n in range(100)])
        for member in self.standby.members:
            member.flags += [flag.replace("--endpoints", "--of").replace("--", "--martlet-standby-", 1)
                             for flag in flags_of(self.source)]
            # A comparison is then running during most faults.
            member.flags.append("--martlet-standby-compare-interval=1s")
        rig.start()
        rig.wait(lambda: martlet("forward", "on", "--yes", *flags_of(self.standby), status=None).returncode == 0,
                 "forwarding", 600)

    def followed(self) -> Member:
        """The member of etcd to which the standby's leader has the most connections."""
        sockets = run(*self.rig.network.launcher(self.standby.leader()), "ss", "-Htn", "state", "established")
        member = max(self.source.members, key=lambda member: sockets.count(member.endpoint))
        assert member.endpoint in sockets, "the standby's leader has no connection to etcd"
        return member
