"""test_memory.py: what clients and operators see of a member whose memory runs short.

Belongs here: members with `--martlet-memory-limit`. Never here: cgroups and mixed loads (greedy).
Source: Memory.md.
"""

from __future__ import annotations

import os
import re
import resource
import socket
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import grpc
import pytest
import requests

from client import Client, op_put, op_txn, prefix_end
from cluster import STEADY, Cluster, wait_until
from greedy.channel import CallError, Channel, framed
from greedy.fleets import FAILURES, Clients, IdleWatchers, SlowLink
from raw_http2 import END_HEADERS, END_STREAM, HEADERS, Connection
from schema import election, lock, pb
from scrape import Scrape
from server import Server, free_port, make_certificates
from status import finding

pytestmark = pytest.mark.martlet

LIMIT = 128 << 20


@pytest.fixture
def limited():
    flags = [f"--martlet-memory-limit={LIMIT}", "--enable-v2"]
    with Server(flags) as server, Client(server.endpoint, seconds=60) as client:
        yield server, client
        assert anonymous_peak(server) < LIMIT


def anonymous_peak(server):
    return process_bytes(server, "VmHWM") - process_bytes(server, "RssFile")


def process_bytes(server, name):
    return int(re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{server.pid}/status").read_text())[1]) << 10


@pytest.fixture
def descriptors():
    """Allows more than the usual 1,024 open files."""
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


class WithoutCredit(Channel):
    """Reads only what the initial flow control window allows."""

    def _acknowledge(self, stream, consumed, window):
        return consumed


class RequiringLeader(Channel):
    """Sends the header of Go's `WithRequireLeader`."""

    def open_stream(self, path, headers=()):
        return super().open_stream(path, [*headers, ("hasleader", b"true")])


def shortages(server, cause):
    return Scrape(server)[f'martlet_memory_shortages_total{{cause="{cause}"}}']


def stalled(stack, server, path, message):
    """Begins a call whose client reads nothing."""
    channel = Channel(server.host, server.port, window=16_384)
    stack.callback(channel.socket.close)
    call = channel.start(path, framed(message), half_close=False)
    channel.pump(seconds=0.01)
    return channel, call


def test_a_watch_gets_more_previous_values_than_the_member_has_memory(limited):
    _, client = limited
    for number in range(200):
        client.put(b"/big/%03d" % number, b"%03d" % number * 333_333)
    with client.watch() as watch:
        watch.create(b"/big/", prefix_end(b"/big/"), prev_kv=True, fragment=True)
        assert client.delete(b"/big/", prefix_end(b"/big/")).deleted == 200
        events = watch.events(200)
    assert [event.prev_kv.value == b"%03d" % number * 333_333 for number, event in enumerate(events)] == [True] * 200


def test_a_member_uses_no_transparent_huge_pages(limited):
    server, _ = limited
    assert "THP_enabled:\t0\n" in Path(f"/proc/{server.pid}/status").read_text()


def test_stalled_watches_are_canceled_and_reported(limited):
    server, client = limited
    request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k")).SerializeToString()
    with ExitStack() as stack, client.watch() as watch:
        for _ in range(200):
            stalled(stack, server, "/etcdserverpb.Watch/Watch", request)
        watch.create(b"k")
        revisions = [client.put(b"k", os.urandom(10_000)).header.revision for _ in range(100)]
        wait_until(lambda: shortages(server, "slow-client") > 0, "a slow client is canceled")
        assert [event.kv.mod_revision for event in watch.events(100)] == revisions
        finding("memory-shortage", f"--endpoints={server.endpoint}", saying="slow client")
        assert re.search(r"memory budget: canceled calls of a slow client.*127\.0\.0\.1:\d+", server.log())
    wait_until(lambda: Scrape(server)["martlet_memory_client_bytes"] < 1 << 20, "all charges are released")


def test_a_response_is_charged_until_its_last_byte_is_sent(limited):
    server, client = limited
    client.put(b"k", os.urandom(1_000_000))
    channel = WithoutCredit(server.host, server.port, window=999_000)
    with channel.socket:
        request = framed(pb.RangeRequest(key=b"k").SerializeToString())
        calls = [channel.start("/etcdserverpb.KV/Range", request) for _ in range(200)]
        channel.pump(lambda: any(call.error for call in calls))
        # A read waits if it was admitted before the memory ran short, and is refused if it arrives afterward.
        assert shortages(server, "response-queued") + shortages(server, "request-refused") > 0
    wait_until(lambda: Scrape(server)["martlet_memory_client_bytes"] < 1 << 20, "all charges are released")


def test_one_snapshot_too_many_is_refused_at_once(limited):
    server, client = limited
    for number in range(10):
        client.put(b"k%d" % number, os.urandom(1_000_000))
    with ExitStack() as stack:
        # At this memory limit, the clients' share has room for two downloads.
        channel = Channel(server.host, server.port, window=16_384)
        stack.callback(channel.socket.close)
        *admitted, last = (channel.start("/etcdserverpb.Maintenance/Snapshot", framed(b"")) for _ in range(3))
        channel.pump(lambda: last.is_done)
        assert (last.error.code, last.error.text) == (
            "RESOURCE_EXHAUSTED",
            "too many snapshots are being downloaded from this member: retry later, or use another member")
        assert not any(call.error for call in admitted)
        assert shortages(server, "snapshot-refused") > 0
    wait_until(lambda: Scrape(server)["martlet_memory_client_bytes"] < 1 << 20, "the downloads have ended")
    assert sum(len(part.blob) for part in client.snapshot()) > 10_000_000


@pytest.mark.cluster
def test_a_compaction_waits_for_a_snapshot_on_a_follower():
    with Cluster(3, flags=[f"--martlet-memory-limit={64 << 20}", *STEADY]) as cluster:
        leader, follower = cluster.members[cluster.leader()], cluster.members[cluster.follower()]
        client = cluster.client(leader)
        # Every page gets a row that the compaction removes, and they are twice what a snapshot may keep in memory.
        for step in (1, 3):
            for first in range(0, 15_000, 120 * step):
                keys = range(first, first + 120 * step, step)
                client.txn(success=[op_put(b"%05d" % number, os.urandom(1000)) for number in keys])
        channel, sizes = Channel(follower.host, follower.port, window=65_536), []
        with channel.socket:
            call = channel.start("/etcdserverpb.Maintenance/Snapshot", framed(b""),
                                 lambda part: sizes.append(len(part)))
            channel.pump(lambda: bool(sizes))
            client.compact(client.put(b"k").header.revision)
            time.sleep(3)
            channel.pump(lambda: call.is_done)
        assert call.error is None and sum(sizes) > 20_000_000
        wait_until(lambda: "finished compaction" in leader.log(), "the compaction continues")


@pytest.mark.cluster
def test_a_refusal_names_the_member_whose_limit_caused_it():
    with Cluster(3, flags=[f"--martlet-memory-limit={4 * LIMIT}"]) as cluster:
        small = cluster.members[cluster.follower()]
        small.stop()
        small.flags = [f"--martlet-memory-limit={LIMIT}"]
        small.start()
        cluster.wait_agreed()
        leader = cluster.members[cluster.leader()]
        receiver = next(member for member in cluster.members if member not in (small, leader))
        client = cluster.client(receiver)
        for number in range(5):
            client.put(b"/big/%d" % number, b"v" * 1_000_000)
        with pytest.raises(grpc.RpcError, match="larger than max"):
            client.delete(b"/big/", prefix_end(b"/big/"), prev_kv=True)
        finding("memory-shortage", f"--endpoints={receiver.endpoint}",
                saying=f"the size of a response, which follows from {small.name}'s memory limit of 128 MiB")
        [line] = [line for line in receiver.log().splitlines() if "memory budget: refused" in line]
        assert f"{cluster.member_id(small):x}" in line and str(LIMIT) in line


def test_idle_connections_keep_nobody_out(limited, descriptors):
    server, client = limited
    with ExitStack() as stack:
        for _ in range(10):
            stack.enter_context(client.watch()).create(b"k")
        for _ in range(1500):
            with suppress(CallError):
                stack.callback(Channel(server.host, server.port).socket.close)
        wait_until(lambda: "memory budget" in server.log(), "connections have filled their share")
        client.put(b"k", b"through an open connection")
        with Client(server.endpoint) as newcomer:
            newcomer.wait_ready(20)
            newcomer.put(b"k", b"through a new one")
        assert "closed an idle connection" in server.log()


@pytest.mark.parametrize("security, is_grpc, count", [
    ("plain", False, 400), ("plain", True, 200), ("tls", False, 150), ("mutual", True, 100)])
def test_a_connection_is_charged_what_it_costs(security, is_grpc, count, tmp_path):
    certificates = None if security == "plain" else make_certificates(tmp_path)
    metrics = f"http://127.0.0.1:{free_port()}"
    flags = [f"--martlet-memory-limit={LIMIT}", f"--listen-metrics-urls={metrics}"]
    server = Server(flags, certificates=certificates, client_cert_auth=security == "mutual")
    with server, ExitStack() as stack:
        def usage():
            text = requests.get(f"{metrics}/metrics", timeout=20).text
            charged = float(re.search(r"^martlet_memory_client_bytes (\S+)", text, re.MULTILINE)[1])
            return charged, process_bytes(server, "RssAnon")

        clients = Clients(server, stack)
        # The first connections reuse memory that the start has freed.
        IdleWatchers(security, is_grpc, 50).run(clients)
        before = usage()
        IdleWatchers(security, is_grpc, count).run(clients)
        charged, resident = (after - earlier for earlier, after in zip(before, usage(), strict=True))
        print(f"per connection: {int(charged) // count} bytes charged, {resident // count} resident")
        assert 0.8 < charged / resident < 1.7


@pytest.mark.parametrize("is_grpc", [True, False], ids=["grpc", "http"])
def test_a_member_full_of_watchers_serves_probes_and_operators(is_grpc, descriptors):
    with Server([f"--martlet-memory-limit={64 << 20}"]) as server, ExitStack() as stack:
        clients = Clients(server, stack)
        with suppress(*FAILURES):
            for _ in range(1000):
                clients.watch(is_grpc)
        wait_until(lambda: "memory budget" in server.log(), "watchers have filled their share")
        # HTTP watchers take the reserved slots too, and keep them for a second.
        time.sleep(0 if is_grpc else 1)
        clients.check_health()
        finding("memory-shortage", f"--endpoints={server.endpoint}", saying="refused a")


@pytest.mark.timed  # a client that is starved for two seconds is slow
@pytest.mark.parametrize("is_watching", [True, False], ids=["watch", "read"])
def test_clients_on_a_slow_link_are_served_a_few_at_a_time(is_watching):
    with Server([f"--martlet-memory-limit={64 << 20}"]) as server, ExitStack() as stack:
        SlowLink("plain", is_watching, count=50, size=400_000, bytes_per_second=2_500_000).run(Clients(server, stack))
        assert shortages(server, "response-queued") > 0
        assert shortages(server, "slow-client") == 0


@pytest.mark.timed  # its second of CPU time has to fit into the request timeout
def test_a_transaction_that_long_keys_make_slow_is_refused(limited):
    _, client = limited
    for number in range(8):
        client.put(b"k%d" % number + b"x" * (1 << 20))
    # Each put is compared with the long key after it. All of them would take more than a minute.
    puts = [op_put(b"k3y%05d" % number) for number in range(16_000, 0, -1)]
    inner = [op_txn(success=puts[first:first + 40]) for first in range(0, len(puts), 40)]
    with pytest.raises(grpc.RpcError, match="request is too large"):
        client.txn(success=[op_txn(success=inner[first:first + 40]) for first in range(0, len(inner), 40)])
    assert client.prefix(b"k", count_only=True).count == 8


def test_pipelined_keepalives_are_all_served(limited):
    server, _ = limited
    # The event loop cannot respond for an unknown lease, so each keepalive waits for the replica.
    body = b"".join(framed(pb.LeaseKeepAliveRequest(ID=number).SerializeToString()) for number in range(1, 5001))
    responses = []
    with Channel(server.host, server.port) as channel:
        calls = [channel.start("/etcdserverpb.Lease/LeaseKeepAlive", body, responses.append) for _ in range(10)]
        channel.pump()
    assert ([call.error for call in calls], len(responses)) == ([None] * 10, 50_000)


@pytest.mark.cluster
def test_requests_that_overtake_a_slow_write_leave_no_memory_behind(shim):
    with Cluster(3, flags=[f"--martlet-memory-limit={LIMIT}", *STEADY], shim=shim) as cluster:
        follower = cluster.members[cluster.follower()]
        body = framed(pb.LeaseKeepAliveRequest(ID=cluster.client(follower).grant(600).ID).SerializeToString()) * 1000
        for member in cluster.members:
            member.slow_disk(4000)
        with Channel(follower.host, follower.port) as channel:
            put = channel.start("/etcdserverpb.KV/Put", framed(pb.PutRequest(key=b"k").SerializeToString()))
            while not put.is_done:
                calls = [channel.start("/etcdserverpb.Lease/LeaseKeepAlive", body) for _ in range(10)]
                channel.pump(lambda calls=calls: all(call.is_done for call in calls))
                assert [call.error for call in calls] == [None] * 10
        for member in cluster.members:
            member.slow_disk(0)
        assert put.error is None and anonymous_peak(follower) < LIMIT // 3


def test_finished_streams_that_require_a_leader_leave_no_memory_behind():
    with Server(STEADY) as server, Client(server.endpoint) as client:
        body = framed(pb.LeaseKeepAliveRequest(ID=client.grant(600).ID).SerializeToString())
        with RequiringLeader(server.host, server.port) as channel:
            for _ in range(200):
                calls = [channel.start("/etcdserverpb.Lease/LeaseKeepAlive", body) for _ in range(200)]
                channel.pump()
                assert not any(call.error for call in calls)
        assert anonymous_peak(server) < 15 << 20


def test_watch_requests_behind_a_streamed_revision_are_charged(limited):
    server, client = limited
    for number in range(400):
        client.put(b"p/%04d" % number, b"v" * 30_000)
    revision = client.delete(b"p/", b"p0").header.revision
    watch = pb.WatchCreateRequest(key=b"p/", range_end=b"p0", start_revision=revision, prev_kv=True)
    duplicate = pb.WatchRequest(create_request=pb.WatchCreateRequest(watch_id=1)).SerializeToString()
    with ExitStack() as stack:
        streams = []
        for _ in range(60):
            channel = stack.enter_context(WithoutCredit(server.host, server.port, window=1000))
            request = framed(pb.WatchRequest(create_request=watch).SerializeToString())
            call = channel.start("/etcdserverpb.Watch/Watch", request, half_close=False)
            channel.pump(lambda call=call: len(call.incoming) > 500)
            streams.append((channel, call))
        for channel, call in streams:
            channel.send_more(call, framed(duplicate) * 40_000)
            channel.pump(seconds=0.05)
        client.put(b"k", b"v")
    wait_until(lambda: Scrape(server)["martlet_memory_client_bytes"] < 1 << 20, "all charges are released")


@pytest.mark.parametrize("method, message", [
    ("Cluster/MemberAdd", pb.MemberAddRequest(peerURLs=["http://[" + ":" * 2_000_000 + "]:1"])),
    ("Cluster/MemberUpdate", pb.MemberUpdateRequest(peerURLs=[""] * 1_000_000)),
    ("Maintenance/Downgrade", pb.DowngradeRequest(version="." * 2_000_000)),
], ids=["add", "update", "downgrade"])
def test_a_large_administrative_request_is_refused_unparsed(limited, method, message):
    server, _ = limited
    with Channel(server.host, server.port) as channel, pytest.raises(CallError, match="request is too large"):
        channel.unary(f"/etcdserverpb.{method}", message.SerializeToString())


def test_a_count_of_long_keys_lets_other_calls_run(limited):
    server, client = limited
    for number in range(60):
        client.put(b"k%02d" % number + b"x" * 1_000_000)
    count = pb.RangeRequest(key=b"k", range_end=b"l", count_only=True, serializable=True)
    responses = []
    with Channel(server.host, server.port) as channel:
        channel.start("/etcdserverpb.KV/Range", framed(count.SerializeToString()), responses.append)
        channel.pump(seconds=0.001)
        channel.start("/grpc.health.v1.Health/Check", framed(b""), lambda _: responses.append("health"))
        channel.pump()
    assert (responses[0], pb.RangeResponse.FromString(responses[1]).count) == ("health", 60)


@pytest.mark.parametrize("key_bytes, padding_bytes", [(1_400_000, 0), (1, 1_900_000)], ids=["keys", "padding"])
def test_pages_of_lists_leave_nothing_large_behind(key_bytes, padding_bytes):
    with Server([f"--martlet-memory-limit={LIMIT}"]) as server, Client(server.endpoint) as client:
        for key in (b"k1", b"k2"):
            client.put(key + b"x" * key_bytes)
        # The tag of an unknown field, number 15, replaces that of the key.
        padding = b"\x7a" + pb.PutRequest(key=b"p" * padding_bytes).SerializeToString()[1:] if padding_bytes else b""
        request = pb.RangeRequest(key=b"k", range_end=b"l", limit=1, keys_only=True).SerializeToString() + padding
        with Channel(server.host, server.port) as channel:
            for _ in range(70):
                assert pb.RangeResponse.FromString(channel.unary("/etcdserverpb.KV/Range", request)).count == 2
        assert anonymous_peak(server) < LIMIT // 2


def test_a_proclamation_is_not_held_twice_for_its_observers(limited):
    server, client = limited
    client.put(b"e/1", b"v")
    request, sizes = framed(election.LeaderRequest(name=b"e").SerializeToString()), []
    with Channel(server.host, server.port) as channel:
        for _ in range(300):
            channel.start("/v3electionpb.Election/Observe", request, lambda message: sizes.append(len(message)))
        channel.pump(lambda: len(sizes) >= len(channel.calls))
        client.put(b"e/1", os.urandom(1_000_000))
        channel.pump(lambda: sum(sizes) // 1_000_000 >= len(channel.calls))
    assert max(sizes) > 1_000_000
    assert anonymous_peak(server) < LIMIT // 2


def test_unread_v2_roles_are_refused(limited):
    server, client = limited
    url = f"{server.url}/v2/auth/roles/r"
    for names, status in (([""] * 500_000, 400), (["/" + "a" * 500_000], 201)):
        role = {"role": "r", "permissions": {"kv": {"read": names}}}
        assert requests.put(url, json=role, timeout=20).status_code == status
    with ExitStack() as stack:
        for _ in range(300):
            connection = stack.enter_context(socket.socket())
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            connection.connect((server.host, server.port))
            connection.sendall(b"GET /v2/auth/roles/r HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        wait_until(lambda: "request-refused" in server.log(), "the refusal is logged")
        client.put(b"k", b"v")


def test_unread_metrics_are_refused(limited):
    server, _ = limited
    fields = [(":method", "GET"), (":scheme", "http"), (":path", "/metrics"), (":authority", "test")]
    with Connection(server.host, server.port, 60) as connection:
        for number in range(3000):
            connection.send(HEADERS, END_HEADERS | END_STREAM, 2 * number + 1, connection.encoder.encode(fields))
        while (":status", "503") not in connection.decoder.decode(connection.read_until(HEADERS).payload):
            pass
    wait_until(lambda: "memory budget" in server.log(), "the refusal is logged")


@pytest.mark.parametrize("line", [b"GET /v2/keys/a?wait=true", b"POST /v3/lease/keepalive"])
def test_the_bodies_of_long_http_requests_are_charged(limited, line):
    server, client = limited
    body = b'{"ID":1}' * 400_000
    with ExitStack() as stack:
        for _ in range(50):
            connection = stack.enter_context(socket.create_connection((server.host, server.port), 60))
            with suppress(ConnectionError):
                connection.sendall(line + b" HTTP/1.1\r\nHost: test\r\nContent-Length: %d\r\n\r\n" % len(body) + body)
                connection.recv(1)
        client.put(b"k", b"v")
    wait_until(lambda: "memory budget" in server.log(), "the refusal is logged")
    wait_until(lambda: Scrape(server)["martlet_memory_client_bytes"] < 1 << 20, "all charges are released")


def test_canceled_locks_leave_no_keys_while_memory_is_short(limited):
    server, client = limited
    name = b"n" * 15_000
    with Channel(server.host, server.port) as channel:
        for count in range(1, 1000):
            request = lock.LockRequest(name=name, lease=client.grant(600).ID)
            call = channel.start("/v3lockpb.Lock/Lock", framed(request.SerializeToString()))
            while not call.error and client.prefix(name, count_only=True).count < count:
                channel.pump(seconds=0.002)
            if call.error:
                break
        assert call.error.text in ("etcdserver: too many requests", "RST_STREAM with code 7")
    wait_until(lambda: client.prefix(name, count_only=True).count == 1, "only the holder has a key")


def test_v2_counts_the_size_as_json():
    with Server([f"--martlet-memory-limit={LIMIT}", "--enable-v2"]) as server:
        def put(path, **body):
            return requests.put(f"{server.url}/v2/{path}", timeout=20, **body)

        assert put("keys/k", data={"value": "v" * 900_000}).status_code == 201
        assert "too large" in put("keys/k", data={"value": "\x01" * 900_000}).text
        for name in "abcdefghij":
            role = {"role": name, "permissions": {"kv": {"read": ["/" + name * 500_000], "write": []}}}
            assert put(f"auth/roles/{name}", json=role).status_code == 201
        assert "too large" in requests.get(f"{server.url}/v2/auth/roles", timeout=20).text


def test_a_request_limit_that_the_memory_limit_lowers_is_logged():
    with Server([f"--martlet-memory-limit={LIMIT}", f"--max-request-bytes={10 << 20}"]) as server:
        assert "the memory limit is too small for --max-request-bytes" in server.log()
        assert Scrape(server)["martlet_memory_limit_bytes"] == LIMIT
