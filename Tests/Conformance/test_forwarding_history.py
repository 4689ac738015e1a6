"""test_forwarding_history.py: clients of an etcd and of its forwarding standby see one linearizable store.

Belongs here: kills, partitions, a promotion and a rollback at random, and the check of the recorded calls.
Every write is a transaction that reads its key first, and has a value of its own. Revisions therefore give the only
possible order, and the check is that this order agrees with real time, with each result, and with a watch.
MARTLET_SEED repeats the faults of a run, and ETCD_3_7 names a newer etcd.
"""

from __future__ import annotations

import os
import random
import subprocess
import threading
import time
from bisect import bisect_right
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

import grpc
import pytest

from client import Client, op_put, op_range
from cluster import OPTIONS, Cluster, Member, wait_until
from migration import martlet, tool
from server import binary

pytestmark = pytest.mark.martlet
KEYS = [b"/%d" % number for number in range(4)]


@dataclass
class Call:
    floor: int  # The newest revision that any client had seen when the call began.
    key: bytes
    written: bytes | None
    revision: int
    seen: bytes | None


class Clients:
    def __init__(self, stack, sides):
        self.sides = [[stack.enter_context(Client(member.endpoint, options=OPTIONS)) for member in side]
                      for side in sides]
        self.calls, self.watched, self.errors = [], [], []
        self.floor, self.lock, self.done = 0, threading.Lock(), threading.Event()
        self.threads = [threading.Thread(target=self.repeat, args=(work, number))
                        for number, work in enumerate([self.watch] + [self.call] * 6)]
        self.stack = stack

    def start(self):
        self.stack.callback(self.stop)
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.done.set()
        for thread in self.threads:
            thread.join()

    def see(self, revision):
        with self.lock:
            self.floor = max(self.floor, revision)

    def repeat(self, work, seed):
        choices = random.Random(seed)
        while not self.done.wait(0.01):
            try:
                work(choices.choice(choices.choice(self.sides)), choices)
            except grpc.RpcError as error:
                self.errors.append(error.details())

    def call(self, client, choices):
        floor, key = self.floor, choices.choice(KEYS)
        if choices.randrange(2):
            value = b"%x" % choices.getrandbits(64)
            response = client.txn(success=[op_range(key), op_put(key, value)])
            found = response.responses[0].response_range.kvs
        else:
            client.range(key, revision=floor)
            value, response = None, client.range(key)
            found = response.kvs
        self.see(response.header.revision)
        self.calls.append(Call(floor, key, value, response.header.revision, found[0].value if found else None))

    def watch(self, client, _):
        with suppress(TimeoutError, EOFError), client.watch() as stream:
            stream.request_create(b"/", b"0", start_revision=self.watched[-1][0] + 1 if self.watched else 1)
            for _ in range(50):
                for event in stream.receive(0.5).events:
                    self.watched.append((event.kv.mod_revision, event.kv.key, event.kv.value))
                    self.see(event.kv.mod_revision)

    def progress(self):
        count = len(self.calls)
        wait_until(lambda: len(self.calls) > count + 100, "100 more calls")

    def verify(self, history):
        assert len({value for _, _, value in history}) == len(history), "a write was executed twice"
        assert self.watched == history[:len(self.watched)] and len(self.watched) > len(history) / 2
        assert not [error for error in self.errors if "future revision" in error]
        changes = {key: [(0, None)] + [(at, value) for at, name, value in history if name == key] for key in KEYS}
        revisions = {key: [at for at, _ in changes[key]] for key in KEYS}
        for call in self.calls:
            index = bisect_right(revisions[call.key], call.revision) - 1
            if call.written is None:
                assert call.revision >= call.floor and call.seen == changes[call.key][index][1], call
            else:
                assert call.revision > call.floor and changes[call.key][index] == (call.revision, call.written), call
                assert call.seen == changes[call.key][index - 1][1], call


def history_of(member):
    with Client(member.endpoint) as client, client.watch() as stream:
        count = client.revision() - 1
        stream.create(b"/", b"0", start_revision=1)
        return [(event.kv.mod_revision, event.kv.key, event.kv.value) for event in stream.events(count)]


def start_sites(stack, is_primary=False):
    standby = stack.enter_context(Cluster(3, network=True, start=is_primary))
    source = [Member(standby, number, "new") for number in (3, 4, 5)]
    for member in source:
        stack.callback(member.close)
        member.executable, member.token = Path(os.environ.get("ETCD_3_7") or tool("etcd-3.5")), "source"
        member.initial_cluster = ",".join(f"{other.name}={other.peer_url}" for other in source)
        member.start(wait=False)
    for member in standby.members:
        member.flags.append("--martlet-standby-of=" + ",".join(other.url for other in source))
        if is_primary:
            member.stop()
        member.start(wait=is_primary)
    if is_primary:
        return source, standby
    wait_until(lambda: martlet("forward", "on", f"--endpoints={standby.endpoints}", status=None).returncode == 0,
               "forwarding", 60)
    return source, standby


def disturb(member, network, choices):
    fault = choices.choice(["kill", "isolate", "cut"])
    print(f"{fault} {member.name}")
    if fault == "kill":
        member.kill()
        member.start(wait=False)
        return
    if fault == "isolate":
        network.isolate(member.number)
    else:
        for other in range(3, 6) if member.number < 3 else range(3):
            network.cut(member.number, other)
    time.sleep(choices.uniform(1, 4))
    network.heal()


@pytest.mark.parametrize("faults", [3, pytest.param(20, marks=pytest.mark.target("forwarding"))])
def test_both_sides_see_one_store_through_faults_and_a_promotion(faults):
    seed = int(os.environ.get("MARTLET_SEED") or random.getrandbits(32))
    print(f"MARTLET_SEED={seed}")
    choices = random.Random(seed)
    with ExitStack() as stack:
        source, standby = start_sites(stack)
        clients = Clients(stack, [source, standby.members])
        clients.start()
        for _ in range(faults):
            clients.progress()
            disturb(choices.choice(source + standby.members), standby.network, choices)
        clients.progress()
        promote = ("promote", "--quiet-period=10s", f"--endpoints={standby.endpoints}")
        martlet(*promote, "--wait=0s", status=1)
        clients.sides = clients.sides[1:]
        wait_until(lambda: "can be promoted now" in martlet(*promote, "--dry-run", status=None).stdout, "evidence", 90)
        with subprocess.Popen([binary(), *promote, "--wait=0s"]):
            # The command checks for 1.5 s, and then holds the writes.
            time.sleep(choices.uniform(1.5, 1.65))
            disturb(choices.choice(standby.members), standby.network, choices)
        wait_until(lambda: martlet(*promote, status=None).returncode == 0, "the promotion", 120)
        clients.progress()
        clients.stop()
        standby.wait_agreed()
        history, former = history_of(standby.members[0]), history_of(source[0])
        assert former == history[:len(former)] and len(former) < len(history)
        clients.verify(history)
        print(f"{len(clients.calls)} calls and {len(clients.errors)} errors, {len(former)} of {len(history)} on etcd")


@pytest.mark.parametrize("faults", [1, pytest.param(8, marks=pytest.mark.target("forwarding"))])
def test_clients_see_one_store_through_faults_during_a_rollback(faults):
    seed = int(os.environ.get("MARTLET_SEED") or random.getrandbits(32))
    print(f"MARTLET_SEED={seed}")
    choices = random.Random(seed)
    with ExitStack() as stack:
        # An empty etcd has the first state of any cluster, as a restored one would have a later state.
        source, standby = start_sites(stack, is_primary=True)
        at = f"--endpoints={standby.endpoints}"
        clients = Clients(stack, [standby.members, source])
        both, clients.sides = clients.sides, clients.sides[:1]
        clients.start()
        for _ in range(faults):
            clients.progress()
            with subprocess.Popen([binary(), "rollback", "--yes", at]) as command:
                time.sleep(choices.uniform(0, 3))
                disturb(choices.choice(source + standby.members * 2), standby.network, choices)
                command.kill()
        wait_until(lambda: martlet("rollback", "--yes", at, status=None).returncode == 0, "the rollback", 180)
        clients.sides = both
        clients.progress()
        clients.stop()
        history = history_of(source[0])
        assert history_of(standby.members[standby.leader()])[:len(history)] == history
        clients.verify(history)
