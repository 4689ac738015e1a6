"""test_rejoin_spelling.py: an emptied member with --martlet-members returns under another spelling of its peer URL.

Belongs here: the result and its remedy. Never here: rejoining under the same URL (test_members.py).
"""

from __future__ import annotations

import subprocess

import pytest

from automatic_members import Town, voters
from cluster import Cluster, wait_until
from migration import tool
from server import binary

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]


def test_another_spelling_evicts_nobody_and_the_advice_restores_the_vote(tmp_path):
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
        lost.flags = [*hosts.flags, f"--initial-advertise-peer-urls={spelled}"]
        lost.start()
        assert old in [row.ID for row in cluster.client(first).members().members]
        advice = f"etcdctl member remove {old:x}"
        assert advice in lost.log()
        status = [binary(), "status", f"--endpoints={first.endpoint}", "--timeout=10s"]
        wait_until(lambda: advice in subprocess.run(status, capture_output=True, text=True, check=False).stdout,
                   "status names the command")
        removal = [tool("etcdctl-3.5"), *advice.split()[1:], f"--endpoints={first.endpoint}"]
        wait_until(lambda: subprocess.run(removal, check=False).returncode == 0, "the command succeeds")
        hosts.wait_roles(**voters(0, 1, 2))
        assert cluster.client(lost).get(b"kept").value == b"1"
