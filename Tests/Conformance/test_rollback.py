"""test_rollback.py: `martlet rollback` with awkward revisions, a slow or wrong etcd, and interruptions.

Belongs here: single nodes. Never here: the page's steps (test_rollback_manual.py), random faults
(test_forwarding_history.py).
"""

import random
import re
import subprocess
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import grpc
import pytest

from auth import ROOT_PASSWORD, Auth, guarded
from balancer import Balancer, DistantBalancer
from client import Client, op_delete, op_put
from cluster import OPTIONS, wait_until
from migration import etcdctl, etcdutl, events, everything, fill, leases, martlet, refused, tool
from schema import pb
from server import Server, binary
from status import finding
from traffic import Traffic

pytestmark = pytest.mark.martlet


class Sides:
    """A node that serves, and `count` etcds that are not restored yet."""

    def __init__(self, stack, folder, count=1, bytes_per_second=0, latency=0):
        self.stack, self.snapshot = stack, folder / "back.db"
        self.etcds = [stack.enter_context(Server(executable=tool("etcd-3.5"), start=False)) for _ in range(count)]
        self.links = [stack.enter_context(DistantBalancer(latency) if latency else Balancer(None, bytes_per_second))
                      for _ in self.etcds]
        self.server = stack.enter_context(Server(["--max-txn-ops=5000"]))
        self.server.flags.append("--martlet-standby-of=" + ",".join(link.endpoint for link in self.links))
        self.server.restart()
        self.ours, self.at = self.client(self.server), f"--endpoints={self.server.url}"

    def client(self, server):
        return self.stack.enter_context(Client(server.endpoint, options=OPTIONS))

    def begin(self):
        """Starts a rollback, and kills its command."""
        with subprocess.Popen([binary(), "rollback", "--yes", self.at], stderr=subprocess.PIPE) as command:
            assert b"Waiting for etcd" in command.stderr.readline()
            command.kill()

    def save(self):
        etcdctl(self.server, "snapshot", "save", str(self.snapshot))

    def restore(self, *flags):
        for etcd in self.etcds:
            etcdutl("snapshot", "restore", self.snapshot, f"--data-dir={etcd.data_dir}")
            etcd.flags += flags
            etcd.start()
        for etcd, link in zip(self.etcds, self.links, strict=True):
            link.point_at(etcd.port)
        return self.client(self.etcds[0])


@pytest.fixture
def make(tmp_path):
    with ExitStack() as stack:
        yield lambda **options: Sides(stack, tmp_path, **options)


def test_every_kind_of_revision_gets_the_same_events_on_etcd(make):
    sides = make()
    ours = sides.ours
    fill(ours, 150)
    ended = ours.grant(600).ID
    sides.save()
    first, lease = ours.revision() + 1, ours.grant(700).ID
    keys = [b"/many/%04d/" % n + b"k" * 200 for n in range(3000)]
    ours.txn(success=[op_put(key, lease=lease if n % 3 == 0 else 0) for n, key in enumerate(keys)])
    ours.revoke(lease)
    ours.txn(success=[op_delete(key) for key in keys[1:1500:3]])
    ours.txn(success=[op_put(b"/a"), op_delete(keys[2000], keys[2900]), op_delete(keys[2]), op_put(b"/b")])
    ours.delete(b"/many/", b"/many0")
    # Once etcd has reordered calls, several of these share a call, and its limit of operations.
    for number in range(400):
        ours.txn(success=[op_put(b"/%d" % ((number * 7 + offset) % 90)) for offset in range(26)])
    ours.put(b"/expired", lease=ours.grant(2).ID)
    wait_until(lambda: not ours.get(b"/expired"), "the expiry")
    ours.revoke(ended)
    ours.grant(800)
    last, expected = ours.put(keys[0], b"again", lease=ours.grant(900).ID).header.revision, leases(ours)
    theirs = sides.restore()
    assert f"at revision {last}," in martlet("rollback", "--yes", sides.at).stdout
    assert events(theirs, first, last) == events(ours, first, last)
    assert ours.put(b"/later").header.revision == theirs.get(b"/later").mod_revision == last + 1
    wait_until(lambda: leases(theirs) == expected, "equal leases, without the one that marks the source")
    assert "already forwards" in martlet("rollback", sides.at).stdout


def test_it_keeps_compacted_history_and_leases_through_a_restart_and_switches_only_on_command(make):
    sides = make()
    ours = sides.ours
    ours.put(b"/k")
    sides.begin()
    sides.save()
    for _ in range(20):
        ours.compact(ours.put(b"/k").header.revision)
    sides.server.kill()
    sides.server.start()
    ours, theirs = sides.client(sides.server), sides.restore()
    with Traffic([ours]) as traffic:
        wait_until(lambda: theirs.get(b"/lock"), "the replay")
        finding("rollback", sides.at)
        martlet("rollback", sides.at)
        traffic.progress()
    traffic.verify(theirs)
    assert everything(theirs) == everything(ours)
    assert theirs.hash_kv().compact_revision == 22


def test_writers_are_slowed_until_a_slow_etcd_has_caught_up(make):
    sides = make(bytes_per_second=10_000)
    sides.save()
    theirs = sides.restore()
    with Traffic([sides.ours] * 2, pause=0.01) as traffic:
        wait_until(lambda: len(traffic.written) > 100, "a backlog")
        martlet("rollback", "--yes", "--slow-for=4m", sides.at)
    traffic.verify(theirs)


@contextmanager
def independent_writes(server, rate):
    """Writes at that rate without waiting for responses; a twentieth are deletions. Yields the calls."""
    calls, done = [], threading.Event()

    def write(put, delete):
        start, choice = time.monotonic(), random.Random(1)
        while not done.wait(max(0, start + len(calls) / rate - time.monotonic())):
            key = b"/nodes/%d" % choice.randrange(1500)
            calls.append(delete.future(pb.DeleteRangeRequest(key=key).SerializeToString()) if len(calls) % 20 == 0
                         else put.future(pb.PutRequest(key=key, value=bytes(200)).SerializeToString()))

    with Client(server.endpoint) as client, ThreadPoolExecutor() as pool:
        writer = pool.submit(write, *(client.channel.unary_unary(f"/etcdserverpb.KV/{name}")
                                      for name in ("Put", "DeleteRange")))
        try:
            yield calls
        finally:
            done.set()
        writer.result()
        assert not [call.exception() for call in calls if call.exception()]


@pytest.mark.target("forwarding")
def test_the_replay_outruns_more_than_one_write_per_commit(make):
    sides, rate, seconds = make(latency=0.008), 500, 20
    fill(sides.ours, 150)
    sides.begin()
    sides.save()
    first = sides.ours.revision() + 1
    with independent_writes(sides.server, rate) as calls, Traffic([sides.ours]) as traffic:
        wait_until(lambda: len(calls) > rate * seconds, "a backlog", 2 * seconds)
        theirs, began = sides.restore(), time.monotonic()
        output = martlet("rollback", sides.at).stdout
        print(f"{output}It took {time.monotonic() - began:.1f} s, with a backlog of {seconds} s at {rate} per second.")
    traffic.verify(theirs)
    last = theirs.revision()
    assert events(theirs, first, last) == events(sides.ours, first, last)
    assert everything(theirs) == everything(sides.ours)
    martlet("forward", "off", sides.at)
    wait_until(lambda: leases(theirs) == leases(sides.ours), "equal leases")


def test_a_load_that_is_too_high_is_reported_with_both_rates(make):
    sides = make(bytes_per_second=20_000)
    sides.begin()
    sides.save()
    with independent_writes(sides.server, 150) as calls:
        wait_until(lambda: len(calls) > 150, "a backlog")
        sides.restore()
        said = refused("rollback", "--slow-for=30m", sides.at, saying="does not catch up")
    written, replayed = map(int, re.search(r"clients write (\d+) per second, and etcd takes (\d+)", said).groups())
    assert written > replayed > 0
    assert "--slow-for" not in said


def test_with_the_urls_of_etcd_it_needs_no_flag_and_saves_the_snapshot(tmp_path):
    with (Server(["--auto-compaction-retention=48h"]) as server, Client(server.endpoint) as ours,
          Server(executable=tool("etcd-3.5"), start=False) as etcd):
        words = ["rollback", "--yes", f"--etcd={etcd.url}", f"--output={tmp_path}/back.db", f"--endpoints={server.url}"]
        assert "--auto-compaction-retention=48h" in martlet(*words, "--dry-run").stdout
        (tmp_path / "back.db").write_text("from an earlier attempt")
        refused(*words, saying="back.db exists")
        assert etcd.url not in martlet("config", "list", words[-1]).stdout
        (tmp_path / "back.db").unlink()
        with subprocess.Popen([binary(), *words], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as command:
            assert any(b"Waiting for etcd" in line for line in command.stderr)
            ours.compact(ours.put(b"/k").header.revision)
            etcdutl("snapshot", "restore", tmp_path / "back.db", f"--data-dir={etcd.data_dir}")
            etcd.start()
            assert command.wait(90) == 0
        with Client(etcd.endpoint) as theirs:
            assert ours.put(b"/later").header.revision == theirs.get(b"/later").mod_revision == 3


def test_nobody_is_told_to_replace_the_etcd_of_an_earlier_attempt(make, tmp_path):
    sides = make()
    sides.begin()
    sides.save()
    theirs = sides.restore()
    sides.ours.put(b"/k")
    wait_until(lambda: theirs.get(b"/k"), "the replay")
    martlet("rollback", "--cancel", sides.at)
    # The leader's first attempt takes several seconds.
    sides.links[0].latency = 0.5
    threading.Timer(4, setattr, (sides.links[0], "latency", 0.001)).start()
    output = martlet("rollback", "--yes", f"--etcd=http://{sides.links[0].endpoint}", f"--output={tmp_path}/new.db",
                     sides.at).stdout
    assert "Rolled back" in output and "restore" not in output


def test_turning_the_source_off_ends_a_rollback(make):
    sides = make()
    sides.begin()
    martlet("config", "set", "standby-of=off", "--yes", sides.at)
    assert "No rollback is in progress" in martlet("rollback", "--cancel", sides.at).stdout
    wait_until(lambda: "rollback" not in martlet("status", sides.at, status=None).stdout, "the end of the finding")


@pytest.mark.parametrize(("login", "saying"), [
    ("root:old", "not that user's password"), ("plain:secret", "no user with the role root"), ("", "neither a login")])
def test_the_dry_run_refuses_a_login_that_etcd_would_not_accept(login, saying):
    with guarded() as (guard, server):
        Auth(guard.root).add_user("plain", "secret")
        server.flags += ["--martlet-standby-of=http://127.0.0.1:1", f"--martlet-standby-user={login}"]
        server.restart()
        refused("rollback", "--dry-run", f"--endpoints={server.url}", f"--user=root:{ROOT_PASSWORD}", saying=saying)


@pytest.mark.parametrize(("cause", "saying"), [
    ("write", "a client has written"), ("compaction", "keeps its history only after"), ("users", "users or roles"),
    ("size", "limits that"), ("split", "separate clusters")])
def test_it_gives_up_and_keeps_serving(make, cause, saying):
    sides = make(count=2 if cause == "split" else 1)
    ours = sides.ours
    ours.put(b"/k")
    sides.save()
    revision = ours.put(b"/k", b"v" * 20_000).header.revision
    theirs = sides.restore(*["--max-request-bytes=10000"] * (cause == "size"))
    {"write": lambda: theirs.put(b"/k"), "compaction": lambda: ours.compact(revision),
     "users": lambda: Auth(ours).add_role("new")}.get(cause, lambda: None)()
    refused("rollback", "--yes", sides.at, saying=f"etcd must not be used.*{saying}")
    ours.put(b"/later")
    assert not theirs.get(b"/later")


def test_a_direct_write_during_the_replay_ends_it(make):
    sides = make()
    sides.begin()
    sides.save()
    theirs = sides.restore()
    sides.ours.put(b"/k")
    wait_until(lambda: theirs.get(b"/k"), "the replay")
    theirs.put(b"/direct")
    wait_until(lambda: "gave up the rollback" in sides.server.log(), "the end of the rollback")
    assert sides.ours.put(b"/k").header.revision == 3
    wait_until(lambda: "rollback was given up" in martlet("events", sides.at).stdout, "the event")


def test_it_asks_first_and_ends_by_a_cancellation_or_its_limit(make):
    sides = make()
    refused("rollback", sides.at, saying="nothing was changed")
    refused("rollback", "--yes", "--wait=1s", sides.at, saying="within --wait")
    sides.begin()
    with pytest.raises(grpc.RpcError, match="during a rollback"):
        Auth(sides.ours).add_role("new")
    assert "is canceled" in martlet("rollback", "--cancel", sides.at).stdout
    assert "No rollback" in martlet("rollback", "--cancel", sides.at).stdout
    sides.ours.compact(sides.ours.put(b"/k").header.revision, physical=True)


def test_one_member_does_not_pass_for_a_cluster_whose_others_are_late(make):
    sides = make(count=2)
    sides.save()
    sides.restore()
    sides.etcds[1].stop()
    refused("rollback", "--yes", sides.at, saying="a cluster of one member")


def test_it_waits_while_the_former_source_runs():
    with Server(executable=tool("etcd-3.5")) as etcd, Server([f"--martlet-standby-of={etcd.url}"]) as server:
        wait_until(lambda: "following the source" in server.log(), "the copy")
        martlet("promote", "--yes", "--quiet-period=1s", f"--endpoints={server.url}")
        refused("rollback", "--yes", "--wait=4s", f"--endpoints={server.url}", saying="--wait.*the former source")


def test_it_refuses_while_api_v2_is_in_use(make):
    sides = make()
    sides.server.flags.append("--enable-v2")
    sides.server.restart()
    urllib.request.urlopen(urllib.request.Request(f"{sides.server.url}/v2/keys/lock", b"ttl=99", method="PUT")).close()
    refused("rollback", "--yes", sides.at, saying="API v2 has keys")


def test_forward_on_refuses_separate_clusters_with_one_id(make):
    sides = make(count=2)
    sides.ours.put(b"/k")
    martlet("demote", "--yes", sides.at)
    sides.save()
    sides.restore()
    refused("forward", "on", sides.at, saying="still off.*separate clusters")
