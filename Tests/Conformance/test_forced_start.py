"""test_forced_start.py: a forgotten --force-new-cluster does not drop members that are still connected.

Belongs here: the flag under network faults. Never here: its intended use (test_restore.py).
"""

import subprocess
import time

import pytest

from cluster import Cluster, Member, wait_until

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

# The member gives up after 30 s, and decides every 5 s.
DECISION_SECONDS = 45


def run_on(member: Member, script: str) -> None:
    subprocess.run([*member.launcher, "sh", "-ec", script], check=True)


def test_open_connections_count_while_new_ones_fail() -> None:
    with Cluster(3, network=True, flags=("--election-timeout=1000",)) as cluster:
        forced, *others = cluster.members
        forced.stop()
        for other in others:
            run_on(other, f"ip rule add pref 5 to {forced.host} dport {forced.peer_port} prohibit")
        forced.flags.append("--force-new-cluster")
        forced.start(wait=False)
        wait_until(lambda: "a majority can be reached" in forced.log(), "the member waits for the majority")

        run_on(forced, "echo 61000 62000 >/proc/sys/net/ipv4/ip_local_port_range; "
                       "ip rule add pref 5 sport 61000-62000 prohibit")
        time.sleep(DECISION_SECONDS)

        assert "the other members are lost" not in forced.whole_log()
        assert forced.process.poll() is None
