"""test_status_advice.py: `martlet status` names the true cause, and its fixes work when pasted.

Belongs here: faults that resemble others. Never here: restart checks (test_can_stop.py).
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path

import grpc
import pytest

from cluster import wait_until
from hosts import running_hosts
from migration import martlet, tool
from server import binary
from status import finding, healthy, status

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

DAY = 86_400


def with_clock(folder, seconds, *words):
    """Runs martlet with a shifted wall clock, and returns its output."""
    library, source = folder / "wrong_clock.so", Path(__file__).with_name("wrong_clock.c")
    subprocess.run([shutil.which("cc") or "clang", "-shared", "-fPIC", "-o", library, source], check=True)
    (folder / "shift").write_text(str(seconds))
    environment = os.environ | {"LD_PRELOAD": str(library), "WRONG_CLOCK": str(folder / "shift")}
    return subprocess.run([binary(), *words], env=environment, capture_output=True, text=True, check=False).stdout


@pytest.mark.parametrize("client_port", [2379, 2479])
def test_the_fix_for_a_moved_member_heals_it(hosts, client_port):
    moved = hosts.all[2]
    moved.stop()
    moved.set("ETCD_LISTEN_PEER_URLS", f"https://{moved.address}:2480")
    moved.set("ETCD_INITIAL_ADVERTISE_PEER_URLS", "https://n2.test:2480")
    for variable in "ETCD_LISTEN_CLIENT_URLS", "ETCD_ADVERTISE_CLIENT_URLS":
        moved.set(variable, f"https://{moved.address}:{client_port}")
    moved.start()
    flags = [f"--endpoints=https://{hosts.all[0].address}:2379", *hosts.flags[1:]]
    text, document = finding("peer-url", *flags)
    assert not re.search("empty|rejoin", str(document["findings"]))
    words = shlex.split(re.search('"etcdctl (.*?)"', text)[1])
    subprocess.run([tool("etcdctl-3.5"), *flags, "--command-timeout=30s", *words], check=True)
    healthy(*flags, "--ignore=leader-changes")


def test_the_fix_for_a_lost_quorum_names_the_data_directory(tmp_path):
    # The host names contain words of other failures' messages, which must not change the diagnosis.
    with running_hosts(tmp_path, domain="keycloak.certificate.scheme.dns.test") as hosts:
        for host in hosts.all[1:]:
            host.stop(kill=True)
        finding("member-down", *hosts.flags, saying="n1 is down or unreachable: connection refused")
        finding("quorum-lost", *hosts.flags, saying=f"recover --data-dir={hosts.all[0].disk}/data")
        assert len(martlet("shell", "--local", *hosts.flags, ".cluster").stdout.splitlines()) == 3


def test_dropped_large_packets_are_no_one_way_partition(hosts):
    name = healthy(*hosts.flags, "--ignore=leader-changes")["leader"]
    victim, *peers = sorted(hosts.all, key=lambda host: host.name == name)
    for peer in peers:
        victim.filter(f"ip saddr {peer.address} meta length > 1200 drop")
    wait_until(lambda: "path MTU" in str(status(*hosts.flags)["findings"]), "the idle cluster shows the cause")
    # The write times out if the victim has become the leader; its packets are dropped in either case.
    with hosts.client(peers[-1]) as client, suppress(grpc.RpcError):
        client.put(b"large", os.urandom(100_000))
    assert "One-way" not in str(finding("partition", *hosts.flags, saying="large packets")[1])


def test_a_dead_link_is_not_called_connected(hosts):
    hosts.network.cut(1, 2)
    hosts.network.cut(2, 1)
    document = status(*hosts.flags, "--timeout=20s")
    _, second, third = document["members"]
    assert [link["connected"] for link in second["links"] if link["to"] == third["id"]] == [False]
    assert "partition" in [each["id"] for each in document["findings"]]


def test_members_with_expired_certificates_are_not_told_to_bootstrap(hosts, tmp_path):
    for host in hosts.all:
        host.stop(kill=True)
    with_clock(tmp_path, -10 * DAY, "cert", "renew", "n0", "n1", "n2", "--days=1", "--dir", hosts.out)
    for host in hosts.all:
        hosts.copy_certificates(host)
        host.start()
    text, _ = finding("unreachable", *hosts.flags, saying="peer certificate there expired")
    assert "cert renew" in text
    assert "bootstrap" not in text


def test_the_commands_own_certificate_and_clock(hosts, tmp_path):
    for days in -100, 1000:
        output = with_clock(tmp_path, days * DAY, "status", "--timeout=20s", *hosts.flags)
        assert "but the member's shows" in output
        assert "cert renew" not in output
    martlet("cert", "renew", "admin", "--days=3", "--dir", hosts.out)
    finding("certificate-expiry", *hosts.flags, saying="admin/client.pem expires in")


def test_leader_changes_survive_restarts_and_name_a_replaced_member(hosts):
    name = healthy(*hosts.flags)["leader"]
    former = next(host for host in hosts.all if host.name == name)
    former.stop(kill=True)
    shutil.rmtree(former.disk / "data")
    former.start()
    wait_until(lambda: hosts.accepts_write(former), "it has rejoined")
    for host in hosts.all:
        host.stop()
    for host in hosts.all:
        host.start()
    changes = healthy(*hosts.flags, "--ignore=leader-changes")["leader_changes"]
    assert (f"{name} (replaced)", "connection-closed") in [(each["from"], each["cause"]) for each in changes]
