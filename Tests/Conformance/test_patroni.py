"""test_patroni.py: Patroni with its etcd3 backend fails a real PostgreSQL over.

Belongs here: two PostgreSQL instances guarded by three members with TLS and auth, what each failure
does to them and what it must not do. Never here: running PostgreSQL (postgres.py).
Every test runs with Debian's Patroni and with the newest from PyPI.
Patroni 3.0 asks for the list of members before it logs in, which etcd's newest releases refuse;
with `use_proxies` it takes the members from its configuration.
"""

from __future__ import annotations

import itertools
import json
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from types import SimpleNamespace

import grpc
import pytest

from auth import READWRITE, ROOT_PASSWORD, Auth
from balancer import Balancer
from cluster import Cluster, wait_until
from guarded_cluster import GuardedCluster, settled
from in_place import become_martlet
from launch.certs import make_cluster_certificates
from migration import martlet, refused, tool
from postgres import NAMESPACE, PATRONIS, SCOPE, TTL, Instance, Instances
from server import HOST, is_etcd

pytestmark = [pytest.mark.cluster, pytest.mark.target("patroni")]
USER, PASSWORD = "patroni", "patroni-secret"
LEADER_KEY = f"{NAMESPACE}{SCOPE}/leader".encode()
# etcd's gateway refuses calls whose client certificate has a common name while that names users.
FLAGS = ("--bcrypt-cost=4", *(("--client-cert-auth=false",) if is_etcd() else ()))


class Guarded:
    """The members, and the instances that they guard."""

    def __init__(self, cluster: Cluster, patroni: str, through=None) -> None:
        self.cluster = cluster
        self.users = GuardedCluster(cluster)
        self.users.auth().make(
            USER, PASSWORD, (READWRITE, NAMESPACE.encode(), NAMESPACE.encode()[:-1] + b"0"))
        self.postgres = Instances(through or cluster, cluster.certificates.client, USER, PASSWORD, patroni=patroni)
        self.postgres.wait_healthy().sql("CREATE TABLE rows (number int PRIMARY KEY)")
        self._last = 0

    def insert(self) -> int:
        """A new row, written through the primary."""
        self._last += 1
        self.postgres.wait_primary().sql(f"INSERT INTO rows VALUES ({self._last})")
        return self._last

    def check_rows(self) -> None:
        """Every row that was acknowledged is there, on the primary and in time on the replica."""
        wanted = [str(number) for number in range(1, self._last + 1)]
        read = "SELECT number FROM rows ORDER BY number"
        assert self.postgres.wait_primary().sql(read) == wanted
        replica = self.postgres.replica()
        wait_until(lambda: replica.sql(read) == wanted, "every row on the replica")

    def leader_key(self) -> tuple[str, int, int]:
        """Who holds Patroni's leader key, since which revision, by which lease."""
        def read() -> list | None:
            member = self.cluster.running[0]
            try:  # with a login of its own: in etcd none outlives its member
                with self.cluster.connect(member, metadata=[]) as fresh:
                    token = Auth(fresh).authenticate(USER, PASSWORD)
                with self.cluster.connect(member, metadata=[("token", token)]) as user:
                    return user.range(LEADER_KEY).kvs
            except grpc.RpcError as error:  # none leads at this moment
                if error.code() is not grpc.StatusCode.UNAVAILABLE:
                    raise
                return None
        found = wait_until(read, "Patroni's leader key")
        assert len(found) == 1, found
        return found[0].value.decode(), found[0].create_revision, found[0].lease

    def close(self) -> None:
        self.postgres.close()
        self.users.close()


@pytest.fixture(scope="module", params=PATRONIS)
def module(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guarded]:
    certificates = make_cluster_certificates(tmp_path_factory.mktemp("certs"), [HOST, "localhost"])
    with Cluster(3, certificates=certificates, flags=FLAGS) as cluster:
        made = Guarded(cluster, request.param)
        try:
            yield made
            assert len(cluster.running) == 3
        finally:
            made.close()


@pytest.fixture
def guarded(module: Guarded) -> Guarded:
    """All members run; one primary, its replica streaming, each seen by Patroni as such."""
    for ended in [*module.cluster.members, *module.postgres.all]:
        if not ended.running:  # left so by a test that failed
            ended.start()
    module.cluster.wait_agreed()
    primary = module.postgres.wait_healthy()
    wait_until(lambda: module.leader_key()[0] == primary.name, "the primary holds the leader key")
    return module


def test_the_members_want_a_login(guarded: Guarded) -> None:
    """That what follows is guarded: a caller with the same certificate and no login is refused."""
    certificates = guarded.cluster.certificates
    context = ssl.create_default_context(cafile=certificates.ca)
    context.load_cert_chain(certificates.client.cert, certificates.client.key)
    for member in guarded.cluster.members:
        request = urllib.request.Request(
            f"{member.url}/v3/kv/range", json.dumps({"key": "L3NlcnZpY2Uv"}).encode())
        with pytest.raises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(request, context=context, timeout=20)
        assert refused.value.code == 400
        assert json.load(refused.value)["message"] == "etcdserver: user name is empty"


def test_a_lost_member_is_no_failover(guarded: Guarded) -> None:
    """The leader for longer than Patroni's key would live unattended, then each other member."""
    postgres, cluster = guarded.postgres, guarded.cluster
    primary, held = postgres.wait_healthy(), guarded.leader_key()
    timeline = primary.state()["timeline"]
    leader = cluster.members[cluster.leader()]
    for member in [leader, *(other for other in cluster.members if other is not leader)]:
        killed = time.time()
        member.kill()
        until = time.monotonic() + (TTL + 5 if member is leader else 0)
        # Both Patronis have spoken to the rest since, for as long as that.
        while time.monotonic() < until or not all(
                instance.state().get("dcs_last_seen", 0) > killed + 1 for instance in postgres.all):
            primary.sql("SELECT 1")
            guarded.insert()
            assert guarded.leader_key() == held
            assert time.time() < killed + 120, "Patroni does not find the other members"
            time.sleep(0.2)
        member.start(wait=False)
        cluster.wait_agreed()
    assert postgres.wait_healthy() is primary
    assert primary.state()["timeline"] == timeline
    assert guarded.leader_key() == held
    guarded.check_rows()


def test_changes_of_users_are_no_failover(guarded: Guarded) -> None:
    """Others come and go on every member while Patroni keeps its lease alive and writes."""
    postgres, cluster = guarded.postgres, guarded.cluster
    primary, held = postgres.wait_healthy(), guarded.leader_key()
    started = "SELECT extract(epoch FROM pg_postmaster_start_time())"
    timeline, running_since = primary.state()["timeline"], primary.sql(started)
    began = time.time()
    with ExitStack() as stack:
        managers = []
        for member in cluster.members:
            with cluster.connect(member, metadata=[]) as fresh:
                token = Auth(fresh).authenticate("root", ROOT_PASSWORD)
            managers.append(Auth(stack.enter_context(
                cluster.connect(member, metadata=[("token", token)]))))
        for auth in itertools.cycle(managers):
            for change in [partial(auth.add_user, "passer", "p"), partial(auth.add_role, "passer"),
                           partial(auth.grant, "passer", READWRITE, b"passer"),
                           partial(auth.grant_role, "passer", "passer"),
                           partial(auth.delete_user, "passer"),
                           partial(auth.delete_role, "passer")]:
                settled(change)
            if all(instance.state().get("dcs_last_seen", 0) > began + TTL
                   for instance in postgres.all):
                break
            assert time.time() < began + 120, "Patroni does not reach the members"
    assert postgres.wait_healthy() is primary
    assert guarded.leader_key() == held
    # A primary whose lease is not kept alive once demotes itself, and may be promoted again.
    assert (primary.state()["timeline"], primary.sql(started)) == (timeline, running_since)
    guarded.insert()
    guarded.check_rows()


def test_a_switchover(guarded: Guarded) -> None:
    postgres = guarded.postgres
    primary, held = postgres.wait_healthy(), guarded.leader_key()
    timeline = primary.state()["timeline"]
    replica = postgres.replica()
    guarded.insert()
    listed = json.loads(postgres.patronictl("list", SCOPE, "--format", "json"))
    assert {row["Member"]: row["Role"] for row in listed} == {
        primary.name: "Leader", replica.name: "Replica"}
    said = postgres.patronictl("switchover", SCOPE, "--leader", primary.name,
                               "--candidate", replica.name, "--force")
    assert "Successfully switched over" in said, said
    wait_until(lambda: postgres.healthy() is replica, "the candidate is the primary", 180)
    assert replica.state()["timeline"] == timeline + 1
    holder, revision, _ = guarded.leader_key()
    assert holder == replica.name and revision > held[1]
    guarded.insert()
    guarded.check_rows()


def test_a_dead_primary_is_replaced(guarded: Guarded) -> None:
    postgres = guarded.postgres
    primary, held = postgres.wait_healthy(), guarded.leader_key()
    timeline = primary.state()["timeline"]
    replica = postgres.replica()
    guarded.insert()
    guarded.check_rows()  # on the replica too: replication is asynchronous
    primary.kill()
    assert primary.state() == {}
    wait_until(lambda: postgres.primary() is replica, "the replica is promoted", 180)
    guarded.insert()
    assert replica.sql("SELECT pg_is_in_recovery()") == ["f"]
    assert replica.state()["timeline"] == timeline + 1
    holder, revision, lease = guarded.leader_key()
    assert holder == replica.name and revision > held[1] and lease != held[2]
    primary.start()  # and comes back as a replica of what was written meanwhile
    assert wait_until(lambda: postgres.healthy(), "the old primary follows", 180) is replica
    guarded.insert()
    guarded.check_rows()


def start_as_etcd(cluster: Cluster) -> None:
    for member in cluster.members:
        member.executable = tool("etcd-3.5")
        member.start(wait=False)


def start_standby(source: Cluster, stack: ExitStack) -> tuple[Cluster, tuple[str, ...]]:
    """Returns a standby with the source's certificates and flags, and the flags with which commands reach it."""
    files = source.certificates
    login = (f"cacert={files.ca}", f"cert={files.client.cert}", f"key={files.client.key}",
             f"user=root:{ROOT_PASSWORD}")
    standby = stack.enter_context(Cluster(3, certificates=files, flags=(
        *source.flags, "--martlet-anonymous-status", f"--martlet-standby-of={source.endpoints}",
        "--martlet-standby-clients=all", *(f"--martlet-standby-{each}" for each in login))))
    return standby, (f"--endpoints={standby.endpoints}", *(f"--{each}" for each in login))


@pytest.mark.martlet
@pytest.mark.parametrize("patroni", PATRONIS)
def test_an_in_place_migration_is_no_failover(patroni: str, tmp_path) -> None:
    """Since 4.0.6, Patroni rejects a member whose Raft term is below one that it has seen with the same cluster ID."""
    certificates = make_cluster_certificates(tmp_path, [HOST, "localhost"])
    flags = ("--bcrypt-cost=4", "--client-cert-auth=false")
    with Cluster(3, certificates=certificates, flags=flags, start=False) as cluster, ExitStack() as stack:
        start_as_etcd(cluster)
        for _ in range(6):
            cluster.hand_over(cluster.members[cluster.follower()])
        guarded = Guarded(cluster, patroni)
        stack.callback(guarded.close)
        postgres = guarded.postgres
        primary, held = postgres.wait_healthy(), guarded.leader_key()
        before = primary.state()
        version = tuple(int(part) for part in before["patroni"]["version"].split("."))
        assert patroni == "debian" or version >= (4, 0, 6)
        guarded.insert()
        for member in cluster.members:
            member.kill()
        become_martlet(*cluster.members)
        migrated = time.time()
        # For longer than the leader key lives without a keepalive.
        while not all(instance.state().get("dcs_last_seen", 0) > migrated + TTL + 5 for instance in postgres.all):
            assert guarded.leader_key() == held
            assert time.time() < migrated + 120, "Patroni does not accept the members"
            time.sleep(0.5)
        assert postgres.wait_healthy() is primary
        after = primary.state()
        assert (after["timeline"], after["postmaster_start_time"]) == (
            before["timeline"], before["postmaster_start_time"])
        guarded.insert()
        guarded.check_rows()


@pytest.mark.martlet
def test_a_switch_to_a_standby_is_no_failover(tmp_path) -> None:
    """Patroni reaches its store through a load balancer, which is cut and then pointed at the promoted standby."""
    files = make_cluster_certificates(tmp_path, [HOST, "localhost"])
    flags = ("--bcrypt-cost=4", "--client-cert-auth=false")
    with Cluster(3, certificates=files, flags=flags, start=False) as source, ExitStack() as stack:
        start_as_etcd(source)
        for _ in range(6):
            source.hand_over(source.members[source.follower()])
        balancer = stack.enter_context(Balancer(source.members[0].port))
        guarded = Guarded(source, PATRONIS[-1], through=SimpleNamespace(certificates=files, members=[balancer]))
        stack.callback(guarded.close)
        standby, at = start_standby(source, stack)
        promote = ("promote", "--renewal-interval=2s", "--quiet-period=1s", *at)
        postgres = guarded.postgres
        primary, held = postgres.wait_healthy(), guarded.leader_key()
        before = primary.state()
        wait_until(lambda: martlet(*promote, "--dry-run", status=None).returncode == 0, "the standby's copy")
        refused(*promote, saying="not promoted")
        balancer.point_at(None)
        martlet(*promote)
        balancer.point_at(standby.members[0].port)
        guarded.cluster, switched = standby, time.time()
        while not all(instance.state().get("dcs_last_seen", 0) > switched + TTL + 5 for instance in postgres.all):
            assert guarded.leader_key() == held
            assert time.time() < switched + 120, "Patroni does not accept the standby"
            guarded.insert()
            time.sleep(0.5)
        after = primary.state()
        assert (after["timeline"], after["postmaster_start_time"]) == (
            before["timeline"], before["postmaster_start_time"])
        guarded.check_rows()


@pytest.mark.martlet
@pytest.mark.parametrize("patroni", PATRONIS)
def test_a_move_to_a_forwarding_standby_is_no_failover(patroni: str, tmp_path) -> None:
    """The nodes move one at a time, the primary moves back and returns, and the standby is promoted."""
    files = make_cluster_certificates(tmp_path, [HOST, "localhost"])
    flags = ("--bcrypt-cost=4", "--client-cert-auth=false")
    with Cluster(3, certificates=files, flags=flags, start=False) as source, ExitStack() as stack:
        start_as_etcd(source)
        source.wait_agreed()
        guarded = Guarded(source, patroni)
        stack.callback(guarded.close)
        standby, at = start_standby(source, stack)
        promote = ("promote", "--quiet-period=5s", "--renewal-interval=2s", "--wait=25s", *at)
        wait_until(lambda: martlet("forward", "on", "--yes", *at, status=None).returncode == 0, "forwarding")
        postgres = guarded.postgres
        primary, replica, held = postgres.wait_healthy(), postgres.replica(), guarded.leader_key()
        before = primary.state()

        def work(seconds: float) -> None:
            """Until both nodes have used their stores for that long. A restart changes the leader key's lease."""
            start = time.time()
            while not all(instance.state().get("dcs_last_seen", 0) > start + seconds for instance in postgres.all):
                assert guarded.leader_key()[:2] == held[:2]
                assert time.time() < start + 120, "Patroni does not reach its store"
                guarded.insert()
                time.sleep(0.5)

        def move(instance: Instance, store: Cluster) -> None:
            assert "Success" in postgres.patronictl("pause", "--wait", SCOPE)
            instance.restart_with(store)
            wait_until(lambda: instance.state().get("pause"), f"the restart of {instance.name}")
            assert "Success" in postgres.patronictl("resume", "--wait", SCOPE)
            work(4)

        move(replica, standby)
        move(primary, standby)
        move(primary, source)
        refused(*promote, saying="not promoted.*(directly|renewing)")
        move(primary, standby)
        work(TTL)
        leased = guarded.leader_key()
        martlet(*promote)
        guarded.cluster = standby
        for member in source.members:
            member.kill()
        work(TTL + 5)
        assert guarded.leader_key() == leased
        assert postgres.wait_healthy() is primary
        after = primary.state()
        assert (after["timeline"], after["postmaster_start_time"]) == (
            before["timeline"], before["postmaster_start_time"])
        guarded.check_rows()
