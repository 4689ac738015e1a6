"""test_migrate_v2.py: keys of API v2 on their way from etcd to Martlet, and back.

Belongs here: directories that etcd made with --enable-v2, what Martlet serves of them, dumps that etcd takes.
Never here: keys of API v3 (test_migrate.py), the API itself (test_v2_*.py).
"""

from __future__ import annotations

import json
import random
import shutil
import signal
import subprocess
import time
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from client import Client
from cluster import Cluster
from migration import martlet, restore_flags, tool
from server import REPOSITORY, Server, binary
from v2 import V2

pytestmark = pytest.mark.martlet

RELEASES = ["3.4", "3.5"]
HIDDEN = ["/_secret", "/app/_lock", "/app/_lock/owner"]


@contextmanager
def old_etcd(release: str, *flags: str) -> Iterator[tuple[Server, V2]]:
    server = Server(["--enable-v2", *flags], executable=tool(f"etcd-{release}"))
    old = V2(server.endpoint)
    try:
        yield server, old
    finally:
        old.close()
        server.close()


def write(old: V2, seed: int, count: int = 300) -> None:
    """A history with all kinds of changes, refused ones included."""
    dice = random.Random(seed)
    places = [f"/app/{a}/{b}" for a in "abc" for b in "uvwxyz"] + ["/app/a", "/plain", "/with space/é", "/-/%"]
    for n in range(count):
        place, value = dice.choice(places), dice.choice(["", "1", "two & <3>", "ü\n\"'\\", "x" * 500])
        match dice.randrange(10):
            case 0 | 1 | 2 | 3: old.put(place, value)
            case 4: old.put(place, value, prevExist=dice.choice(["true", "false"]))
            case 5: old.put(place, value, prevValue=dice.choice(["1", ""]) or "two & <3>")
            case 6: old.keys("POST", "/queue", value=value)
            case 7: old.delete(place, **dice.choice([{}, {"dir": "true"}, {"recursive": "true"}]))
            case 8: old.put(place, value, ttl=dice.randrange(500, 1000))
            case 9: old.keys("PUT", f"/app/d{n % 7}", dir="true")
    old.put("/_secret", "1")
    old.put("/app/_lock/owner", "me", ttl=3000)
    old.put("/app/gone", "x", ttl=1)
    old.put("/app/kept", "x", ttl=2000)
    old.put("/app/kept", refresh="true", ttl=2500, prevExist="true")


def tree(old: V2) -> tuple[dict[str, dict], dict[str, int]]:
    """All nodes by their keys, and how many seconds they have."""
    nodes: dict[str, dict] = {}
    times: dict[str, int] = {}

    def add(node: dict) -> None:
        children = node.pop("nodes", [])
        node.pop("expiration", None)
        if "ttl" in node:
            times[node["key"]] = node.pop("ttl")
        nodes[node.get("key", "/")] = node
        for child in children:
            add(child)

    for place in ["/", *HIDDEN]:
        add(old.get(place, recursive="true").json["node"])
    return nodes, times


def check_same(before: tuple[dict, dict], index: int, old: V2, seconds: float) -> None:
    """Fails unless a server has what another one had at an index, so many seconds ago."""
    nodes, times = tree(old)
    assert nodes == before[0]
    assert times.keys() == before[1].keys()
    for key, left in times.items():
        assert before[1][key] - seconds - 1 <= left <= before[1][key] + 1, key
    assert old.get("/").index == index
    made = old.put("/after", "x")
    assert (made.status, made.index) == (201, index + 1)


def test_what_etcdctl_made_of_a_directory_is_imported(tmp_path: Path) -> None:
    wal = tmp_path / "wal"
    with old_etcd("3.4", f"--wal-dir={wal}") as (etcd, old):
        old.put("/a/b", "1")
        with Client(etcd.endpoint) as client:
            client.put(b"of v3", b"1")
        etcd.stop()
        for name, flags in (("v2", []), ("both", ["--with-v3"])):
            backup, log = tmp_path / name, tmp_path / f"{name}-wal"
            subprocess.run(
                [tool("etcdctl-3.4"), "backup", f"--data-dir={etcd.data_dir}", f"--wal-dir={wal}",
                 f"--backup-dir={backup}", f"--backup-wal-dir={log}", *flags],
                env={"ETCDCTL_API": "2"}, check=True, capture_output=True)
            with Server(["--enable-v2"], start=False) as server:
                martlet("import", backup, f"--source-wal-dir={log}", *restore_flags(server))
                server.start()
                assert V2(server.endpoint).get("/a/b").json["node"]["value"] == "1"
                with Client(server.endpoint) as client:
                    assert (client.get(b"of v3") is not None) == bool(flags)


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("snapshots", ["100000", "70"])  # all of them in the log; most in a snapshot
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_directory_is_imported_with_its_keys(release: str, snapshots: str, number: signal.Signals) -> None:
    with old_etcd(release, f"--snapshot-count={snapshots}") as (etcd, old):
        write(old, seed=int(snapshots))
        while old.get("/app/gone").status == 200:
            time.sleep(0.1)
        before, index, began = tree(old), old.get("/").index, time.monotonic()
        etcd.end(number)
        with Server(["--enable-v2"], start=False) as server:
            done = martlet("import", etcd.data_dir, *restore_flags(server))
            keys = sum("dir" not in node for node in before[0].values())
            assert f"migrated {keys} API v2 keys" in done.stderr, done.stderr
            server.start()
            new = V2(server.endpoint)
            check_same(before, index, new, time.monotonic() - began)
            # Of what a snapshot has, nobody knows when it happened.
            if snapshots == "70":
                assert new.get("/", wait="true", waitIndex=1).error[:2] == (400, 401)
            new.close()


@pytest.mark.parametrize("release", RELEASES)
def test_a_start_in_place_serves_the_keys_once_it_is_told_to(release: str) -> None:
    with old_etcd(release) as (etcd, old):
        write(old, seed=1)
        while old.get("/app/gone").status == 200:
            time.sleep(0.1)
        before, index, began = tree(old), old.get("/").index, time.monotonic()
        etcd.stop()
        etcd.executable, flags = binary(), etcd.flags
        # At first without the flag: time stands still for the keys.
        etcd.flags = []
        etcd.start()
        assert "API v2 keys; members with --enable-v2" in etcd.log()
        # The next start need not look for more.
        assert (etcd.data_dir / "member/martlet/member.v2").exists()
        etcd.stop()
        etcd.flags = flags
        etcd.start()
        new = V2(etcd.endpoint)
        check_same(before, index, new, time.monotonic() - began)
        # What is deleted stays so.
        new.delete("/app", recursive="true")
        etcd.restart()
        new = V2(etcd.endpoint)
        assert new.get("/app").status == 404
        new.close()


def documented_script() -> str:
    """What FromEtcd.md says to put keys back with, behind the line that writes them."""
    page = (REPOSITORY / "Documentation/migrate/FromEtcd.md").read_text()
    return page.split("martlet export --v2 /var/lib/martlet --out keys.json\n")[1].split("```")[0]


def put_back(server: Server, folder: Path) -> None:
    script = documented_script().replace("http://127.0.0.1:2379", server.url)
    done = subprocess.run(["bash", "-c", script], cwd=folder, capture_output=True, text=True, check=True)
    assert done.stdout == done.stderr == ""


def content(old: V2) -> dict[str, dict]:
    """All nodes without their indexes."""
    return {key: {name: value for name, value in node.items() if "Index" not in name}
            for key, node in tree(old)[0].items()}


@pytest.mark.parametrize("release", RELEASES)
def test_keys_go_back_to_etcd(release: str, tmp_path: Path) -> None:
    with Server(["--enable-v2"]) as server:
        new = V2(server.endpoint)
        write(new, seed=3)
        new.delete("/app/gone")
        expected, times = content(new), tree(new)[1]
        martlet("snapshot", "save", tmp_path / "running.db", f"--endpoints={server.url}")
        new.close()
        server.stop()
        done = martlet("export", server.data_dir, f"--output={tmp_path / 'v3.db'}")
        count = sum("dir" not in node for node in expected.values())
        assert f"skipped {count} API v2 keys" in done.stderr
        martlet("export", "--v2", server.data_dir, f"--output={tmp_path / 'keys.json'}")
        dump = json.loads((tmp_path / "keys.json").read_text())
        for source in (tmp_path / "running.db", server.data_dir):
            assert json.loads(martlet("export", source, "--v2").stdout)["node"].keys() == dump["node"].keys()
    with old_etcd(release) as (etcd, old):
        put_back(etcd, tmp_path)
        assert content(old) == expected
        for key, left in tree(old)[1].items():
            assert left >= times[key] - 20, key
        # The data directory of an etcd is read, too.
        etcd.kill()
        again = json.loads(martlet("export", "--v2", etcd.data_dir).stdout)
        assert [node["key"] for node in again["node"]["nodes"]] == [node["key"] for node in dump["node"]["nodes"]]
        # Also where its log lies elsewhere.
        log = (etcd.data_dir / "member/wal").rename(tmp_path / "wal")
        elsewhere = martlet("export", "--v2", etcd.data_dir, f"--source-wal-dir={log}")
        assert json.loads(elsewhere.stdout) == again


def test_users_come_along() -> None:
    root = {"Authorization": "Basic " + b64encode(b"root:secret").decode()}
    with old_etcd("3.5") as (etcd, old):
        old.put("/k", "v")
        assert old("PUT", "/v2/auth/users/root", '{"user":"root","password":"secret"}').status == 201
        assert old("PUT", "/v2/auth/enable").status == 200
        assert old("DELETE", "/v2/auth/roles/guest", headers=root).status == 200
        etcd.stop()
        etcd.executable = binary()
        etcd.start()
        new = V2(etcd.endpoint)
        assert new.get("/k").status == 401
        assert new("GET", "/v2/keys/k", headers=root).json["node"]["value"] == "v"
        new.close()


def test_keys_that_a_release_before_left_behind_are_added() -> None:
    with old_etcd("3.5") as (etcd, old), Server() as server:
        write(old, seed=5)
        while old.get("/app/gone").status == 200:
            time.sleep(0.1)
        before, index, began = tree(old), old.get("/").index, time.monotonic()
        etcd.stop()
        with Client(server.endpoint) as client:
            client.put(b"k", b"v")
            server.kill()
            # Such a release left etcd's files so, and a store without these keys.
            shutil.copytree(etcd.data_dir / "member", server.data_dir / "member.etcd")
            server.flags = ["--enable-v2"]
            server.start()
            assert "API v2 keys; members with --enable-v2" in server.log()
            assert client.get(b"k").value == b"v"
            new = V2(server.endpoint)
            check_same(before, index, new, time.monotonic() - began)
            new.delete("/app", recursive="true")
            server.restart()
            assert "API v2 key" not in server.log()
            new = V2(server.endpoint)
            assert new.get("/app").status == 404
            new.close()


@pytest.mark.cluster
def test_all_members_get_the_same_keys() -> None:
    cluster = Cluster(3, start=False, flags=("--enable-v2",))
    try:
        for member in cluster.members:
            member.executable = tool("etcd-3.5")
            member.start(wait=False)
        lagging = cluster.members[cluster.follower()]
        lagging.kill()
        old = V2(cluster.running[0].endpoint)
        write(old, seed=6)
        while old.get("/app/gone").status == 200:
            time.sleep(0.1)
        before, index, began = tree(old), old.get("/").index, time.monotonic()
        for member in cluster.running:
            member.kill()
        for member in [lagging, *(m for m in cluster.members if m is not lagging)]:
            member.executable = binary()
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        for member in cluster.members:
            new = V2(member.endpoint)
            assert tree(new)[0] == before[0]
        check_same(before, index, new, time.monotonic() - began)
        cluster.check_same()
    finally:
        cluster.close()
