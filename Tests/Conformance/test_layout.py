"""test_layout.py: etcd's runbooks test, delete, swap, archive, mount and link DATA/member.

Belongs here: what they do to a Martlet member, who owns files, and the default directory.
Never here: incomplete directories (test_start_refusals.py), layout 1 (test_layout_upgrade.py).
"""

from __future__ import annotations

import os
import shutil
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from layout import STORE, etcd_refuses, listing, mounted, refusal, roll_back, served, write
from migration import etcdutl, martlet, refused, restore_flags, tool
from server import Server, binary

pytestmark = pytest.mark.martlet


@pytest.fixture
def server() -> Iterator[Server]:
    # Format 1, because a downgrade refuses any other.
    with Server(start=False, environment={"ETCD_MARTLET_PLAIN_VALUES": "true"}) as made:
        yield made


def exported(server: Server) -> Path:
    martlet("export", server.data_dir, f"--output={server.folder / 'saved.db'}")
    return server.folder / "saved.db"


@pytest.mark.parametrize("migrated", [False, True])
def test_an_archive_of_member_has_everything(server, migrated):
    if migrated:
        write(server, b"old", etcd=True)
    write(server, b"saved", kill=True)
    assert (server.data_dir / "member/wal").is_dir()
    archive = server.folder / "member.tar"
    subprocess.run(["tar", "-cSf", archive, "-C", server.data_dir, "member"], check=True)
    shutil.rmtree(server.data_dir)
    server.data_dir.mkdir()
    subprocess.run(["tar", "-xf", archive, "-C", server.data_dir], check=True)
    assert etcd_refuses(server)
    assert served(server) == b"saved"


@pytest.mark.parametrize("command", ["rm -rf member", "rm -rf member/*", "mv member member.bak"])
def test_deleting_member_resets_it_with_a_warning(server, command):
    write(server, b"old", etcd=True)
    write(server, b"new")
    subprocess.run(command, shell=True, check=True, cwd=server.data_dir)
    assert served(server) is None
    assert "was deleted or emptied" in server.log()


@pytest.mark.parametrize("restorer", ["etcdutl", "martlet"])
def test_a_restored_member_folder_is_swapped_in(server, restorer):
    write(server, b"saved")
    snapshot = exported(server)
    write(server, b"mistake")
    shutil.rmtree(server.data_dir / "member")
    run = etcdutl if restorer == "etcdutl" else martlet
    run("snapshot", "restore", snapshot, *restore_flags(server), f"--data-dir={server.folder / 'fresh'}")
    (server.folder / "fresh/member").rename(server.data_dir / "member")
    assert served(server) == b"saved"


def test_a_restore_takes_a_directory_whose_member_was_deleted(server):
    write(server, b"saved")
    snapshot = exported(server)
    refused("snapshot", "restore", snapshot, *restore_flags(server), saying="is not empty")
    shutil.rmtree(server.data_dir / "member")
    martlet("snapshot", "restore", snapshot, *restore_flags(server))
    assert etcd_refuses(server)
    assert served(server) == b"saved"


@pytest.mark.netns
def test_member_is_a_volume(server):
    volume, member = server.folder / "volume", server.data_dir / "member"
    with mounted(volume, member):
        write(server, b"old", etcd=True)
        write(server, b"new")
    assert "mount it" in refusal(server)
    # Stale files below the mount point are refused too, but a copy of the whole directory is not.
    shutil.copytree(volume, member, dirs_exist_ok=True)
    assert "mount it" in refusal(server)
    refused("export", server.data_dir, f"--output={server.folder / 'x.db'}", saying="mount it")
    with Server(data_dir=shutil.copytree(server.data_dir, server.folder / "copy", symlinks=True), start=False) as copy:
        assert served(copy) == b"new"
    shutil.rmtree(server.data_dir)
    with mounted(volume, member):
        assert served(server) == b"new"
        refused("downgrade", f"--data-dir={server.data_dir}", saying="is a separate volume")


def test_member_is_a_link(server):
    disk = server.folder / "disk"
    disk.mkdir(mode=0o700)
    server.data_dir.mkdir(mode=0o700)
    (server.data_dir / "member").symlink_to(disk)
    write(server, b"old", etcd=True)
    write(server, b"new")
    assert (disk / "martlet/identity").exists()
    disk.rename(server.folder / "away")
    assert "mount it" in refusal(server)
    (server.folder / "away").rename(disk)
    assert served(server) == b"new"


@pytest.mark.parametrize("release", ["3.4", "3.5"])
@pytest.mark.parametrize("has_wal_dir", [False, True])
def test_etcd_refuses_a_directory_that_martlet_began(server, release, has_wal_dir):
    server.flags = [f"--wal-dir={server.folder / 'wal'}"] * has_wal_dir
    write(server, b"v")
    assert etcd_refuses(server, release)
    assert served(server) == b"v"


def test_tools_that_need_etcds_files_fail(server):
    write(server, b"old", etcd=True)
    backup = shutil.copytree(server.data_dir / "member", server.folder / "backup/member")
    write(server, b"new")
    database = server.data_dir / "member/snap/db"
    for command in (["cp", "-a", database, server.folder / "copy"],
                    [tool("etcdutl-3.5"), "defrag", "--data-dir", server.data_dir],
                    [tool("etcdutl-3.5"), "snapshot", "status", database],
                    # This is how kubeadm rolls back.
                    ["cp", "-r", backup, server.data_dir]):
        assert subprocess.run(command, capture_output=True, timeout=60).returncode != 0, command
    assert served(server) == b"new"


def test_the_database_of_a_stopped_member_is_at_its_old_path(server):
    write(server, b"v")
    with closing(sqlite3.connect(f"file:{server.data_dir / 'db'}?mode=ro", uri=True)) as database:
        assert database.execute("SELECT val FROM log").fetchall() == [(b"v",)]
    write(server, b"w", kill=True)
    refused("export", server.data_dir / "db", f"--output={server.folder / 'x.db'}", saying="has newer writes")


def test_files_of_the_operator_are_kept(server):
    write(server, b"v", etcd=True)
    own = [server.data_dir / name for name in ("db", "identity", "log/etcd.log", "takeover-notes.txt")]
    for path in own:
        path.parent.mkdir(exist_ok=True)
        path.write_text("mine")
    assert served(server) == b"v"
    assert "is not this member's database" in server.log()
    refused("downgrade", f"--data-dir={server.data_dir}", saying="move it away")
    assert [path.read_text() for path in own] == ["mine"] * len(own)


@pytest.mark.parametrize("wal", ["data/log", "data/member/wal", "wal"])
def test_etcds_wal_survives_for_the_rollback(server, wal):
    server.flags = [f"--wal-dir={server.folder / wal}"]
    write(server, b"old", etcd=True)
    write(server, b"new")
    roll_back(server)
    assert served(server, etcd=True) == b"old"


@pytest.mark.parametrize(("program", "folders", "used"), [
    ("martlet", [], "default.martlet"), ("martlet", ["default.etcd"], "default.etcd"),
    ("etcd", [], "default.etcd"), ("etcd", ["default.martlet"], "default.martlet")])
def test_the_default_directory(server, monkeypatch, program, folders, used):
    link = server.folder / program
    link.symlink_to(binary())
    words = [str(link)] + [word for word in server.command()[1:] if not word.startswith("--data-dir")]
    monkeypatch.setattr(server, "command", lambda: words)
    for folder in folders:
        (server.folder / folder).mkdir()
    write(server, b"v")
    assert (server.folder / used / STORE / "identity").exists()
    # An empty directory of the other name does not hide the data.
    for folder in ("default.etcd", "default.martlet"):
        (server.folder / folder).mkdir(exist_ok=True)
    assert served(server) == b"v"


def test_a_directory_that_is_named_is_used_whatever_its_name(server):
    (server.folder / "default.etcd").mkdir()
    server.data_dir = Path("default.martlet")
    write(server, b"v")
    assert not list((server.folder / "default.etcd").iterdir())


@pytest.mark.netns
def test_commands_that_read_work_on_a_read_only_mount(server):
    write(server, b"v", kill=True)
    before, view = listing(server.data_dir), server.folder / "view"
    with mounted(server.data_dir, view, read_only=True):
        assert "revision 2, 1 keys" in martlet("recover", f"--data-dir={view}", "--dry-run").stdout
        assert "1 revisions" in martlet("export", view, f"--output={server.folder / 'a.db'}").stdout
    martlet("export", server.data_dir / "member", f"--output={server.folder / 'b.db'}")
    assert listing(server.data_dir) == before


def test_root_keeps_the_owner_and_makes_parents_that_anyone_can_enter(server):
    write(server, b"v")
    snapshot = exported(server)
    try:
        os.chown(server.data_dir, 12345, 12345)
    except OSError:
        pytest.skip("only the real root can give files to another user")
    subprocess.run(["chown", "-hR", "12345:12345", server.data_dir], check=True)

    def owners():
        return {(path.lstat().st_uid, path.lstat().st_gid) for path in server.data_dir.rglob("*")}
    martlet("recover", f"--data-dir={server.data_dir}", "--yes")
    assert owners() == {(12345, 12345)}
    martlet("downgrade", f"--data-dir={server.data_dir}")
    assert owners() == {(12345, 12345)}
    subprocess.run("rm -rf *", shell=True, check=True, cwd=server.data_dir)
    martlet("snapshot", "restore", snapshot, *restore_flags(server))
    assert owners() == {(12345, 12345)}
    subprocess.run([binary(), "import", snapshot, f"--data-dir={server.folder / 'lib/martlet/default'}"],
                   check=True, capture_output=True, umask=0o077)
    modes = [(server.folder / name).stat().st_mode & 0o777 for name in ("lib", "lib/martlet", "lib/martlet/default")]
    assert modes == [0o755, 0o755, 0o700]


def test_recover_on_a_copy_leaves_the_log_of_the_original_alone(server):
    server.flags = [f"--wal-dir={server.folder / 'wal'}"]
    write(server, b"v")
    copy = shutil.copytree(server.data_dir, server.folder / "copy", symlinks=True)
    refused("recover", f"--data-dir={copy}", "--yes", saying="would use the same log")
    wal = shutil.copytree(server.folder / "wal", server.folder / "wal-copy")
    martlet("recover", f"--data-dir={copy}", f"--wal-dir={wal}", "--yes")
    assert served(server) == b"v"


def test_the_rollback_does_nothing_once_etcds_files_are_deleted(server):
    write(server, b"old", etcd=True)
    write(server, b"new")
    shutil.rmtree(server.data_dir / "member/snap.etcd")
    with pytest.raises(subprocess.CalledProcessError):
        roll_back(server)
    assert etcd_refuses(server)
