"""test_rejoin_spelling.py: an emptied member with --martlet-members returns under another spelling of its peer URL.

Belongs here: which member it replaces. Never here: rejoining under the same URL (test_members.py).
"""

from __future__ import annotations

import pytest

from cluster import Cluster
from test_members import Town, voters

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]


@pytest.mark.parametrize("name", ["n2", "other"])
def test_another_spelling_replaces_only_the_member_of_the_same_name(tmp_path, name):
    with Cluster(0, start=False) as cluster:
        hosts = Town(cluster, tmp_path, places=3)
        hosts.start(0, 1, 2)
        assert hosts.found(0, 1, 2).returncode == 0
        cluster.wait_agreed(hosts.members)
        first, _, lost = hosts.members
        cluster.client(first).put(b"kept", b"1")
        old = cluster.member_id(lost)
        lost.kill()
        lost.wipe()
        # The C library resolves this short form of the address without a name server.
        spelled = lost.peer_url.replace("127.0.0.", "127.")
        lost.flags = [*hosts.flags, f"--name={name}", f"--initial-advertise-peer-urls={spelled}"]
        lost.start()
        assert cluster.client(lost).get(b"kept").value == b"1"
        rows = cluster.client(first).members().members
        if name == "other":
            assert old in [row.ID for row in rows]
            return
        assert len(rows) == 3
        assert old not in [row.ID for row in rows]
        hosts.wait_roles(**voters(0, 1, 2))
        lost.stop()
        lost.start()
        assert cluster.client(lost).get(b"kept").value == b"1"
