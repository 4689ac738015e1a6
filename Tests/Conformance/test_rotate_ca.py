"""test_rotate_ca.py: `martlet cert rotate-ca` on a cluster under load, with its commands in any order.

Belongs here: the steps, their refusals and resumption. Never here: the other certificate commands (test_init.py).
"""

from __future__ import annotations

import random
import shutil

import grpc
import pytest

from client import Client
from cluster import wait_until
from init_hosts import files
from migration import martlet
from traffic import reconnecting_writers

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

STEPS = ["trust", "issue", "retire", "finish"]


def rotate(hosts, *words, folder=None):
    return martlet("cert", "rotate-ca", *words, "--dir", folder or hosts.out, status=None)


def take_step(hosts, *words):
    """Retries, because a trial connection can time out on a busy machine."""
    wait_until(lambda: rotate(hosts, *words, "--clients-updated").returncode == 0, words[0])


def load(hosts):
    return reconnecting_writers(hosts.all, hosts.client)


def restart_all(hosts):
    for host in hosts.all:
        host.stop(kill=True)
    for host in hosts.all:
        host.start()
    wait_until(lambda: all(map(hosts.accepts_write, hosts.all)), "all members serve")


def test_each_step_waits_for_the_last_member_and_no_request_fails(hosts):
    old = files(hosts.out)
    with load(hosts):
        for step, following in zip(STEPS, STEPS[1:], strict=False):
            take_step(hosts, step)
            assert f"rotate-ca {following}" in rotate(hosts).stdout
            for host in hosts.all[:2]:
                hosts.copy_certificates(host)
            before = files(hosts.out)
            assert "n2: it has an earlier" in rotate(hosts, following, "--clients-updated").stderr
            assert rotate(hosts, step).returncode == 0
            assert files(hosts.out) == before
            hosts.copy_certificates(hosts.all[2])
        take_step(hosts, "finish")
    take_step(hosts, "finish")
    new = files(hosts.out)
    (hosts.out / "n0/ca.pem").write_bytes(old["n0/ca.pem"])
    martlet("cert", "renew", "n0", "--dir", hosts.out)
    assert files(hosts.out)["n0/ca.pem"] == new["n0/ca.pem"]
    assert all(new[name] != old[name] for name in ("ca/ca.key", "n0/member.key"))
    restart_all(hosts)
    retired = grpc.ssl_channel_credentials(new["admin/ca.pem"], old["admin/client.key"], old["admin/client.pem"])
    with Client(f"{hosts.all[0].address}:2379", credentials=retired, seconds=3) as client, pytest.raises(grpc.RpcError):
        client.put(b"k")


@pytest.mark.parametrize("seed", [
    0, *(pytest.param(seed, marks=pytest.mark.target("restarts")) for seed in range(1, 12))])
def test_no_order_of_commands_breaks_the_cluster(hosts, seed):
    chance = random.Random(seed)
    for number in range(20):
        with load(hosts):
            assert hosts.can_stop(chance.choice(hosts.all), "--wait=40s").returncode == 0
            actions = chance.choices([*STEPS, *hosts.all, *hosts.all, "renew", "add-client"], k=20)
            for index, action in enumerate(actions):
                if action in hosts.all:
                    hosts.copy_certificates(action)
                elif action in STEPS:
                    assert rotate(hosts, action, "--clients-updated").returncode in (0, 1)
                else:
                    martlet("cert", action, *[f"c{number}-{index}"] * (action != "renew"), "--dir", hosts.out)
        restart_all(hosts)
        if list(hosts.out.glob("ca/retired-*")):
            martlet("cert", "list", "--dir", hosts.out)
            return
    pytest.fail("no rotation was completed")


def test_an_interrupted_step_is_resumed_and_a_stale_directory_is_refused(hosts, tmp_path):
    stale = shutil.copytree(hosts.out, tmp_path / "stale")
    take_step(hosts, "trust")
    for host in hosts.all:
        hosts.copy_certificates(host)
    assert "out of date" in rotate(hosts, "trust", folder=stale).stderr
    assert "add --clients-updated" in rotate(hosts, "issue").stderr
    take_step(hosts, "issue", "--new-client-keys")
    # As if the command had been killed between a key and its certificate.
    shutil.copy(stale / "admin/client.pem", hosts.out / "admin")
    for words in [], ["retire", "--clients-updated"]:
        assert "copy none yet" in rotate(hosts, *words).stderr
    take_step(hosts, "issue")
    assert files(hosts.out)["admin/client.key"] != files(stale)["admin/client.key"]
    for host in hosts.all:
        hosts.copy_certificates(host)
    hosts.all[2].stop()
    assert "n2: it does not respond" in rotate(hosts, "retire", "--clients-updated").stderr
    hosts.all[2].start()
    take_step(hosts, "retire")
