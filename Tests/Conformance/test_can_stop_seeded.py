"""test_can_stop_seeded.py: compares `martlet status --can-stop` with a real restart, under random faults.

Belongs here: the rounds and their oracle, which uses only etcd's API. Never here: single cases (test_can_stop.py).
MARTLET_RESTART_SEEDS=FIRST:END selects the seeds of the long run, `make restarts`.
"""

from __future__ import annotations

import os
import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from hosts import running_hosts
from latent_faults import HARMLESS, LATENT

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]


def eventually(condition, seconds):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            if (result := condition()) is not False:
                return bool(result)
        except grpc.RpcError:
            pass
        time.sleep(0.2)
    return False


def survives_restart(hosts, target, clients, ids, seconds):
    """Whether writes succeed while the member is down, and then through the same member under each leader."""
    others = [host for host in hosts.all if host is not target]
    target.stop()
    if not eventually(lambda: bool(clients[others[0]].put(b"while down")), seconds):
        return False
    target.start()

    def serves_under(leader):
        if not target.is_running:
            return None
        with hosts.client(target, 2) as client:
            status = client.status()
            if status.header.member_id != ids[target]:
                return None
            if status.leader != ids[leader]:
                current = next((clients[host] for host in others if ids[host] == status.leader), client)
                current.move_leader(ids[leader])
                return False
            client.put(b"back", leader.name.encode())
            return client.get(b"back").value == leader.name.encode() and client.status().leader == ids[leader]

    return all(eventually(lambda leader=leader: serves_under(leader), seconds) for leader in hosts.all)


def play(seed, folder):
    chance = random.Random(seed)
    with running_hosts(folder / str(seed)) as hosts:
        clients = {host: hosts.client(host, 2) for host in hosts.all}
        ids = {}
        for host, client in clients.items():
            assert eventually(lambda h=host, c=client: ids.setdefault(h, c.status().header.member_id), 60)
        target = chance.choice(hosts.all)
        # A result from before the faults must not be reused.
        assert hosts.can_stop(target, "--wait=40s").returncode == 0
        names = chance.sample(sorted(HARMLESS), chance.randint(0, 3))
        names += chance.sample(sorted(LATENT), chance.choice([0, 1, 1, 1, 2]))
        chance.shuffle(names)
        applied = []
        for name in names:
            host = chance.choice([target, *hosts.all])
            peer = chance.choice([each for each in hosts.all if each is not host])
            (HARMLESS | LATENT)[name](host, peer)
            applied.append(f"{host.name}: {name} ({peer.name})")
        verdict = hosts.can_stop(target)
        said_yes = verdict.returncode == 0
        # A restart takes about a second. The longer limit only keeps a busy machine from failing the test.
        is_right = survives_restart(hosts, target, clients, ids, 40 if said_yes else 6) == said_yes
        for client in clients.values():
            client.close()
    outcome = f"{'right' if is_right else 'wrong'} {'yes' if said_yes else 'no'}"
    print(f"seed {seed}: {outcome} for {target.name}: {applied}", "" if is_right else verdict.stdout + verdict.stderr,
          flush=True)
    return outcome


@pytest.mark.parametrize("seed", range(6))
def test_a_yes_is_never_wrong(seed, tmp_path):
    assert play(seed, tmp_path) != "wrong yes"


@pytest.mark.target("restarts")
def test_many_rounds(tmp_path):
    seeds = range(*map(int, os.environ.get("MARTLET_RESTART_SEEDS", "0:200").split(":")))
    with ThreadPoolExecutor(6) as pool:
        outcomes = Counter(pool.map(lambda seed: play(seed, tmp_path), seeds))
    print(dict(outcomes))
    assert outcomes["wrong yes"] == 0
    assert outcomes["wrong no"] <= 0.05 * len(seeds)
