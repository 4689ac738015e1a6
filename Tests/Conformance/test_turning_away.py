"""test_turning_away.py: what the client port of a member does while it turns clients away.

Belongs here: probes, commands and handshakes. Never here: the faults that cause it (test_availability.py).
"""

from __future__ import annotations

import ctypes
import http.client
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import grpc
import pytest

import raw_http2 as h2
from availability.faults import Intercepted, intercept
from client import op_put
from cluster import Cluster, wait_until
from etcdctl import TOOLS
from migration import martlet, refused
from shims import shim
from status import finding, status

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


def get(member, path):
    connection = http.client.HTTPConnection(member.endpoint, timeout=20)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    finally:
        connection.close()


def test_a_member_without_a_quorum_serves_only_probes_and_operators(tmp_path, request):
    with Cluster(3, flags=("--martlet-close-when-isolated",)) as cluster:
        last, *others = cluster.members
        cluster.client(last).put(b"/k", b"v")
        watch = subprocess.Popen([TOOLS / "bin/etcdctl-3.5", f"--endpoints={last.url}", "watch", "--rev=1", "/k"],
                                 stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        request.addfinalizer(watch.kill)
        assert watch.stdout.readline() == b"PUT\n"
        for member in others:
            member.kill()
        # The member closes while this request waits, and lets it run to its deadline.
        with pytest.raises(grpc.RpcError, match="DEADLINE_EXCEEDED|request timed out"):
            cluster.client(last).put(b"/late", b"v")
        assert "turning clients away" in last.log()
        at = f"--endpoints={last.url}"
        _, document = finding("turns-clients-away", at, saying="follows no leader")
        assert document["members"][0]["service_state"] == "no-leader"
        assert b"no leader" in watch.communicate(timeout=30)[1]
        paths = ("/livez", "/health?serializable=true", "/metrics", "/readyz", "/health")
        assert [get(last, path) for path in paths] == [200, 200, 200, 503, 503]
        with pytest.raises(ConnectionError):
            get(last, "/version")
        curl = ["curl", "-sf", "--noproxy", "*", "--max-time", "20", "--http2-prior-knowledge"]
        assert subprocess.run([*curl, f"{last.url}/livez"], capture_output=True).stdout == b"ok\n"
        assert subprocess.run([*curl, f"{last.url}/version"], capture_output=True).stdout == b""
        refused("shell", "SELECT 1", at, saying="martlet status")
        martlet("snapshot", "save", str(tmp_path / "rescue.db"), at)
        assert b"/k" in (tmp_path / "rescue.db").read_bytes()

        with grpc.insecure_channel(last.endpoint) as channel:
            connected = grpc.channel_ready_future(channel)
            with pytest.raises(grpc.FutureTimeoutError):
                connected.result(timeout=1)
            others[0].start(wait=False)
            connected.result(timeout=60)
        wait_until(lambda: get(last, "/readyz") == 200, "readiness")


@contextmanager
def replica_thread_stopped(member):
    seize, interrupt, detach, any_thread = 0x4206, 0x4207, 17, 0x40000000  # From sys/ptrace.h and bits/waitflags.h.
    tasks = Path(f"/proc/{member.pid}/task").iterdir()
    [thread] = [int(task.name) for task in tasks if (task / "comm").read_text() == "replica\n"]
    ptrace = ctypes.CDLL(None).ptrace
    assert ptrace(seize, thread, None, None) == ptrace(interrupt, thread, None, None) == 0
    os.waitpid(thread, any_thread)
    try:
        yield
    finally:
        assert ptrace(detach, thread, None, None) == 0


def test_a_member_whose_replica_thread_is_blocked_turns_clients_away():
    with Cluster(3) as cluster:
        sick = cluster.members[(cluster.wait_agreed() + 1) % 3]

        def is_noticed():
            """A thread that is stopped before it has heard a healthy peer, or inside a lock, shows nothing."""
            time.sleep(1)
            count = sick.log().count("unresponsive thread")
            with replica_thread_stopped(sick):
                time.sleep(9)
                if sick.log().count("unresponsive thread") == count:
                    return False
                assert [get(sick, path) for path in ("/livez", "/readyz")] == [200, 503]
                with pytest.raises(ConnectionError):
                    get(sick, "/version")
            return True
        wait_until(is_noticed, "the member notices it")
        wait_until(lambda: "serves again" in sick.log().rpartition("turning clients away")[2], "the recovery")
        assert get(sick, "/version") == 200


def test_a_follower_whose_fsync_stalls_keeps_serving_but_is_unfit_to_vote():
    with Cluster(3, start=False) as cluster:
        sick = cluster.members[2]
        control = intercept(sick, "disk")
        for member in cluster.members[:2]:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members[:2])
        sick.start()
        cluster.client(sick).put(b"/k")
        control[Intercepted.FIELDS.index("is_hung")] = 1
        try:
            for _ in range(9):
                cluster.client(sick).put(b"/k")
                time.sleep(1)
            assert get(sick, "/readyz") == 200
            report = status(f"--endpoints={cluster.endpoints}", "--timeout=20s")["members"][2]
            assert (report["service_state"], report["working"]) == ("slow-disk", False)
        finally:
            control[Intercepted.FIELDS.index("is_hung")] = 0
        assert "turning clients away" not in sick.log()


def test_a_follower_turns_clients_away_while_a_read_from_its_disk_hangs(tmp_path):
    values, fault = {b"/%02d" % number: os.urandom(8000) for number in range(50)}, tmp_path / "unreadable"
    with Cluster(3) as cluster:
        sick = cluster.members[cluster.follower()]
        cluster.client(sick).txn(success=[op_put(key, value) for key, value in values.items()])
        library, gate = shim("unreadable_disk", tmp_path), tmp_path / "gate"
        os.mkfifo(gate)
        sick.environment = {"LD_PRELOAD": str(library), "UNREADABLE": str(fault), "HANGS": str(gate)}
        sick.restart()
        cluster.wait_agreed()
        fault.write_text(str((sick.data_dir / "db").read_bytes().index(values[b"/20"][6000:6032])))
        with ThreadPoolExecutor() as pool, cluster.connect(sick, 60) as client:
            try:
                read = pool.submit(client.get, b"/25")
                wait_until(lambda: "turning clients away" in sick.log(), "the member closes")
                assert [get(sick, path) for path in ("/livez", "/readyz")] == [200, 503]
                assert finding("hung", f"--endpoints={cluster.endpoints}", "--timeout=20s")[1]["exit"] == 1
            finally:
                fault.unlink()
                os.close(os.open(gate, os.O_RDWR))
            assert read.result().value == values[b"/25"]
        wait_until(lambda: get(sick, "/readyz") == 200, "readiness")


def test_an_http_watch_that_begins_while_the_member_closes_is_ended():
    with Cluster(3, flags=("--martlet-close-when-isolated",)) as cluster:
        last, *others = cluster.members
        connection = h2.Connection(last.host, last.port, seconds=30)
        connection.ping(b"12345678")
        connection.read_until(h2.PING)
        for member in others:
            member.kill()
        connection.read_until(h2.GOAWAY)
        headers = [(":method", "POST"), (":scheme", "http"), (":path", "/v3/watch"), (":authority", "test")]
        with pytest.raises((EOFError, ConnectionError)):
            connection.send(h2.HEADERS, h2.END_HEADERS, 1, connection.encoder.encode(headers))
            connection.send(h2.DATA, h2.END_STREAM, 1, b'{"create_request":{"key":"YQ=="}}')
            while True:
                connection.read()


def test_a_starved_member_says_so_and_recovers():
    with Cluster(3) as cluster:
        sick = cluster.members[cluster.follower()]

        def starve():
            sick.pause()
            time.sleep(0.9)
            sick.resume()
            return "hardly gets any CPU time" in sick.log()
        wait_until(starve, "the member notices it")
        assert "turning clients away" not in sick.log()
        wait_until(lambda: get(sick, "/readyz") == 200, "readiness")


def test_status_shows_priorities_and_a_crowded_domain():
    with Cluster(3, start=False) as cluster:
        for member, domain, priority in zip(cluster.members, "aab", (0, 0, -1), strict=True):
            member.flags += [f"--martlet-failure-domain={domain}", f"--martlet-leader-priority={priority}"]
            member.start(wait=False)
        at = (f"--endpoints={cluster.endpoints}", "--timeout=20s")
        cluster.wait_agreed()
        finding("failure-domain", *at, saying="2 of 3 voters: n0, n1")
        assert [member["leader_priority"] for member in status(*at)["members"]] == [0, 0, -1]
        text = martlet("status", *at, status=None).stdout
        assert "Leader priorities: n0=0, n1=0, n2=-1\nFailure domains: n0=a, n1=a, n2=b\n" in text
