"""test_layout_upgrade.py: directories of layout 1 open whole, also when the upgrade or the downgrade is killed.

Belongs here: moving a store between the layouts. Never here: a cluster of two releases (test_rolling_upgrade.py).
layout1.tar.xz holds what release d5bfbffe left after "put k v" and kill -9: `plain` began empty, and `migrated` began
on the directory of an etcd 3.5 in which k was "old".
"""

from __future__ import annotations

import itertools
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest

from layout import STORE, etcd_refuses, listing, mounted, refusal, served, write
from migration import martlet, refused
from server import Server, ServerFailed, binary

pytestmark = pytest.mark.martlet
HERE = Path(__file__).parent


@pytest.fixture
def server() -> Iterator[Server]:
    with Server(start=False) as made:
        yield made


@pytest.fixture(scope="module")
def killer(tmp_path_factory) -> Path:
    library = tmp_path_factory.mktemp("shim") / "kill_at.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, HERE / "kill_at.c"], check=True)
    return library


def unpack(name: str, server: Server) -> None:
    shutil.rmtree(server.data_dir, ignore_errors=True)
    server.data_dir.mkdir(mode=0o700)
    subprocess.run(["tar", "-xf", HERE / "layout1.tar.xz", "--no-same-owner", "--strip-components=1",
                    "-C", server.data_dir, name], check=True)


def older_release_is_kept_out(server: Server) -> bool:
    """It reads DATA/identity, and refuses a text that is no identity."""
    return (server.data_dir / "identity").read_text().startswith("martlet layout 2")


@pytest.mark.parametrize("name", ["plain", "migrated"])
def test_upgrade_and_downgrade(server, name):
    unpack(name, server)
    (server.data_dir / "log/notes.txt").write_text("mine")
    identity, before = (server.data_dir / "identity").read_text(), listing(server.data_dir)
    assert "revisions" in martlet("export", server.data_dir, f"--output={server.folder / 'x.db'}").stdout
    assert listing(server.data_dir) == before
    assert served(server) == b"v"
    assert (server.data_dir / STORE / "identity").read_text() == identity
    assert older_release_is_kept_out(server) and etcd_refuses(server)
    write(server, b"w", kill=True)
    martlet("downgrade", f"--data-dir={server.data_dir}")
    assert (server.data_dir / "identity").read_text() == identity
    assert not (server.data_dir / STORE).exists() and not (server.data_dir / "db").is_symlink()
    assert "already has layout 1" in martlet("downgrade", f"--data-dir={server.data_dir}").stdout
    assert served(server) == b"w"
    assert (server.data_dir / "log/notes.txt").read_text() == "mine"


def test_the_rollback_to_etcd_works_after_the_upgrade(server):
    unpack("migrated", server)
    assert served(server) == b"v"
    command = (server.data_dir / "member/snap").read_text().splitlines()[-1]
    subprocess.run(command, shell=True, check=True, cwd=server.data_dir)
    assert served(server, etcd=True) == b"old"


@pytest.mark.parametrize(("name", "is_mounted"), [
    ("migrated", False), pytest.param("plain", True, marks=pytest.mark.netns)])
def test_an_upgrade_is_killed_at_every_step(server, killer, name, is_mounted):
    unpack(name, server)
    old, volume = server.data_dir.rename(server.folder / "old"), server.folder / "volume"
    for step in itertools.count(1):
        for folder in (server.data_dir, volume):
            shutil.rmtree(folder, ignore_errors=True)
        subprocess.run(["cp", "-a", old, server.data_dir], check=True)
        with mounted(volume, server.data_dir / "member") if is_mounted else nullcontext():
            server.environment = {"LD_PRELOAD": str(killer), "KILL_AT": str(step)}
            try:
                server.start()
            except ServerFailed:
                assert server.process.poll() == -signal.SIGKILL, server.log()
            else:
                server.kill()
                break
            is_untouched = (server.data_dir / "db.meta").exists() and not (server.data_dir / "db").is_symlink()
            assert is_untouched or older_release_is_kept_out(server)
            server.environment = {}
            assert name == "plain" or (server.data_dir / "member").exists(), "etcd could start empty"
            if is_mounted and older_release_is_kept_out(server):
                subprocess.run(["umount", server.data_dir / "member"], check=True)
                assert "mount it" in refusal(server)
                subprocess.run(["mount", "--bind", volume, server.data_dir / "member"], check=True)
            assert served(server) == b"v", f"killed at step {step}"
    assert step > 15


@pytest.mark.parametrize("then", ["downgrade", "start"])
def test_a_downgrade_is_killed_at_every_step(server, killer, then):
    unpack("plain", server)
    identity = (server.data_dir / "identity").read_text()
    for step in itertools.count(1):
        assert served(server) == b"v", f"killed at step {step - 1}"
        done = subprocess.run([binary(), "downgrade", f"--data-dir={server.data_dir}"], capture_output=True,
                              env={"LD_PRELOAD": str(killer), "KILL_AT": str(step)})
        if done.returncode == 0:
            break
        assert done.returncode == -signal.SIGKILL, done.stderr
        if then == "downgrade":
            martlet("downgrade", f"--data-dir={server.data_dir}")
            assert (server.data_dir / "identity").read_text() == identity
    assert step > 10


def test_a_log_in_wal_dir_stays_there(server):
    server.flags = [f"--wal-dir={server.folder / 'wal'}"]
    write(server, b"v", kill=True)
    martlet("downgrade", f"--data-dir={server.data_dir}")
    assert (server.data_dir / "log").is_file()
    assert served(server) == b"v"
    assert (server.data_dir / STORE / "log").is_file() and not (server.data_dir / "log").exists()


@pytest.mark.netns
@pytest.mark.parametrize("kind", ["mount", "link"])
def test_a_log_on_a_disk_of_its_own_stays_there(server, kind):
    unpack("plain", server)
    log = server.data_dir / "log"
    disk = log.rename(server.folder / "disk")
    if kind == "link":
        log.symlink_to("../disk")
    with mounted(disk, log) if kind == "mount" else nullcontext():
        write(server, b"w", kill=True)
        assert list(disk.glob("*.wal"))
        martlet("downgrade", f"--data-dir={server.data_dir}")
        assert list(disk.glob("*.wal"))
        assert served(server) == b"w"
    if kind == "mount":
        assert "has no segment" in refusal(server)


def test_a_store_in_each_layout_is_refused(server):
    write(server, b"new")
    member = (server.data_dir / "member").rename(server.folder / "member")
    unpack("plain", server)
    member.rename(server.data_dir / "member")
    assert "there are two stores" in refusal(server)
    refused("export", server.data_dir, f"--output={server.folder / 'x.db'}", saying="there are two stores")


@pytest.mark.parametrize(("name", "command", "saying"), [
    ("plain", "rm identity", "identity file is missing"), ("plain", "rm -r log db*", "has no segment"),
    ("plain", "truncate -s 4096 log/*1.wal", "truncated"),
    ("migrated", "rm -r identity log db* takeover", "its store in")])
def test_an_incomplete_directory_is_refused(server, name, command, saying):
    unpack(name, server)
    subprocess.run(command, shell=True, check=True, cwd=server.data_dir)
    server.start(wait=False)
    assert server.wait_exit() == 1 and saying in server.log()


@pytest.mark.netns
def test_the_store_stays_if_the_volume_at_member_is_too_small(server):
    unpack("plain", server)
    member = server.data_dir / "member"
    member.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m", "tmpfs", member], check=True)
    try:
        assert served(server) == b"v"
        assert "the store stays in" in server.log() and not list(member.iterdir())
    finally:
        subprocess.run(["umount", "--lazy", member], check=True)


def test_a_migration_that_the_older_release_began_is_finished(server):
    unpack("migrated", server)
    # It was killed while it built the database, before it recorded anything else.
    subprocess.run("rm identity takeover member member.v2 log/* && mv member.etcd member", shell=True, check=True,
                   cwd=server.data_dir)
    assert served(server) == b"old"
