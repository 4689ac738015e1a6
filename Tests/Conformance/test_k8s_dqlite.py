"""test_k8s_dqlite.py: Martlet is started where k8s-dqlite was, with its command lines, files and data.

Belongs here: nodes as MicroK8s starts and joins them, folders that k8s-dqlite left. Never here: importing by hand
(test_kine.py), every flag and file by itself (Tests/SettingsTests/K8sDqlite).
"""

from __future__ import annotations

import fcntl
import json
import shutil
import socket
import ssl
import struct
import subprocess
import threading
from pathlib import Path

import grpc
import pytest

import k8s_dqlite
from client import Client, compare, op_put
from cluster import wait_until
from k8s_dqlite import FIRST_ID, Node, files, make_pair, nodes, write_info
from kine_files import NOW, dqlite, keys
from migration import leases
from server import HOST, Server, free_port

pair = k8s_dqlite.pair

pytestmark = pytest.mark.martlet


def by_certificate(node: Node, pair: Path) -> Client:
    """A client at the port for nodes, as dqlite's shell is one."""
    certificate, key = ((pair / name).read_bytes() for name in ("cluster.crt", "cluster.key"))
    return Client(node.address, credentials=grpc.ssl_channel_credentials(certificate, key, certificate),
                  options=[("grpc.ssl_target_name_override", "first-node")])


# -- new nodes --------------------------------------------------------------------------------

def test_a_node_serves_what_api_servers_need(tmp_path: Path, pair: Path) -> None:
    with nodes(tmp_path, pair) as [node]:
        # As Windows' editors save it.
        (node.data_dir / "init.yaml").write_bytes(b"\xef\xbb\xbfAddress: " + node.address.encode() + b"\r\n")
        node.start()
        assert node.socket.stat().st_mode & 0o777 == 0o600
        with Client(node.endpoint) as client:
            made = client.txn([compare(b"/registry/a", "mod_revision", "=", 0)], [op_put(b"/registry/a", b"1")])
            assert made.succeeded
            client.put(b"/registry/a", b"2")
            assert client.get(b"/registry/a").value == b"2"
            [member] = client.members().members
        node.kill()
        node.start()
        with Client(node.endpoint) as client, by_certificate(node, pair) as other:
            assert other.get(b"/registry/a").value == b"2"
        wait_until(lambda: not node.file("init.yaml"), "its files are written")
        assert node.file("info.yaml") == f"ID: {member.ID}\nAddress: {node.address}\nRole: 0\n"
        assert node.file("cluster.yaml") == f"- ID: {member.ID}\n  Address: {node.address}\n  Role: 0\n"


def test_new_nodes_join_by_themselves(tmp_path: Path, pair: Path) -> None:
    with nodes(tmp_path, pair, 3) as [first, *others]:
        (first.data_dir / "init.yaml").write_text(f"Address: {first.address}\n")
        first.start()
        with Client(first.endpoint) as client:
            client.put(b"k", b"1")
            gone = client.status().header.member_id
        for number, node in enumerate(others, 2):
            (node.data_dir / "init.yaml").write_text(f"Cluster:\n- {first.address}\nAddress: {node.address}\n")
            node.start()
            for known in [first, node]:
                wait_until(lambda: known.file("cluster.yaml").count("Role: 0") == number, "it votes")
            with Client(node.endpoint) as client:
                assert client.get(b"k").value == b"1"
        first.kill()
        with Client(others[0].endpoint) as client:
            wait_until(lambda: client.status().leader not in (0, gone), "a leader")
            client.put(b"k", b"2")
        with by_certificate(others[1], pair) as client:
            assert client.get(b"k").value == b"2"
            assert len(client.members().members) == 3


def test_only_holders_of_the_certificate_call_at_the_port_for_nodes(tmp_path: Path, pair: Path) -> None:
    stranger = tmp_path / "stranger"
    stranger.mkdir()
    make_pair(stranger)
    with nodes(tmp_path, pair) as [node]:
        (node.data_dir / "init.yaml").write_text(f"Address: {node.address}\n")
        node.start()
        certificate = (pair / "cluster.crt").read_bytes()
        for shown in [(None, None), [(stranger / name).read_bytes() for name in ("cluster.key", "cluster.crt")]]:
            credentials = grpc.ssl_channel_credentials(certificate, *shown)
            with Client(node.address, credentials=credentials,
                        options=[("grpc.ssl_target_name_override", "first-node")]) as client:
                with pytest.raises(grpc.RpcError) as refusal:
                    client.status()
                assert refusal.value.code() == grpc.StatusCode.UNAVAILABLE


def test_a_single_node_moves_by_update_yaml(tmp_path: Path, pair: Path) -> None:
    with nodes(tmp_path, pair, 2) as [node, other]:
        (node.data_dir / "init.yaml").write_text(f"Address: {node.address}\n")
        node.start()
        node.stop()
        node.address = f"{HOST}:{free_port((node.peer_port, other.peer_port))}"
        (node.data_dir / "update.yaml").write_text(f"Address: {node.address}\n")
        node.start()
        wait_until(lambda: node.address in node.file("cluster.yaml"), "the new address")
        wait_until(lambda: not node.file("update.yaml"), "update.yaml is done")
        assert node.address in node.file("info.yaml")
        (other.data_dir / "init.yaml").write_text(f"Cluster: [{node.address}]\nAddress: {other.address}\n")
        other.start()
        with Client(other.endpoint) as client:
            assert [m.peerURLs[0] for m in client.members().members if m.name == node.address] == [
                f"https://{node.address}"]


# -- folders that k8s-dqlite left -------------------------------------------------------------

@pytest.mark.parametrize("last", ["open-1", "0000000000000003-0000000000000003"])
def test_an_old_folder_is_taken_over_and_left_as_it_was(last: str, tmp_path: Path, pair: Path) -> None:
    old = dqlite(tmp_path / "backend1", last=last)
    with nodes(tmp_path, pair) as [node]:
        # The address of the log is of no interest: this node has moved.
        write_info(node, FIRST_ID)
        before = files(old)
        node.start()
        with Client(node.endpoint) as client:
            assert keys(client) == NOW
            assert leases(client) == {3600: (3600, [b"/registry/events/e"]), 15: (15, [b"/registry/masterleases/m"])}
            assert [m.ID for m in client.members().members] == [FIRST_ID]
            client.put(b"after", b"1")
        node.restart()
        with Client(node.endpoint) as client:
            assert client.get(b"after").value == b"1"
        node.stop()
        assert files(old) == {**before, "martlet.taken": b"1 3\n"}
        # Without what it has written since it does not go back to the old data.
        shutil.move(old / "martlet", tmp_path / "lost")
        node.start(wait=False)
        assert node.wait_exit() == 1
        assert "was already migrated" in node.log()
        shutil.rmtree(old / "martlet")
        shutil.move(tmp_path / "lost", old / "martlet")
        # The old server runs again, and writes: nobody chooses between the two by himself.
        segment = "0000000000000003-0000000000000003"
        shutil.copy(old / segment if last == segment else old / last, old / "open-2")
        node.start(wait=False)
        assert node.wait_exit() == 1
        assert "k8s-dqlite has run in" in node.log()


def test_three_old_folders_become_one_cluster(tmp_path: Path, pair: Path) -> None:
    with nodes(tmp_path, pair, 3) as made:
        table = {FIRST_ID + number: node.address for number, node in enumerate(made)}
        for number, node in enumerate(made):
            kept = files(node.data_dir)
            shutil.rmtree(node.data_dir)
            dqlite(node.data_dir, nodes=table)
            for name, data in kept.items():
                (node.data_dir / name).write_bytes(data)
            write_info(node, FIRST_ID + number)
        # One lags: it lacks what the late entries wrote.
        (made[0].data_dir / "open-1").unlink()
        made[0].start(wait=False)
        wait_until(lambda: "waiting for a majority of k8s-dqlite's voters" in made[0].log(), "it waits")
        for node in made[1:]:
            node.start(wait=False)
        for node in made:
            node.wait_ready()
            with Client(node.endpoint) as client:
                found = keys(client)  # One of them has 15 s to live.
                assert {**NOW, **found} == NOW and NOW.keys() - found.keys() <= {b"/registry/masterleases/m"}
                assert sorted(m.ID for m in client.members().members) == sorted(table)
            wait_until(lambda: node.file("cluster.yaml").count("Role: 0") == 3, "all vote")


# -- servers that still run -------------------------------------------------------------------

def test_a_folder_in_use_is_refused(tmp_path: Path, pair: Path) -> None:
    old = dqlite(tmp_path / "backend1")
    with nodes(tmp_path, pair) as [node], open(old / "dqlite-lock", "rb") as lock:
        write_info(node, FIRST_ID)
        fcntl.flock(lock, fcntl.LOCK_EX)
        node.start(wait=False)
        assert node.wait_exit() == 1
        assert "is in use: stop k8s-dqlite first" in node.log()


def answer_as_dqlite(listener: socket.socket, pair: Path) -> None:
    """Takes connections until the listener is closed; whoever asks who leads hears of a node."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair / "cluster.crt", pair / "cluster.key")
    while True:
        try:
            plain, _ = listener.accept()
        except OSError:
            return
        try:
            with context.wrap_socket(plain, server_side=True) as connection:
                if connection.recv(8) == struct.pack("<Q", 1):
                    connection.recv(16)
                    connection.sendall(struct.pack("<IBBHQ16s", 3, 1, 0, 0, FIRST_ID, b"127.0.0.1:1"))
        except OSError:
            continue


def test_a_running_k8s_dqlite_is_not_joined(tmp_path: Path, pair: Path) -> None:
    with nodes(tmp_path, pair) as [node], socket.create_server((HOST, 0)) as listener:
        other = f"{HOST}:{listener.getsockname()[1]}"
        thread = threading.Thread(target=answer_as_dqlite, args=(listener, pair), daemon=True)
        thread.start()
        (node.data_dir / "init.yaml").write_text(f"Cluster:\n- {other}\nAddress: {node.address}\n")
        node.start(wait=False)
        assert node.wait_exit() == 1
        assert f"{other} is a running k8s-dqlite" in node.log()
        listener.shutdown(socket.SHUT_RDWR)


# -- the command line -------------------------------------------------------------------------

def test_flags_without_effect_are_warned_of(tmp_path: Path, pair: Path) -> None:
    flags = ["--disk-mode", "--watch-query-timeout", "5s", "--min-tls-version=tls13", "--metrics",
             f"--metrics-listen={HOST}:{free_port()}", "--debug"]
    with nodes(tmp_path, pair, 1, *flags) as [node]:
        (node.data_dir / "init.yaml").write_text(f"Address: {node.address}\n")
        node.start()
        lines = [json.loads(line) for line in node.log().splitlines()]
        said = [line["msg"] for line in lines if "no effect" in line["msg"]]
        assert [text.split(": ")[1] for text in said] == ["--disk-mode", "--min-tls-version", "--watch-query-timeout"]


def test_commands_of_the_binary(tmp_path: Path) -> None:
    with_name = tmp_path / "k8s-dqlite"
    with_name.symlink_to(Server(start=False).executable)

    def run(*words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([with_name, *words], capture_output=True, text=True, timeout=60)

    assert run("version").stdout.startswith("martlet Version: ")
    assert "--storage-dir" in run("--help").stdout
    assert "martlet import" in run("migrator", "--mode=backup").stderr
    empty = run(f"--storage-dir={tmp_path}/none")
    assert (empty.returncode, "init.yaml" in empty.stderr) == (2, True)
