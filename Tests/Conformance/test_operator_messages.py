"""test_operator_messages.py: commands and logs name the real cause, once, and help is where people look for it.

Belongs here: help, reasons for unusable peers, scaling down, hints in the log. Never here: `martlet status`.
"""

from __future__ import annotations

import base64
import os
import re
import socket
import subprocess
from pathlib import Path

import grpc
import pytest
import requests

from auth import guarded
from automatic_members import Town, voters
from client import Client
from cluster import Cluster, wait_until
from launch.certs import make_cluster_certificates
from migration import martlet, refused
from server import HOST, REPOSITORY, Server, binary, free_port, make_certificates
from status import finding

pytestmark = pytest.mark.martlet


def test_help():
    text = martlet("help").stdout
    assert text == martlet("--help").stdout
    assert martlet("version").stdout == martlet("--version").stdout
    headings = re.findall(r"^([A-Z].*):$", text, re.M)
    assert headings[0].startswith("Commands") and headings[1] == "Common flags" and "without effect" in headings[-1]
    assert "No effect" not in text.partition(headings[-1])[0]
    for command in re.findall(r"^  martlet ([a-z]+(?: [a-z][a-z-]+)?)", text, re.M):
        assert martlet("help", *command.split()).stdout.startswith(f"usage: martlet {command}")
    assert "martlet cert renew" in martlet("cert", "--help").stdout


def test_the_manual_and_the_completions_have_every_flag(tmp_path):
    subprocess.run([REPOSITORY / "Packaging/manual.py", binary(), tmp_path], check=True)
    text = martlet("help").stdout
    for command in re.findall(r"^  martlet ([a-z]+(?: [a-z][a-z-]+)?)", text, re.M):
        text += martlet(*command.split(), "--help").stdout
    flags = set(re.findall(r"^  (?:-\w, )?--([a-z0-9-]+)", text, re.M))
    assert {"format", "timeout", "out", "san"} <= flags
    for name in "martlet.1", "bash/martlet", "zsh/_martlet", "fish/martlet.fish":
        page = (tmp_path / name).read_text()
        page = re.sub(r"\\f[BIR]|\\", "", page)
        assert flags <= set(re.findall(r"(?:--|-l )([a-z0-9-]+)", page)) and "add-member" in page, name
    files = re.search(r"^ +(.*)\) _filedir; return", (tmp_path / "bash/martlet").read_text(), re.M)[1].split(" | ")
    assert "--out" in files and "--timeout" not in files


def test_offline_commands_read_the_servers_variables(tmp_path, monkeypatch):
    with Server() as server, Client(server.endpoint) as client:
        client.put(b"k", b"v")
        martlet("snapshot", "save", tmp_path / "snapshot", f"--endpoints={server.endpoint}")
    monkeypatch.setenv("ETCD_DATA_DIR", str(tmp_path / "data"))
    monkeypatch.setenv("ETCD_NAME", "from-variable")
    monkeypatch.setenv("ETCD_QUOTA_BACKEND_BYTES", "of no concern to it")
    assert "using ETCD_NAME, ETCD_DATA_DIR" in martlet("snapshot", "restore", tmp_path / "snapshot").stderr
    assert "from-variable" in martlet("recover", "--dry-run").stdout
    assert "from-variable" in martlet("recover", "--dry-run", f"--data-dir={tmp_path}/data/").stdout

    # The variables are about one member, so a command line about another one works as it does without them.
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ETCD_WAL_DIR", str(tmp_path / "wal"))
    monkeypatch.setenv("ETCD_INITIAL_CLUSTER", "from-variable=http://10.0.0.1:2380")
    refused("recover", "--name=other", "--yes", saying="other.martlet")
    assert "ignoring ETCD_" in martlet("snapshot", "restore", "snapshot", "--data-dir=copy").stderr
    monkeypatch.setenv("ETCD_DATA_DIR", "same")
    said = martlet("snapshot", "restore", "snapshot", "--data-dir=same", "--name=default").stderr
    assert "ignoring ETCD_" in said and "ETCD_DATA_DIR" not in said, "it restores there"
    monkeypatch.setenv("ETCD_CONFIG_FILE", "config.yml")
    martlet("snapshot", "restore", "snapshot", "--data-dir=second-copy")
    assert not (tmp_path / "wal").exists()

    (tmp_path / "config.yml").write_text("name: from-file\ndata-dir: configured\n")
    martlet("snapshot", "restore", "snapshot")
    assert "from-file" in martlet("recover", "--dry-run", "--data-dir=configured").stdout


def test_bootstrap_does_not_act_on_this_machine_while_etcdctl_points_elsewhere(monkeypatch):
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", "https://n1.invalid:2379")
    refused("bootstrap", saying="ETCDCTL_ENDPOINTS names no member on this machine", status=2)


@pytest.mark.cluster
def test_bootstrap_says_why_a_peer_cannot_be_used(tmp_path):
    pairs = make_cluster_certificates(tmp_path, [HOST])
    tls = [f"--peer-cert-file={pairs.peer.cert}", f"--peer-key-file={pairs.peer.key}",
           f"--peer-trusted-ca-file={pairs.ca}"]
    with Cluster(1, certificates=pairs) as cluster, Server() as plain, socket.create_server((HOST, 0)) as silent:
        secure = cluster.members[0].peer_port
        for address, flags, words in [
            (f"{HOST}:{free_port()}", [], "Connection refused"),
            (f"{HOST}:{silent.getsockname()[1]}", [], "timed out|not finished within"),
            (f"{HOST}:{secure}", [], "speaks TLS"),
            (f"{HOST}:{plain.peer_port}", tls, "does not speak TLS"),
            (f"localhost:{secure}", tls, "certificate is for 127.0.0.1, not for localhost"),
        ]:
            refused("bootstrap", f"--members={address}", "--wait=0s", *flags, saying=f"timed out: .*({words})")


@pytest.mark.cluster
def test_members_without_data_say_that_the_survivor_has_no_quorum(tmp_path):
    with Cluster(0, start=False) as cluster:
        town = Town(cluster, tmp_path, places=3)
        town.start(0, 1, 2)
        assert town.found(0, 1, 2).returncode == 0
        town.wait_roles(**voters(0, 1, 2))
        for member in town.members[:2]:
            member.kill()
            member.wipe()
        town.start(0)
        wait_until(lambda: "n2 has data but no quorum" in town.members[0].log(), "the reason", 120)
        assert "Connection refused" in town.members[0].log()


@pytest.mark.cluster
def test_scaling_down_removes_a_dead_member_first(tmp_path):
    with Cluster(0, start=False) as cluster:
        town = Town(cluster, tmp_path, places=5)
        town.start(*range(5))
        assert town.found(*range(5)).returncode == 0
        town.wait_roles(**voters(*range(5)))
        town.members[0].kill()
        cluster.wait_agreed()
        done = town.run("scale", "2", "--dry-run")
        assert done.stdout == "5 members, desired size 2; to leave: n0 (down), n4, n3; dry run: nothing was changed\n"
        assert "tolerates no failure" in done.stderr
        assert "n0 is down, and stays" in town.run("scale", "5", "--dry-run").stderr
        town.wait_roles(**voters(*range(5)))
        done = town.run("scale", "3")
        assert (done.stdout, done.stderr) == ("5 members, desired size 3; to leave: n0 (down), n4\n", "")
        town.wait_roles(**voters(1, 2, 3))
        wait_until(lambda: "waiting to rejoin" in town.members[4].log(), "n4 has left")
        assert '"fatal"' not in town.members[4].log()
        assert town.run("scale", "7").returncode == 0
        town.members[4].kill()
        finding("desired-size", f"--endpoints={town.members[1].endpoint}", saying="the desired size is 7")


def test_repeated_refusals_are_counted(tmp_path):
    with Server(certificates=make_certificates(tmp_path)) as server:
        for port in server.port, server.peer_port:
            for _ in range(100):
                with socket.create_connection((HOST, port)) as connection, connection.makefile("rb") as reader:
                    connection.sendall(b"GET /raft/probing HTTP/1.1\r\nHost: a\r\n\r\n")
                    reader.read()
        wait_until(lambda: "refused a connection" in server.log(), "the first refusal")
        server.stop()
        for words in "refused a connection", "spoke plain text":
            assert 1 <= server.log().count(words) <= 12


def test_the_journal_gets_each_lines_priority(tmp_path: Path):
    def lines(is_journal: bool) -> list[str]:
        with open(tmp_path / "log", "w") as log:
            own = os.fstat(log.fileno())
            variables = {"JOURNAL_STREAM": f"{own.st_dev}:{own.st_ino + (not is_journal)}", "ETCD_NO_SUCH": "1"}
            subprocess.run([binary(), f"--data-dir={tmp_path / 'log'}"], env=variables, stderr=log, timeout=60)
        return [line[:18] for line in (tmp_path / "log").read_text().splitlines()]

    assert lines(True) == ['<6>{"level":"info"', '<4>{"level":"warn"', '<2>{"level":"fatal']
    assert {line[0] for line in lines(False)} == {"{"}


def test_a_request_to_v2_gets_a_hint_and_the_gateway_counts_as_traffic():
    def traffic(direction: str) -> int:
        text = requests.get(f"{server.url}/metrics", timeout=30).text
        return int(re.search(rf"^etcd_network_client_grpc_{direction}_bytes_total (\d+)", text, re.M)[1])

    with Server() as server:
        assert requests.get(f"{server.url}/v2/keys/a", timeout=30).status_code == 404
        wait_until(lambda: "--enable-v2" in server.log(), "the hint")
        put = {"key": "aw==", "value": base64.b64encode(bytes(100_000)).decode()}
        requests.post(f"{server.url}/v3/kv/put", json=put, timeout=30).raise_for_status()
        requests.post(f"{server.url}/v3/kv/range", json={"key": "aw=="}, timeout=30).raise_for_status()
        assert 100_000 < traffic("received") < 101_000 and 100_000 < traffic("sent") < 101_000


def test_status_and_member_list_without_a_login():
    with guarded() as (_, server), Client(server.endpoint) as client:
        for call in client.status, client.members:
            with pytest.raises(grpc.RpcError, match="user name is empty"):
                call()
        wait_until(lambda: "--martlet-anonymous-status" in server.log(), "the hint")
    with guarded("--martlet-anonymous-status") as (_, server), Client(server.endpoint) as client:
        assert client.status().leader == client.members().members[0].ID
        assert requests.post(f"{server.url}/v3/cluster/member/list", json={}, timeout=30).ok
        for call in lambda: client.get(b"k"), client.hash_kv, lambda: client.alarm("GET"):
            with pytest.raises(grpc.RpcError, match="user name is empty"):
                call()
