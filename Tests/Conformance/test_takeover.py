"""test_takeover.py: Martlet is started where etcd was, with etcd's command lines and on its data.

Belongs here: what members of etcd become, in any order, with members missing or behind, and the way back.
Never here: importing by hand (test_migrate.py).
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import grpc
import pytest

from client import Client
from cluster import wait_until
from in_place import become_martlet, cluster_of_etcd, run, stop_all, way_back
from migration import compacted, etcdctl, etcdutl, events, everything, fill, leases, martlet, tool
from server import Server, binary

pytestmark = pytest.mark.martlet

# So many keys three members of etcd have: a hundred thousand tells how long they take.
KEYS = int(os.environ.get("MARTLET_TAKEOVER_KEYS", "500"))
WAITING = "waiting for a majority of etcd's members to run Martlet"


@contextmanager
def etcd(release: str = "3.5") -> Iterator[Server]:
    """One member of etcd, which runs."""
    server = Server(executable=tool(f"etcd-{release}"))
    try:
        yield server
    finally:
        server.close()


def contents(client: Client) -> tuple:
    """All that clients can see of a store."""
    revision = client.revision()
    first = max(compacted(client), 1)
    return (revision, everything(client), leases(client), compacted(client),
            [client.hash_kv(at).hash for at in sorted({first + 1, (first + revision) // 2, revision})],
            events(client, first + 1, revision))


@pytest.mark.parametrize("release", ["3.4", "3.5"])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_single_member_goes_on_as_martlet_and_back(release: str, number: signal.Signals) -> None:
    with etcd(release) as server:
        with Client(server.endpoint) as client:
            fill(client, 300)
            client.compact(5)
            before, status = contents(client), client.status()
            names = [(m.ID, m.name, list(m.peerURLs)) for m in client.members().members]
        server.end(number)
        become_martlet(server)
        with Client(server.endpoint) as client:
            assert contents(client) == before
            after = client.status()
            assert after.header.cluster_id == status.header.cluster_id
            assert after.header.member_id == status.header.member_id
            assert [(m.ID, m.name, list(m.peerURLs)) for m in client.members().members] == names
            client.put(b"after", b"1")
        command = way_back(server)
        server.restart()
        with Client(server.endpoint) as client:
            assert client.get(b"after").value == b"1"
        server.stop()
        # Nobody starts etcd on its old state by mistake.
        server.executable = tool(f"etcd-{release}")
        server.start(wait=False)
        assert server.wait_exit() != 0
        run(command, server)
        server.start()
        with Client(server.endpoint) as client:
            assert contents(client) == before


def test_an_etcd_that_ran_again_is_not_overruled() -> None:
    with etcd() as server:
        with Client(server.endpoint) as client:
            client.put(b"k", b"1")
        server.stop()
        become_martlet(server)
        command = way_back(server)
        server.stop()
        run(command, server)
        # Without a start of etcd in between nothing has changed.
        server.start()
        server.stop()
        run(command, server)
        server.executable = tool("etcd-3.5")
        server.start()
        with Client(server.endpoint) as client:
            client.put(b"k", b"2")
        server.stop()
        server.executable = binary()
        server.start(wait=False)
        assert server.wait_exit() == 1
        assert "etcd has run in" in server.log()


def test_the_directory_that_etcd_takes_by_itself_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    server = Server(executable=tool("etcd-3.5"), start=False)
    words = Server.command
    monkeypatch.setattr(server, "command", lambda: [
        word for word in words(server) if not word.startswith("--data-dir")])
    with server, Client(server.endpoint) as client:
        server.start()
        client.put(b"k", b"v")
        server.stop()
        for _ in range(2):
            become_martlet(server)
            assert client.get(b"k").value == b"v"
            server.stop()
        assert not (server.folder / f"{server.name}.martlet").exists()


def add_users(server: Server) -> None:
    """Adds root, and a user who may read the key k."""
    for words in (["user", "add", "root:secret"], ["role", "add", "r"],
                  ["role", "grant-permission", "r", "read", "k"], ["user", "add", "u:p"],
                  ["user", "grant-role", "u", "r"], ["user", "grant-role", "root", "root"]):
        etcdctl(server, *words)


def check_users(servers: list[Server]) -> None:
    """Switches auth on, and has the user read on each server, and write on none."""
    etcdctl(servers[0], "put", "k", "v")
    etcdctl(servers[0], "auth", "enable")
    for server in servers:
        assert etcdctl(server, "--user=u:p", "get", "k", "--print-value-only") == "v\n"
        with pytest.raises(AssertionError, match="permission denied"):
            etcdctl(server, "--user=u:p", "put", "k", "w")


def test_users_come_along() -> None:
    with etcd() as server:
        etcdctl(server, "put", "k", "v")
        add_users(server)
        etcdctl(server, "auth", "enable")
        server.stop()
        become_martlet(server)
        assert etcdctl(server, "--user=u:p", "get", "k", "--print-value-only") == "v\n"
        with pytest.raises(AssertionError, match="permission denied"):
            etcdctl(server, "--user=u:p", "put", "k", "w")
        with pytest.raises(AssertionError, match="invalid user ID or password"):
            etcdctl(server, "--user=u:q", "get", "k")


@pytest.mark.cluster
@pytest.mark.parametrize("order", [(0, 1, 2), (2, 1, 0), (1, 0, 2)])
def test_three_members_one_behind_go_on_in_any_order(order: tuple[int, ...]) -> None:
    with cluster_of_etcd() as cluster:
        fill(cluster.client(0), KEYS)
        add_users(cluster.members[0])
        lagging = cluster.members[cluster.follower()]
        lagging.kill()
        others = cluster.running
        fill(cluster.client(others[0]), 500, seed=2)
        before = contents(cluster.client(others[0]))
        identities = sorted(m.ID for m in cluster.client(others[0]).members().members)
        stop_all(cluster)
        members = [[*others, lagging][place] for place in order]
        for member in members[:-1]:
            become_martlet(member, wait=False)
        began = time.monotonic()
        become_martlet(members[-1])
        for member in members:
            member.wait_ready()
        print(f"all serve {time.monotonic() - began:.2f} s after the last start")
        cluster.wait_agreed(cluster.members)
        for member in cluster.members:
            assert contents(cluster.client(member)) == before
        assert sorted(m.ID for m in cluster.client(0).members().members) == identities
        cluster.client(0).put(b"new", b"1")
        cluster.check_same()
        check_users(cluster.members)


@pytest.mark.cluster
def test_three_members_go_back_to_etcd() -> None:
    with cluster_of_etcd() as cluster:
        fill(cluster.client(0), KEYS)
        add_users(cluster.members[0])
        cluster.wait_agreed(cluster.members)
        before = contents(cluster.client(0))
        stop_all(cluster)
        become_martlet(*cluster.members)
        cluster.client(0).put(b"new", b"1")
        commands = [way_back(member) for member in cluster.members]
        stop_all(cluster)
        for member, command in zip(cluster.members, commands, strict=True):
            run(command, member)
            member.executable = tool("etcd-3.5")
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        for member in cluster.members:
            assert contents(cluster.client(member)) == before
        check_users(cluster.members)


@pytest.mark.cluster
def test_a_member_alone_waits_and_serves_nothing_until_a_majority_is_there() -> None:
    with cluster_of_etcd() as cluster:
        cluster.client(0).put(b"k", b"v")
        stop_all(cluster)
        first, second, third = cluster.members
        become_martlet(first, wait=False)
        wait_until(lambda: WAITING in first.log(), "it says what it waits for")
        with pytest.raises(grpc.RpcError):
            Client(first.endpoint, seconds=1).get(b"k")
        # Until now nothing was promised: etcd can go on as if nothing had been.
        first.kill()
        first.executable = tool("etcd-3.5")
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        cluster.client(0).put(b"k", b"w")
        stop_all(cluster)
        # The third one never comes, or much later.
        become_martlet(first, second)
        assert cluster.client(first).get(b"k").value == b"w"
        cluster.client(first).put(b"k", b"x")
        become_martlet(third)
        wait_until(lambda: cluster.client(third).get(b"k").value == b"x", "the third one has everything")
        cluster.check_same()
        first.kill()
        wait_until(lambda: cluster.agreed([second, third]) is not None, "the two others agree")
        cluster.client(second).put(b"k", b"y")


@pytest.mark.cluster
def test_the_most_complete_member_comes_last() -> None:
    with cluster_of_etcd() as cluster:
        cluster.client(0).put(b"k", b"v")
        late = cluster.members[cluster.leader()]
        others = [member for member in cluster.members if member is not late]
        # What only the leader's log has was acknowledged to nobody.
        for member in others:
            member.pause()
        with pytest.raises(grpc.RpcError):
            cluster.connect(late, 1).put(b"k", b"w")
        for member in others:
            member.kill()
        late.kill()
        become_martlet(*others)
        assert cluster.client(others[0]).get(b"k").value == b"v"
        cluster.client(others[0]).put(b"k", b"x")
        become_martlet(late)
        wait_until(lambda: cluster.client(late).get(b"k").value == b"x", "the last one has everything")
        cluster.check_same()


@pytest.mark.cluster
def test_a_member_that_was_away_goes_on_with_one_that_was_added_meanwhile() -> None:
    """Its log does not name the new one, and the third member is broken."""
    with cluster_of_etcd(flags=("--strict-reconfig-check=false",)) as cluster:
        fill(cluster.client(0), 200)
        cluster.wait_agreed(cluster.members)
        away = cluster.members[cluster.follower()]
        away.kill()
        replaced, broken = cluster.running
        new = cluster.new_member()
        new.executable = tool("etcd-3.5")
        cluster.change(lambda client: client.member_add(new.peer_url), broken)
        cluster.members.append(new)
        new.initial_cluster = cluster.initial_cluster()
        new.start(wait=False)
        cluster.wait_agreed([replaced, broken, new])
        cluster.drop(replaced, broken)
        cluster.wait_agreed([broken, new])
        fill(cluster.client(new), 200, seed=2)
        cluster.wait_agreed([broken, new])
        before = contents(cluster.client(new))
        stop_all(cluster)
        become_martlet(away, new)
        cluster.wait_agreed([away, new])
        for member in (away, new):
            assert contents(cluster.client(member)) == before
        cluster.client(away).put(b"new", b"1")


@pytest.mark.cluster
@pytest.mark.netns
def test_a_member_that_is_cut_off_joins_once_it_is_reached() -> None:
    with cluster_of_etcd(network=True) as cluster:
        fill(cluster.client(0), 200)
        before = contents(cluster.client(0))
        stop_all(cluster)
        cluster.network.isolate(2)
        become_martlet(*cluster.members, wait=False)
        for member in cluster.members[:2]:
            member.wait_ready()
            assert contents(cluster.client(member)) == before
        wait_until(lambda: WAITING in cluster.members[2].log(), "the third one waits")
        cluster.network.heal()
        cluster.members[2].wait_ready()
        cluster.wait_agreed(cluster.members)
        cluster.check_same()


@pytest.mark.cluster
def test_a_directory_of_another_cluster_waits_and_says_why(tmp_path: Path) -> None:
    """A restore made it, for the same places."""
    with cluster_of_etcd() as cluster:
        fill(cluster.client(0), 200)
        etcdctl(cluster.members[0], "snapshot", "save", str(tmp_path / "old.db"))
        before = contents(cluster.client(0))
        stop_all(cluster)
        first, second, third = cluster.members
        third.wipe()
        etcdutl("snapshot", "restore", tmp_path / "old.db", f"--name={third.name}", f"--data-dir={third.data_dir}",
                f"--initial-cluster={cluster.initial_cluster()}", f"--initial-cluster-token=another",
                f"--initial-advertise-peer-urls={third.peer_url}")
        become_martlet(third, wait=False)
        become_martlet(first, second)
        assert contents(cluster.client(first)) == before
        wait_until(lambda: "has the data of another cluster" in third.log(), "the third one says why it waits")


@pytest.mark.cluster
def test_the_only_member_that_is_left_is_recovered() -> None:
    with cluster_of_etcd() as cluster:
        fill(cluster.client(0), 200)
        before = everything(cluster.client(0))
        stop_all(cluster)
        left = cluster.members[0]
        files = sorted(path.name for path in left.data_dir.iterdir())
        told = martlet("recover", f"--data-dir={left.data_dir}", "--dry-run").stdout
        assert "last entry: term " in told
        assert sorted(path.name for path in left.data_dir.iterdir()) == files
        martlet("recover", f"--data-dir={left.data_dir}", "--yes")
        become_martlet(left)
        assert everything(cluster.client(left)) == before
        assert len(cluster.client(left).members().members) == 1
        cluster.client(left).put(b"k", b"v")


@pytest.mark.cluster
def test_members_that_die_meanwhile_begin_again() -> None:
    with cluster_of_etcd() as cluster:
        fill(cluster.client(0), 2000)
        before = contents(cluster.client(0))
        stop_all(cluster)
        become_martlet(*cluster.members, wait=False)
        for turn in range(12):
            time.sleep(0.05 * turn)
            victim = cluster.members[turn % 3]
            victim.kill()
            victim.start(wait=False)
        for member in cluster.members:
            member.wait_ready()
        cluster.wait_agreed(cluster.members)
        for member in cluster.members:
            assert contents(cluster.client(member)) == before


@pytest.mark.cluster
def test_a_directory_of_another_past_waits_and_is_named(tmp_path: Path) -> None:
    with cluster_of_etcd() as cluster:
        cluster.client(0).put(b"k", b"v")
        stop_all(cluster)
        stranger = cluster.members[2]
        # The same flags begin another cluster, of the same id, that got further.
        stranger.wipe()
        kept = []
        for member in cluster.members[:2]:
            kept.append(member.data_dir.rename(tmp_path / member.name))
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        fill(cluster.client(0), 100)
        stop_all(cluster)
        for member, folder in zip(cluster.members[:2], kept, strict=True):
            member.wipe()
            folder.rename(member.data_dir)
        become_martlet(*cluster.members, wait=False)
        for member in cluster.members[:2]:
            member.wait_ready()
        assert cluster.client(0).get(b"k").value == b"v"
        wait_until(lambda: "Exclude the outdated member" in stranger.log(), "it says what does not fit")
        assert "ready to serve" not in stranger.log()


def test_an_address_and_a_member_are_kept(tmp_path: Path) -> None:
    """A member whose flags name itself alone, as kubeadm's first one, is still one of three."""
    with cluster_of_etcd() as cluster:
        first = cluster.members[0]
        cluster.client(0).put(b"k", b"v")
        stop_all(cluster)
        first.initial_cluster = f"{first.name}={first.peer_url}"
        become_martlet(first, wait=False)
        wait_until(lambda: WAITING in first.log(), "it waits for the others")
        become_martlet(cluster.members[1])
        first.wait_ready()
        assert len(cluster.client(0).members().members) == 3

