"""test_service.py: what a service manager is told: systemd's Type=notify and WatchdogSec=, a kubelet's probes.

Belongs here: the notification socket, probes and the end of a member that starts. Never here: exit statuses of
failures (test_faults.py), probes of one that serves (test_http.py).
Source of truth: sd_notify(3); etcd says READY=1 once it serves, and Debian's unit waits for that.
"""

from __future__ import annotations

import os
import signal
import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests

from client import Client
from cluster import Cluster, wait_until
from server import HOST, READY, Server, free_port


@pytest.fixture(params=["path", "abstract"])
def manager(request) -> Iterator[tuple[str, socket.socket]]:
    """A manager's socket, and how NOTIFY_SOCKET names it."""
    with tempfile.TemporaryDirectory(prefix="m-", dir="/tmp") as folder, socket.socket(
            socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
        name = f"{folder}/notify" if request.param == "path" else f"@martlet-test-{os.getpid()}"
        listening.bind(name.replace("@", "\0"))
        listening.settimeout(30)
        yield name, listening


def test_ready_is_told_once_it_serves(manager):
    name, listening = manager
    server = Server(environment={"NOTIFY_SOCKET": name}, start=False)
    try:
        server.start(wait=False)
        assert b"READY=1" in listening.recv(1000).split(b"\n")
        with Client(server.endpoint, seconds=5) as client:
            client.put(b"k", b"served from that moment on")
    finally:
        server.close()


@pytest.mark.martlet
def test_stopping_is_told(manager):
    name, listening = manager
    server = Server(environment={"NOTIFY_SOCKET": name})
    try:
        assert listening.recv(1000) == b"READY=1"
        server.end(signal.SIGTERM)
        assert listening.recv(1000) == b"STOPPING=1"
    finally:
        server.close()


@pytest.mark.martlet
@pytest.mark.cluster
@pytest.mark.parametrize("manager", ["path"], indirect=True)
def test_a_removed_member_does_not_fail(manager):
    """It ended before it was ready: systemd took that for a failure, and started it for ever."""
    name, listening = manager
    with Cluster(3) as three:
        removed = three.members[three.follower()]
        number = three.member_id(removed)
        removed.kill()
        three.change(lambda c: c.member_remove(number))
        three.members.remove(removed)
        three.former.append(removed)
        removed.environment["NOTIFY_SOCKET"] = name
        removed.start(wait=False)
        assert removed.wait_exit() == 0
        told = []
        while b"STOPPING=1" not in told:
            told.append(listening.recv(1000))
        assert b"READY=1" in told


@pytest.mark.martlet
@pytest.mark.parametrize("process", ["", "export WATCHDOG_PID=$$;"])
def test_a_watchdog_hears_again_and_again_that_it_lives(manager, process: str):
    name, listening = manager
    server = Server(environment={"NOTIFY_SOCKET": name, "WATCHDOG_USEC": "200000"}, start=False)
    server.launcher = ["sh", "-c", process + 'exec "$@"', "sh"]
    try:
        server.start(wait=False)
        signs = 0
        while signs < 3:
            signs += listening.recv(1000) == b"WATCHDOG=1"
    finally:
        server.close()


@pytest.mark.martlet
@pytest.mark.parametrize("watchdog", [
    {"WATCHDOG_USEC": "1000", "WATCHDOG_PID": "1"}, {"WATCHDOG_USEC": "0"}, {"WATCHDOG_USEC": "soon"}])
def test_a_watchdog_that_asks_another_process_or_none_hears_nothing(manager, watchdog: dict[str, str]):
    name, listening = manager
    server = Server(environment={"NOTIFY_SOCKET": name, **watchdog})
    try:
        assert listening.recv(1000) == b"READY=1"
        server.end(signal.SIGTERM)
        assert listening.recv(1000) == b"STOPPING=1"
    finally:
        server.close()


@pytest.mark.martlet
def test_a_manager_that_can_not_be_told_is_warned_of_once():
    """A unit whose RestrictAddressFamilies= lacked AF_UNIX never became active, and nothing said why."""
    with Server(environment={"NOTIFY_SOCKET": "/nonexistent/notify", "WATCHDOG_USEC": "200000"}) as server:
        server.stop()
        warnings = [line for line in server.log().splitlines() if "NOTIFY_SOCKET" in line]
        assert len(warnings) == 1
        assert "RestrictAddressFamilies" in warnings[0] and "No such file or directory" in warnings[0]


@pytest.mark.parametrize("name", ["/nonexistent/notify", "@nobody-listens", "relative", "/" + "x" * 200])
def test_a_manager_that_is_not_there_keeps_nobody_from_serving(name: str):
    server = Server(environment={"NOTIFY_SOCKET": name})
    try:
        with Client(server.endpoint, seconds=5) as client:
            client.put(b"k", b"v")
    finally:
        server.close()


@pytest.mark.martlet
def test_a_start_that_takes_long_passes_a_liveness_probe(shim: Path, tmp_path: Path):
    """A kubelet ended a member while it installed a snapshot, and the next start began from the beginning."""
    slowness, port = tmp_path / "slow", free_port()
    slowness.write_text("5000")  # for each sync, of which a start makes several
    server = Server([f"--listen-metrics-urls=http://{HOST}:{port}"], start=False,
                    environment={"LD_PRELOAD": str(shim), "SLOW_DISK": str(slowness)})

    def probe(path: str) -> tuple[int, str]:
        reply = requests.get(f"http://{HOST}:{port}{path}", timeout=20)
        return reply.status_code, reply.text

    def listens() -> bool:
        with socket.socket() as client:
            return client.connect_ex((HOST, port)) == 0

    def serves() -> bool:
        """Asks for a sign of life each time: the port is never closed on the way."""
        assert probe("/livez") == (200, "ok\n")
        return READY in server.log()
    try:
        server.start(wait=False)
        wait_until(listens, "the port for probes is open")
        assert probe("/readyz") == (503, "the member is starting or stopping\n")
        assert probe("/livez") == (200, "ok\n")
        slowness.write_text("0")
        wait_until(serves, "it serves")
        assert probe("/readyz") == (200, "ok\n")
    finally:
        server.close()


@pytest.mark.martlet
def test_a_start_that_asks_silent_members_ends_when_told_to():
    """It ended as a failure, with a fatal line and status 1."""
    with socket.create_server((HOST, 0)) as silent, Server(start=False) as server:
        port = silent.getsockname()[1]
        server.flags = ["--initial-cluster-state=existing", f"--initial-cluster={server.name}="
                        f"http://{HOST}:{server.peer_port},silent=http://{HOST}:{port}"]
        server.start(wait=False)
        silent.settimeout(30)
        with silent.accept()[0]:  # it is asked now, and does not answer
            assert server.end(signal.SIGTERM) == 0
        assert "stopped during startup" in server.log()


@pytest.mark.martlet
def test_a_start_that_waits_for_its_disk_ends_when_told_to(shim: Path, tmp_path: Path):
    """As while it installs a large snapshot: it went on until all was done, or until it was killed."""
    slowness = tmp_path / "slow"
    slowness.write_text("1000000")  # for each sync: far longer than the test
    with Server(environment={"LD_PRELOAD": str(shim), "SLOW_DISK": str(slowness)}, start=False) as server:
        server.start(wait=False)
        wait_until(lambda: '"starting"' in server.log(), "it takes signals")
        assert server.end(signal.SIGTERM) == 0
