"""test_overload.py: a server under a storm: what is kept alive, what is refused, what it costs.

Belongs here: floods of connections, of writes and of big reads, with bounds on memory and descriptors.
Never here: malformed traffic (test_badinput.py), speed (Benchmarks).
"""

from __future__ import annotations

import os
import socket
import time

import grpc
import pytest

from client import CHANNEL_OPTIONS, Client, prefix_end
from cluster import Cluster, wait_until
from resource_limits import FewDescriptors
from schema import pb
from server import Server
from storm import Storm

pytestmark = pytest.mark.martlet

TOO_MANY = "etcdserver: too many requests"
TTL = 5  # seconds; of the leases that are kept alive


def resident(server: Server) -> int:
    """Bytes of memory that the process holds now."""
    with open(f"/proc/{server.pid}/status") as status:
        [line] = [each for each in status if each.startswith("VmRSS:")]
    return int(line.split()[1]) << 10


def keep_alive(client: Client, lease: int) -> None:
    """Pings longer than the lease lives, as client libraries do: on another stream where one ends with its leader."""
    stream, slowest = client.keepalive(), 0.0
    end = time.monotonic() + 1.5 * TTL
    while (began := time.monotonic()) < end:
        try:
            assert stream.ping(lease).TTL == TTL
        except grpc.RpcError as error:
            assert error.code() is grpc.StatusCode.UNAVAILABLE, error
            stream.close()
            stream = client.keepalive()
        slowest = max(slowest, time.monotonic() - began)
        time.sleep(0.5)
    stream.close()
    print(f"slowest keepalive {slowest * 1000:.0f} ms")


@pytest.mark.timed
def test_a_lease_is_kept_alive_through_a_storm_of_writes():
    with Server() as server, Client(server.endpoint) as client:
        lease = client.grant(TTL).ID
        client.put(b"mine", lease=lease)
        with Storm(server.endpoint, 4, 2000, 100) as storm:
            keep_alive(client, lease)
            # Before the storm is over: that takes longer than the lease lives.
            assert client.get(b"mine", serializable=True).lease == lease
        print(dict(storm.outcomes))
        assert storm.outcomes["ok"] > 1000
        assert set(storm.outcomes) <= {"ok", TOO_MANY}
        server.check_alive()


def test_G14_memory_is_bounded_under_a_storm_of_large_writes():
    with Server() as server, Client(server.endpoint, seconds=60) as client:
        client.put(b"k", b"v")
        # 2.4 GB of requests would be in flight if all were taken.
        with Storm(server.endpoint, 8, 300, 1 << 20) as storm:
            peak = 0
            deadline = time.monotonic() + 10
            while time.monotonic() < deadline:
                peak = max(peak, resident(server))
                time.sleep(0.05)
            client.put(b"after", b"v")
        print(f"peak {peak >> 20} MiB; {dict(storm.outcomes)}")
        assert peak < 1300 << 20
        assert storm.outcomes["ok"] > 10
        assert client.get(b"after").value == b"v"
        server.check_alive()


def test_memory_is_bounded_when_many_list_everything_and_do_not_read():
    with Server() as server, Client(server.endpoint, seconds=60) as client:
        value = b"v" * (500 << 10)
        for number in range(100):  # 50 MB
            client.put(b"list/%03d" % number, value)
        request = pb.RangeRequest(
            key=b"list/", range_end=prefix_end(b"list/")).SerializeToString()
        before = resident(server)
        channels = [grpc.insecure_channel(server.endpoint, [*CHANNEL_OPTIONS, ("reader", n)])
                    for n in range(16)]
        # 800 MB of answers. Python's client takes them in as fast as they come, so that what the
        # server holds at any time is what counts.
        calls = [channel.unary_unary("/etcdserverpb.KV/Range").future(request, timeout=300)
                 for channel in channels]
        peak = 0
        while not all(call.done() for call in calls[:8]):
            peak = max(peak, resident(server))
            time.sleep(0.02)
        assert any(call.exception() is None and len(call.result()) > 50_000_000 for call in calls[:8])
        for call in calls:
            call.cancel()
        print(f"before {before >> 20} MiB, peak {peak >> 20} MiB")
        assert peak - before < 300 << 20
        assert client.get(b"list/000").value == value
        for channel in channels:
            channel.close()


def test_memory_is_bounded_when_requests_wait_behind_watches():
    """Over HTTP/1.1 a request waits for the answer to the one before, which a watch never ends."""
    body = b'{"create_request": {"key": "aw=="}}'
    watch = b"POST /v3/watch HTTP/1.1\r\nhost: x\r\ncontent-length: %d\r\n\r\n" % len(body) + body
    waiting = b"GET / HTTP/1.1\r\n\r\n" * 15000
    with Server() as server, Client(server.endpoint) as client:
        client.put(b"k", b"v")
        before = resident(server)
        connections = []
        for _ in range(100):
            connection = socket.create_connection((server.host, server.port), timeout=10)
            connection.sendall(watch + waiting)
            assert connection.recv(1024).startswith(b"HTTP/1.1 200 ")
            connections.append(connection)
        after = resident(server)
        print(f"{before >> 20} MiB before, {after >> 20} MiB now")
        assert after - before < 60 << 20
        assert client.get(b"k").value == b"v"
        for connection in connections:
            connection.close()


def test_silent_connections_do_not_take_every_descriptor():
    with FewDescriptors() as server, Client(server.endpoint) as client:
        def descriptors() -> int:
            return len(os.listdir(f"/proc/{server.pid}/fd"))

        client.put(b"k", b"v")
        before = descriptors()
        silent = [socket.create_connection((server.host, server.port), timeout=10)
                  for _ in range(260)]
        wait_until(lambda: "raise LimitNOFILE" in server.log(), "the log tells of it")
        print(f"{before} descriptors before, {descriptors()} now")
        wait_until(lambda: descriptors() < 180, "what is over the bound is closed")
        client.put(b"k", b"w")  # whoever is in is served
        for connection in silent:
            connection.close()
        wait_until(lambda: descriptors() < before + 10, "the places are free again")
        # With an option of its own, for else it would share the connection there is.
        with Client(server.endpoint, options=[*CHANNEL_OPTIONS, ("late", 1)]) as late:
            assert late.get(b"k").value == b"w"
        server.check_alive()


@pytest.mark.timed
@pytest.mark.cluster
def test_L9_a_lease_is_kept_alive_through_a_follower_under_a_storm():
    with Cluster(3, fast_failover=True) as cluster:
        follower = cluster.members[cluster.follower()]
        client = cluster.client(follower)
        lease = client.grant(TTL).ID
        client.put(b"mine", lease=lease)
        with Storm(follower.endpoint, 4, 2500, 100) as storm:
            keep_alive(client, lease)
            assert client.get(b"mine", serializable=True).lease == lease
        assert storm.outcomes["ok"] > 500
        cluster.wait_agreed()
        cluster.check_same()
