"""test_peer_replacement.py: a peer connection is kept until its replacement is open.

Belongs here: short outages under fast failover. Never here: long partitions (test_cluster_faults.py).
The tests are timed because an outage must end before the idle timeout closes the connections.
"""

from __future__ import annotations

import re
import subprocess
import time

import grpc
import pytest

from cluster import Cluster, wait_until
from launch.certs import make_cluster_certificates
from launch.network import SUBNETS

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns, pytest.mark.timed]


def drop(member, *matches):
    """Makes the member's host drop the packets that arrive and match."""
    rules = "".join(f"{match} drop; " for match in matches)
    table = f"table inet test {{ chain input {{ type filter hook input priority 0; {rules}}}; }}"
    subprocess.run([*member.launcher, "nft", "-f", "-"], input=table, text=True, check=True)


def wait_for_writes(cluster):
    def accepts_write(member):
        try:
            with cluster.connect(member, 2) as client:
                return client.put(b"probe", b"1")
        except grpc.RpcError:
            return None

    wait_until(lambda: all(map(accepts_write, cluster.members)), "all members accept writes", 20)


@pytest.mark.parametrize("obstacle", ["expired certificates", "firewall"])
def test_short_outages_close_no_connection_that_cannot_be_reopened(tmp_path, obstacle):
    hosts = [f"198.18.{subnet}.{node}" for subnet in SUBNETS[:40] for node in (1, 2, 3)]
    certificates = make_cluster_certificates(tmp_path, hosts)
    with Cluster(3, certificates=certificates, network=True, fast_failover=True) as cluster:
        # A member that was started before its peers may still be dialing them.
        wait_for_writes(cluster)
        wait_until(lambda: all(len(peer_sockets(cluster, m)) == 8 for m in cluster.members), "all links are up")
        if obstacle == "firewall":
            for member in cluster.members:
                drop(member, f"tcp dport {member.peer_port} tcp flags == syn")
        else:
            certificates.peer.replace_by(certificates.expired)
            time.sleep(1.2)  # Members look for changed certificates once per second.
        for _ in range(2):
            reign = cluster.reign()
            cluster.network.isolate(cluster.leader())
            time.sleep(1)
            cluster.network.heal()
            wait_for_writes(cluster)
            assert cluster.reign() != reign


def peer_sockets(cluster, member):
    """The local and remote port of each of the member's established peer connections."""
    table = subprocess.run([*member.launcher, "ss", "-Htn", "state", "established"],
                           capture_output=True, text=True, check=True).stdout
    ports = {str(each.peer_port) for each in cluster.members}
    return [pair for pair in re.findall(r":(\d+) +\S+:(\d+)", table) if ports & set(pair)]


def test_connections_that_a_firewall_has_forgotten_are_replaced_before_they_time_out():
    with Cluster(3, network=True, fast_failover=True) as cluster:
        wait_until(lambda: all(len(peer_sockets(cluster, m)) == 8 for m in cluster.members), "all links are up")
        leader = cluster.members[cluster.leader()]
        drop(leader, *(f"tcp dport {local} tcp sport {remote}" for local, remote in peer_sockets(cluster, leader)))
        for member in cluster.members:
            wait_until(lambda member=member: "a new connection replaced it" in member.whole_log(),
                       f"{member.name} replaces a connection", 20)
        wait_for_writes(cluster)
