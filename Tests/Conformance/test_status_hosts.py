"""test_status_hosts.py: the findings of `martlet status` about a member's host: its disk, limits, clock and link.

Belongs here: provoking these faults. Never here: the table, the verdict and the other findings (test_status.py).
"""

from __future__ import annotations

import os
import select
import shutil
import signal
import socket
import socketserver
import subprocess
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from client import Client
from cluster import STEADY, wait_until
from resource_limits import FewDescriptors, fill, small_disk, write_until_refused  # noqa: F401
from server import HOST, Server, free_port
from status import backed_up, finding, flags_of, healthy

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


def test_a_full_disk(small_disk):  # noqa: F811
    with Server(data_dir=small_disk / "data") as server, Client(server.endpoint) as client:
        fill(small_disk, 24 << 20)
        write_until_refused(client)
        document = finding("disk-full", f"--endpoints={server.endpoint}", saying="df -h")[1]
        assert (document["state"], document["exit"]) == ("read-only", 2)
        assert "quota" not in [each["id"] for each in document["findings"]]


def test_a_corrupt_page():
    with Server() as server:
        with Client(server.endpoint) as client:
            for number in range(20):
                client.put(b"k%d" % number, os.urandom(20_000))
        server.stop()
        database = next(server.data_dir.rglob("db"))
        with open(database, "r+b") as file:
            file.seek(database.stat().st_size // 2)
            file.write(b"corrupt")
        server.start(wait=False)
        assert finding("corruption", f"--endpoints={server.endpoint}")[1]["exit"] == 2


def test_a_member_that_ran_out_of_descriptors():
    with FewDescriptors() as server:
        with ExitStack() as connections:
            for _ in range(260):
                connections.enter_context(socket.create_connection((server.host, server.port), timeout=10))
            wait_until(lambda: "raise LimitNOFILE" in server.log(), "the limit is reached")
        finding("connection-limit", f"--endpoints={server.endpoint}", saying="LimitNOFILE")


def test_an_error_that_nothing_else_explains(tmp_path):
    (tmp_path / "logs").mkdir()
    with Server([f"--log-outputs=stderr,{tmp_path / 'logs/log'}"]) as server:
        shutil.rmtree(tmp_path / "logs")
        os.kill(server.pid, signal.SIGHUP)
        finding("logged-error", f"--endpoints={server.endpoint}", saying="cannot reopen a log file")


def test_a_clock_that_is_ahead(tmp_path):
    library, source = tmp_path / "clock_ahead.so", Path(__file__).with_name("clock_ahead.c")
    subprocess.run([shutil.which("cc") or "clang", "-shared", "-fPIC", "-o", library, source], check=True)
    with backed_up(tmp_path, *STEADY) as cluster:
        member = cluster.members[cluster.follower()]
        member.environment = {"LD_PRELOAD": str(library)}
        member.restart()
        finding("clock-skew", *flags_of(cluster), saying=f"The clock of {member.name} is 10 min ahead")
        member.environment = {}
        member.restart()
        healthy(*flags_of(cluster))


class DistantPort(socketserver.BaseRequestHandler):
    """Forwards a connection to `server.target`, and delays each read by 75 ms."""

    def handle(self) -> None:
        with suppress(OSError), socket.create_connection(self.server.target) as target:
            other = {self.request: target, target: self.request}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                time.sleep(0.075)
                other[ready].sendall(data)


def test_a_link_with_high_latency(tmp_path):
    with backed_up(tmp_path, "--election-timeout=5000") as cluster, ExitStack() as stack:
        member = cluster.members[cluster.follower()]
        member.stop()
        proxy = socketserver.ThreadingTCPServer((HOST, member.peer_port), DistantPort, bind_and_activate=False)
        proxy.daemon_threads, proxy.allow_reuse_address, proxy.target = True, True, (HOST, free_port())
        stack.enter_context(proxy).server_bind()
        proxy.server_activate()
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        stack.callback(proxy.shutdown)
        member.flags.append(f"--listen-peer-urls=http://{HOST}:{proxy.target[1]}")
        member.start()
        finding("slow-network", *flags_of(cluster), "--timeout=10s", saying=f"to {member.name} takes")
