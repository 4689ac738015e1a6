"""test_cluster_faults.py: members that die, hang, lose their disk or their network, under load.

Belongs here: one fault a test, then the whole judgement of history.py; what is said without a
quorum (G8, G9). Never here: members far behind (test_cluster_snapshots.py), wrong certificates
(test_cluster_tls.py), change of members, faults in long loops (test_cluster_soak.py).
How long writes stop is measured and printed, not judged: Benchmarks/failover.py compares it.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import grpc
import pytest
import requests

from client import rejected
from cluster import Cluster, Member, wait_until
from etcdctl import Etcdctl
from history import Broken, Load
from schema import pb
from server import ServerFailed

pytestmark = pytest.mark.cluster

PAUSE_SECONDS = 5.0  # minutes: test_cluster_soak.py
TIMED_OUT = (
    "etcdserver: request timed out",
    "etcdserver: request timed out, possibly due to previous leader failure",
    "etcdserver: request timed out, possibly due to connection lost")


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster(3, fast_failover=True) as three:
        yield three


@pytest.fixture
def wired() -> Iterator[Cluster]:
    """Three members whose connections can be cut."""
    with Cluster(3, network=True, fast_failover=True) as three:
        yield three


def tell(load: Load, what: str, since: float) -> None:
    print(f"{what}: no write acknowledged for {load.gap(since) * 1000:.0f} ms")


def others(cluster: Cluster, number: int) -> list:
    return [member for n, member in enumerate(cluster.members) if n != number]


# -- processes ----------------------------------------------------------------------------------


@pytest.mark.parametrize("who", ["leader", "follower"])
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_a_member_ends_and_comes_back(cluster, who, number):
    with Load(cluster) as load:
        load.warm_up()
        victim = cluster.leader() if who == "leader" else cluster.follower()
        since = time.monotonic()
        cluster.members[victim].end(number)
        load.recover(others(cluster, victim))
        tell(load, f"{number.name} of the {who}", since)
        cluster.members[victim].start(wait=False)
        load.recover()
    print(load.verify())


@pytest.mark.parametrize("who", ["leader", "follower"])
def test_a_member_hangs_and_goes_on(cluster, who):
    """After the pause it believes for a moment that nothing happened; no read may show that."""
    with Load(cluster) as load:
        load.warm_up()
        victim = cluster.leader() if who == "leader" else cluster.follower()
        since = time.monotonic()
        cluster.members[victim].pause()
        try:
            load.recover(others(cluster, victim))
            time.sleep(max(0.0, PAUSE_SECONDS - (time.monotonic() - since)))
        finally:
            cluster.members[victim].resume()
        tell(load, f"{who} paused for {PAUSE_SECONDS:g} s", since)
        load.recover()
    print(load.verify())


def test_all_members_are_killed_at_once(cluster):
    with Load(cluster) as load:
        for _ in range(2):
            load.warm_up(50)
            since = time.monotonic()
            for member in cluster.members:
                member.process.kill()
            for member in cluster.members:
                member.wait_exit()
                member.start(wait=False)
            cluster.wait_agreed(cluster.members)
            load.recover()
            tell(load, "kill -9 of all three", since)
    print(load.verify())


def test_a_member_that_hangs_in_bursts_does_not_stop_the_others(cluster):
    """As a slow disk or a starved machine: the leader runs a tenth of the time."""
    with Load(cluster) as load:
        load.warm_up()
        victim = cluster.members[cluster.leader()]
        since = time.monotonic()
        while time.monotonic() < since + PAUSE_SECONDS:
            victim.pause()
            time.sleep(0.18)
            victim.resume()
            time.sleep(0.02)
        tell(load, "leader in bursts", since)
        load.recover()
    print(load.verify())


@pytest.mark.martlet
def test_a_wiped_member_comes_back_by_one_command(cluster):
    """etcd wants it removed and added first; Martlet must neither lose a vote nor a write."""
    with Load(cluster) as load:
        load.warm_up()
        victim = cluster.members[cluster.follower()]
        victim.kill()
        load.warm_up(50)
        victim.wipe()
        victim.state = "existing"
        victim.start(wait=False)
        load.recover()
    print(load.verify())


@pytest.mark.martlet
def test_K10_an_old_table_does_not_confirm_a_wiped_founder():
    """Together they would be a quorum without what the wiped one had agreed on with the third."""
    with Cluster(3, start=False) as cluster:
        first, behind, late = cluster.members
        for member in (first, behind):
            member.start(wait=False)
        cluster.wait_agreed([first, behind])
        late.start(wait=False)
        cluster.wait_agreed(cluster.members)
        # Given one whose log does not tell that the last entry was committed: by it the late one became known
        behind.kill()
        cluster.wait_agreed([first, late])
        cluster.client(first).put(b"kept", b"v")
        first.kill()
        late.kill()
        late.wipe()
        # When the two come back, then they do not serve without the third
        behind.start(wait=False)
        late.start(wait=False)
        wait_until(lambda: not late.running or "waiting for the other initial" in late.log(),
                   "it waits, or is refused", 30)
        first.start(wait=False)
        assert late.wait_exit() != 0
        assert "has already been bootstrapped" in late.log()
        cluster.wait_agreed([first, behind])
        assert cluster.client(first).get(b"kept").value == b"v"


@pytest.mark.martlet
def test_a_new_token_recreates_a_cluster_only_as_the_refusal_says():
    with Cluster(3) as cluster:
        cluster.client(1).put(b"old", b"v")
        first = cluster.members[0]
        first.kill()
        first.wipe()
        first.token = "new"
        for _ in range(2):  # The second start finds the persisted refusal.
            first.start(wait=False)
            assert first.wait_exit() == 1
            assert "stop all members, then empty every member's --data-dir" in first.log()
        for member in cluster.members[1:]:
            member.kill()
        for member in cluster.members:
            member.wipe()
            member.token = "new"
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        assert cluster.client(first).range(b"old").count == 0


def test_the_harness_sees_a_cluster_rolled_back(cluster, tmp_path):
    """All three come back with old files: nothing in them is wrong, but acknowledged writes are."""
    def stop_all():
        for member in cluster.members:
            member.kill()

    def start_all():
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
    with pytest.raises(Broken, match="lost|stale|gone"), Load(cluster) as load:
        load.warm_up()
        stop_all()
        for member in cluster.members:
            shutil.copytree(member.data_dir, tmp_path / member.name, symlinks=True)
        start_all()
        load.warm_up()
        stop_all()
        for member in cluster.members:
            member.wipe()
            shutil.copytree(tmp_path / member.name, member.data_dir, symlinks=True)
        start_all()
        load.recover()
        load.stopped.set()
        load.verify()


def test_the_harness_sees_a_member_that_ends_by_itself():
    with pytest.raises(ServerFailed, match="n0 ended by itself"), Cluster(1) as cluster:
        process = cluster.members[0].process
        process.kill()
        process.wait()
    with pytest.raises(ServerFailed, match="the server crashed"), Cluster(1) as cluster:
        cluster.members[0].end(signal.SIGABRT)


# -- connections --------------------------------------------------------------------------------


@pytest.mark.netns
@pytest.mark.parametrize("who", ["leader", "follower"])
def test_a_member_is_cut_off(wired, who):
    with Load(wired) as load:
        load.warm_up()
        victim = wired.leader() if who == "leader" else wired.follower()
        since = time.monotonic()
        wired.network.isolate(victim)
        load.recover(others(wired, victim))
        tell(load, f"{who} cut off", since)
        time.sleep(1)
        wired.network.heal()
        load.recover()
    print(load.verify())


@pytest.mark.netns
@pytest.mark.parametrize("direction", ["from the leader", "to the leader"])
def test_one_direction_is_cut(wired, direction):
    """The leader and one follower; the third still hears both, so writes must go on or return."""
    with Load(wired) as load:
        load.warm_up()
        leader, follower = wired.leader(), wired.follower()
        ends = (leader, follower) if direction == "from the leader" else (follower, leader)
        since = time.monotonic()
        wired.network.cut(*ends)
        load.recover([wired.members[3 - leader - follower]])
        time.sleep(2)
        load.warm_up(50)
        tell(load, f"cut {direction} to one follower", since)
        wired.network.heal()
        load.recover()
    print(load.verify())


@pytest.mark.netns
@pytest.mark.parametrize("direction", ["out", "in"])
def test_the_leader_only_hears_or_only_speaks(wired, direction):
    """Cut towards both others, one way: it must step down or be replaced, whichever way."""
    with Load(wired) as load:
        load.warm_up()
        leader = wired.leader()
        since = time.monotonic()
        for other in range(3):
            if other != leader:
                wired.network.cut(*((leader, other) if direction == "out" else (other, leader)))
        load.recover(others(wired, leader))
        tell(load, f"all that the leader {'says' if direction == 'out' else 'hears'} cut", since)
        wired.network.heal()
        load.recover()
    print(load.verify())


@pytest.mark.timed
@pytest.mark.netns
def test_a_leader_on_a_slow_way_stays_leader():
    """An entry takes longer than an election timeout; heartbeats don't wait behind it."""
    # Given explicitly, this time rules; else 250 ms of silence are too many (Failover.md).
    with Cluster(3, network=True, flags=("--election-timeout=1000",)) as wired:
        before, leader = wired.reign(), wired.leader()
        client = wired.client(leader)
        client.put(b"small", b"1")
        wired.network.slow(leader, megabits=8)
        for number in range(4):
            # 2.8 s to both followers; random, for entries are compressed.
            client.put(b"large%d" % number, os.urandom(1_400_000))
        assert wired.reign() == before
        wired.network.heal()
        wired.check_same()


# -- without a quorum -----------------------------------------------------------------------------


@pytest.fixture(scope="module")
def alone() -> Iterator[Cluster]:
    """One member of three, its fellows dead; it knows no leader. Key `k` has the value `v`."""
    with Cluster(3) as three:
        three.lease = three.client(0).grant(600).ID
        three.client(0).put(b"k", b"v")
        three.check_same()
        survivor = three.members[three.follower()]
        for member in three.members:
            if member is not survivor:
                member.kill()

        def knows_none() -> bool:
            status = three.status(survivor)
            return status is not None and status.leader == 0
        wait_until(knows_none, "the survivor knows no leader")
        three.survivor = survivor
        yield three


def test_G8_serializable_reads_and_status_go_on(alone):
    client = alone.client(alone.survivor)
    assert client.get(b"k", serializable=True).value == b"v"
    status = client.status()
    assert (status.leader, list(status.errors)) == (0, ["etcdserver: no leader"])
    assert len(client.members(linearizable=False).members) == 3


def test_L5_leases_are_listed_all_the_same(alone):
    leases = alone.client(alone.survivor).leases().leases
    assert [lease.ID for lease in leases] == [alone.lease]


def test_a_snapshot_can_be_taken_all_the_same(alone):
    assert sum(len(part.blob) for part in alone.client(alone.survivor).snapshot()) > 4096


def test_health_says_that_there_is_no_leader(alone):
    reply = requests.get(alone.survivor.url + "/health", timeout=20)
    assert (reply.status_code, reply.json()) == (
        503, {"health": "false", "reason": "RAFT NO LEADER"})


def test_G8_what_needs_a_quorum_times_out(alone):
    """Range and MemberList (linearizable), Put, keepalive: all at once, each takes seconds."""
    allowed = {("UNAVAILABLE", text) for text in TIMED_OUT}
    # A proposal while no leader is known.
    put_too = allowed | {("DEADLINE_EXCEEDED", "context deadline exceeded")}

    def keep_alive(client):
        with client.keepalive() as stream:
            stream.send(pb.LeaseKeepAliveRequest(ID=1))
            stream.receive(25)
    calls = [(lambda c: c.get(b"k"), allowed), (lambda c: c.members(), allowed),
             (lambda c: c.put(b"k", b"w"), put_too),
             (keep_alive, {("UNAVAILABLE", "etcdserver: no leader")})]

    def outcome(call):
        with alone.connect(alone.survivor, seconds=25) as client:
            with pytest.raises(grpc.RpcError) as caught:
                call(client)
        return caught.value.code().name, caught.value.details()
    with ThreadPoolExecutor(len(calls)) as pool:
        outcomes = list(pool.map(outcome, [call for call, _ in calls]))
    for told, (_, expected) in zip(outcomes, calls, strict=True):
        assert told in expected


@pytest.mark.timed
def test_G9_hasleader_fails_at_once(alone):
    with alone.connect(alone.survivor, metadata=[("hasleader", "true")]) as client:
        def is_refused() -> bool:
            try:
                client.get(b"k", serializable=True)
            except grpc.RpcError:
                return True
            return False
        # For an election timeout after the last leader another one may be about to come.
        wait_until(is_refused, "reads that want a leader are refused")
        since = time.monotonic()
        with rejected("UNAVAILABLE", "etcdserver: no leader"):
            client.get(b"k", serializable=True)
        assert time.monotonic() - since < 5


def test_G9_a_stream_with_hasleader_ends_and_one_without_stays():
    with Cluster(3) as three:
        survivor = three.members[three.follower()]
        with three.connect(survivor) as plain, three.connect(
                survivor, metadata=[("hasleader", "true")]) as careful:
            with plain.watch() as stays, careful.watch() as ends:
                stays.create(b"k")
                ends.create(b"k")
                for member in three.members:
                    if member is not survivor:
                        member.kill()
                with rejected("UNAVAILABLE", "etcdserver: no leader"):
                    ends.receive(15)
                with pytest.raises(TimeoutError):
                    stays.receive(1)
                for member in three.members:
                    if member is not survivor:
                        member.start(wait=False)
                three.wait_agreed(three.members)
                revision = three.client(0).put(b"k", b"again").header.revision
                assert stays.events(1)[0].kv.mod_revision == revision


def watchers(member: Member) -> int:
    """The number of open watches that its metrics tell."""
    said = requests.get(f"{member.url}/metrics", timeout=20).text
    return int(float(re.search(r"^etcd_debugging_mvcc_watcher_total (\S+)", said, re.M)[1]))


@pytest.mark.martlet
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_G9_a_watch_of_a_go_client_outlives_its_leader(number):
    """It asks for a leader (`hasleader`), and comes to another member in the moment between two.

    Told "no leader" there it gave up for good; so etcdctl ended, and controllers of Kubernetes.
    """
    with Cluster(3, flags=("--election-timeout=2500",)) as three, ExitStack() as stack:
        leader, third, survivor = sorted(three.members, key=three.member_id)  # it hands over to the lower id
        # Without a leader it takes such clients in for one election timeout: a busy machine needs time until they come.
        survivor.flags.append("--election-timeout=20000")
        survivor.restart()
        three.hand_over(leader)
        ctl, watches = Etcdctl("3.5", leader), []
        while not watchers(leader):  # each goes to one of the two
            watches.append(stack.enter_context(
                ctl.follow("watch", "--prefix", "w/", f"--endpoints={survivor.endpoint}")))
            wait_until(lambda: watchers(leader) + watchers(survivor) == len(watches), "it watches")
        for stopped in (third, *watches):  # the moment lasts, and they come in it
            stopped.process.send_signal(signal.SIGSTOP)
        leader.process.send_signal(number)
        wait_until(lambda: (told := three.status(survivor)) and told.leader == 0, "no leader")
        for watch in watches:
            watch.process.send_signal(signal.SIGCONT)
        wait_until(lambda: watchers(survivor) == len(watches), "all watch the survivor", 20)
        third.resume()
        three.wait_agreed()
        three.client(survivor).put(b"w/after", b"v")
        assert all(watch.lines(3) == ["PUT", "w/after", "v"] for watch in watches)
        leader.wait_exit()


# -- leases ---------------------------------------------------------------------------------------


@pytest.mark.timed
def test_L7_a_lease_outlives_its_leader_and_then_expires(cluster):
    """Never early: the new leader gives it its full time again, though it heard of no keepalive."""
    leader, follower = cluster.leader(), cluster.follower()
    survivor = cluster.client(follower)
    lease = survivor.grant(6).ID
    survivor.put(b"leased", b"v", lease=lease)
    time.sleep(3)
    kept = time.monotonic()
    with survivor.keepalive() as stream:
        assert stream.ping(lease).TTL == 6
    cluster.members[leader].kill()
    cluster.wait_agreed()
    wait_until(lambda: survivor.get(b"leased") is None, "the lease expires", 30)
    assert time.monotonic() - kept >= 6, "expired early"
    cluster.members[leader].start(wait=False)
    cluster.wait_agreed(cluster.members)
    cluster.check_same()
    assert survivor.time_to_live(lease).TTL == -1


@pytest.mark.timed
def test_a_lease_kept_alive_through_any_member_outlives_leaders(cluster):
    lease = cluster.client(cluster.follower()).grant(5).ID
    cluster.client(0).put(b"kept", b"v", lease=lease)
    killed = cluster.leader()
    cluster.members[killed].kill()
    cluster.wait_agreed()
    until = time.monotonic() + 8
    number = 0
    while time.monotonic() < until:
        member = cluster.running[number % 2]
        try:
            with cluster.client(member).keepalive() as stream:
                assert stream.ping(lease).TTL == 5
        except grpc.RpcError as error:  # a stream ends with its leader, and there may be one more election
            assert error.code() is grpc.StatusCode.UNAVAILABLE, error
        number += 1
        time.sleep(0.5)
    assert cluster.client(cluster.running[0]).get(b"kept").value == b"v"
