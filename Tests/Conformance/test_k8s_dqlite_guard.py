"""test_k8s_dqlite_guard.py: k8s-dqlite stays out of a directory that Martlet serves, and what it took still works.

Belongs here: the guard and the rollback, IPv6 addresses, large objects. Never here: the migration itself
(test_k8s_dqlite.py).
"""

from __future__ import annotations

import errno
import os
import shutil
from pathlib import Path

import pytest

from client import Client, compare, op_put
from cluster import wait_until
from k8s_dqlite import FIRST_ID, files, make_pair, nodes, write_info
from kine_files import dqlite
from migration import martlet, refused

pytestmark = pytest.mark.martlet


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return make_pair(tmp_path_factory.mktemp("pair"))


def k8s_dqlite_refuses(directory: Path) -> bool:
    """go-dqlite's app.New fails if stat of the file `join` fails with anything but ENOENT."""
    try:
        os.stat(directory / "join")
    except OSError as error:
        return error.errno != errno.ENOENT
    return False


def test_k8s_dqlite_refuses_a_migrated_directory_until_the_rollback(tmp_path: Path, pair: Path) -> None:
    old = dqlite(tmp_path / "backend1")
    with nodes(tmp_path, pair) as [node]:
        write_info(node, FIRST_ID)
        before = files(old)
        assert not k8s_dqlite_refuses(old)
        node.start()
        assert k8s_dqlite_refuses(old)
        node.stop()
        # As an earlier release left it.
        (old / "join").unlink()
        node.start()
        node.stop()
        assert k8s_dqlite_refuses(old)
        shutil.rmtree(old / "martlet")
        assert k8s_dqlite_refuses(old), "a lost or unmounted data directory is no rollback"
        (old / "martlet.taken").unlink()
        assert not k8s_dqlite_refuses(old)
        assert files(old) == before
        node.start()
        assert k8s_dqlite_refuses(old), "after a second migration"
        assert "can still start" not in node.log()


def test_the_outdated_files_of_a_migrated_directory_are_not_imported(tmp_path: Path, pair: Path) -> None:
    old = dqlite(tmp_path / "backend1")
    with nodes(tmp_path, pair) as [node]:
        write_info(node, FIRST_ID)
        node.start()
        node.stop()
        refused("import", old, f"--data-dir={tmp_path / 'new'}", saying="lack all later writes")
        refused("export", old, f"--output={tmp_path / 'out.db'}", saying="lack all later writes")
        martlet("export", old / "martlet", f"--output={tmp_path / 'out.db'}")


def test_k8s_dqlite_refuses_a_directory_that_martlet_began(tmp_path: Path, pair: Path) -> None:
    with nodes(tmp_path, pair) as [node]:
        (node.data_dir / "init.yaml").write_text(f"Address: {node.address}\n")
        node.start()
        assert k8s_dqlite_refuses(node.data_dir)


def test_dqlites_own_join_file_is_kept(tmp_path: Path, pair: Path) -> None:
    old = dqlite(tmp_path / "backend1")
    (old / "join").touch()
    with nodes(tmp_path, pair) as [node]:
        write_info(node, FIRST_ID)
        node.start()
        assert (old / "join").is_file()
        assert "k8s-dqlite can still start on this directory" in node.log()


def test_an_ipv6_node_restarts_also_on_files_without_quotes(tmp_path: Path, pair: Path) -> None:
    with nodes(tmp_path, pair) as [node]:
        address = f"[::1]:{node.peer_port}"
        (node.data_dir / "init.yaml").write_text(f"Address: '{address}'\n")
        for _ in range(2):
            node.start()
            wait_until(lambda: f"Address: '{address}'\n" in node.file("cluster.yaml"), "the files have quotes")
            assert f"Address: '{address}'\n" in node.file("info.yaml")
            node.stop()
            for name in ("info.yaml", "cluster.yaml"):
                (node.data_dir / name).write_text(node.file(name).replace("'", ""))


def test_an_object_of_4_mib_is_updated_through_any_node(tmp_path: Path, pair: Path) -> None:
    with nodes(tmp_path, pair, 2) as made:
        (made[0].data_dir / "init.yaml").write_text(f"Address: {made[0].address}\n")
        (made[1].data_dir / "init.yaml").write_text(f"Cluster: [{made[0].address}]\nAddress: {made[1].address}\n")
        key, revision = b"/registry/configmaps/default/large", 0
        for node in made:
            node.start()
            wait_until(lambda node=node: "Role: 1" not in (node.file("cluster.yaml") or "Role: 1"), "it votes")
            with Client(node.endpoint) as client:
                done = client.txn([compare(key, "mod_revision", "=", revision)], [op_put(key, os.urandom(4 << 20))])
                assert done.succeeded
                revision = done.header.revision
