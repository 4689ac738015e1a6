"""test_standby_upgrade.py: a standby follows a rolling upgrade of three etcd members under writes, and harms none.

Belongs here: sources whose members run different releases. The slow test continues through the etcd servers that
ETCD_3_6 and ETCD_3_7 name. Never here: a source of one release (test_standby.py), upgrades of Martlet
(test_rolling_upgrade.py).
"""

from __future__ import annotations

import itertools
import os
from contextlib import ExitStack, suppress
from pathlib import Path

import grpc
import pytest
import requests

from auth import READWRITE, Auth
from cluster import Cluster, wait_until
from migration import events, everything, fill, leases, serving, tool
from scrape import Scrape
from standbys import FAST, repeating, state, wait_following
from targets import needs

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


def auth_status_calls(member):
    return sum(count for name, count in Scrape(member).samples.items()
               if name.startswith("grpc_server_started_total") and '"AuthStatus"' in name)


def cluster_version(member):
    return requests.get(f"{member.url}/version", timeout=20).json()["etcdcluster"]


def users_and_roles(client):
    auth = Auth(client)
    return {name: auth.user(name) for name in auth.users()}, {name: auth.role(name) for name in auth.roles()}


class FollowedEtcd:
    """etcd 3.4 and its standby, which uses only the member that is upgraded first."""

    def __init__(self, stack):
        self.cluster = stack.enter_context(Cluster(3, start=False, flags=("--bcrypt-cost=4",)))
        for member in self.cluster.members:
            member.executable = tool("etcd-3.4")
            member.start(wait=False)
        self.cluster.wait_agreed(self.cluster.members)
        self.first, self.theirs = self.cluster.members[0], self.cluster.client(0)
        fill(self.theirs, 150)
        Auth(self.theirs).make("app", "secret", (READWRITE, b"/app"))
        self.standby, self.ours = stack.enter_context(serving(flags=(f"--martlet-standby-of={self.first.url}", FAST)))
        wait_following(self.standby)
        self.numbers = itertools.count()
        self.writers = [stack.enter_context(self.cluster.connect(member, 1)) for member in self.cluster.members]

    def write(self):
        number = next(self.numbers)
        with suppress(grpc.RpcError):
            self.writers[number % 3].put(b"/load/%d" % (number % 20), b"%d" % number)

    def wait(self, condition, what):
        def holds():
            for server in (*self.cluster.members, self.standby):
                server.check_alive()
            with suppress(grpc.RpcError):
                return condition()
        return wait_until(holds, what)

    def check_following(self):
        """Waits until the standby has compared its keys, and has copied new writes and a new role."""
        role = f"role-{next(self.numbers)}"
        revision = self.wait(self.theirs.revision, "a read of etcd")
        self.wait(lambda: role in Auth(self.theirs).roles() or Auth(self.theirs).add_role(role), "a new role")
        self.wait(lambda: state(self.standby)["compared_revision"] > revision, "a comparison of later writes")
        self.wait(lambda: role in Auth(self.ours).roles(), "the new role on the standby")

    def upgrade(self, release, executable):
        for member in self.cluster.members:
            member.stop()
            # etcd 3.4 panics when it applies that call's log entry, also after a restart.
            if release == "3.5":
                assert not any(map(auth_status_calls, self.cluster.running))
            member.executable = executable
            member.start(wait=False)
            self.cluster.wait_agreed(self.cluster.members)
            self.check_following()
        self.wait(lambda: cluster_version(self.first) == f"{release}.0", f"cluster version {release}")
        self.check_following()
        # This also shows that the metric counts the call.
        self.wait(lambda: auth_status_calls(self.first), "a call of AuthStatus, which is now safe")


def follow_upgrades(executables):
    with ExitStack() as stack:
        etcd = FollowedEtcd(stack)
        theirs, ours, first = etcd.theirs, etcd.ours, etcd.theirs.revision()
        with repeating(etcd.write):
            for release, executable in executables.items():
                etcd.upgrade(release, executable)
        last = theirs.put(b"/end").header.revision
        etcd.wait(lambda: ours.revision() == last, "the last revision on the standby")
        assert everything(ours) == everything(theirs)
        assert events(ours, first, last) == events(theirs, first, last)
        assert leases(ours) == leases(theirs)
        assert users_and_roles(ours) == users_and_roles(theirs)
        assert state(etcd.standby)["phase"] == "following"


def test_it_follows_an_upgrade_from_3_4_to_3_5():
    follow_upgrades({"3.5": tool("etcd-3.5")})


@pytest.mark.target("later-etcd")
@needs("ETCD_3_6")
def test_it_follows_upgrades_to_later_releases():
    later = {"3.6": os.environ["ETCD_3_6"], "3.7": os.environ.get("ETCD_3_7")}
    follow_upgrades({"3.5": tool("etcd-3.5")} | {name: Path(path).resolve() for name, path in later.items() if path})
