"""fleets.py: fleets of well-behaved clients, each of which expects to be served without a single error.

Belongs here: the fleets and their sizes. Never here: servers, memory limits and the verdict (parity.py).
Source of truth for the exceptions: Compatibility.md, "Limits". A fleet stays within them.
"""

from __future__ import annotations

import base64
import json
import random
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cached_property

from greedy.channel import DEFAULT_WINDOW, HANG_SECONDS, CallError, Channel, Hang, framed
from greedy.job import WrongResult, expect, path
from raw_http2 import DATA
from schema import pb
from server import Server

# How a fleet reports that it was not served.
FAILURES = (CallError, Hang, WrongResult, OSError)
# Connections with one watch per MiB of the memory limit, by security and by whether they use gRPC (MemoryBudget.md).
WATCHERS_PER_MIB = {("plain", False): 16, ("plain", True): 8.5, ("tls", False): 7, ("tls", True): 5,
                    ("mutual", False): 5, ("mutual", True): 3.9}
KEY = b"/config"


class Link:
    """A link that several clients share."""

    def __init__(self, bytes_per_second: float) -> None:
        self.rate, self.lock, self.free_at = bytes_per_second, threading.Lock(), 0.0

    def carry(self, count: int) -> None:
        with self.lock:
            self.free_at = arrival = max(self.free_at, time.monotonic()) + count / self.rate
        time.sleep(max(0.0, arrival - time.monotonic()))


class LinkedChannel(Channel):
    """Reads as fast as its link allows. The small window keeps the backlog in the server, as a real link does."""

    def __init__(self, server: Server, tls: ssl.SSLContext | None, link: Link) -> None:
        super().__init__(server.host, server.port, DEFAULT_WINDOW, tls)
        self.link = link

    def _dispatch(self, kind: int, flags: int, stream: int, payload: bytearray) -> None:
        if kind == DATA:
            self.link.carry(len(payload))
        super()._dispatch(kind, flags, stream, payload)


@dataclass
class Clients:
    """Makes the connections to one server, which `cleanup` closes."""

    server: Server
    cleanup: ExitStack

    @cached_property
    def _contexts(self) -> dict[str, ssl.SSLContext]:
        contexts = {}
        if files := self.server.certificates:
            for protocol in ("h2", "http/1.1"):
                context = contexts[protocol] = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.load_verify_locations(files.ca)
                context.set_alpn_protocols([protocol])
                if self.server.client_cert_auth:
                    context.load_cert_chain(files.client_cert, files.client_key)
        return contexts

    def grpc(self, link: Link | None = None) -> Channel:
        server, tls = self.server, self._contexts.get("h2")
        channel = LinkedChannel(server, tls, link) if link else Channel(server.host, server.port, tls=tls)
        return self.cleanup.enter_context(channel)

    def http(self, line: str, body: str = "") -> socket.socket:
        """Sends one HTTP/1.1 request on a new connection."""
        connection = socket.create_connection((self.server.host, self.server.port), HANG_SECONDS)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls := self._contexts.get("http/1.1"):
            connection = tls.wrap_socket(connection, server_hostname=self.server.host)
        self.cleanup.enter_context(connection)
        head = f"{line} HTTP/1.1\r\nHost: {self.server.host}\r\nContent-Length: {len(body)}\r\n\r\n"
        connection.sendall((head + body).encode())
        return connection

    def watch(self, is_grpc: bool = True, link: Link | None = None) -> Callable[[], None]:
        """Creates a watch of KEY on a new connection, and returns a function that waits for its first event."""
        if not is_grpc:
            request = {"create_request": {"key": base64.b64encode(KEY).decode()}}
            connection = self.http("POST /v3/watch", json.dumps(request))
            _read_until(connection, b'"created":true}')
            return lambda: _read_until(connection, b'"events"')
        channel, responses = self.grpc(link), []
        message = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=KEY)).SerializeToString()
        call = channel.start(path("Watch/Watch"), framed(message), half_close=False,
                             on_message=lambda data: responses.append(pb.WatchResponse.FromString(data)))

        def receive(events: int) -> None:
            channel.pump(lambda: bool(responses))
            if call.error:
                raise call.error
            response = responses.pop(0)
            expect("reason for canceling a watch", response.cancel_reason, "")
            expect("events of a watch", len(response.events), events)

        receive(0)
        return lambda: receive(1)

    def check_health(self) -> None:
        _read_until(self.http("GET /health"), b'"health":"true"')


def _read_until(connection: socket.socket, text: bytes) -> None:
    received = b""
    while text not in received:
        if not (part := connection.recv(1 << 16)):
            raise CallError("UNAVAILABLE", f"the connection was closed after {received[-200:]!r}")
        received += part


def _at_once(actions: Iterable[Callable[[], object]]) -> None:
    actions = list(actions)
    with ThreadPoolExecutor(len(actions)) as threads:
        for future in [threads.submit(action) for action in actions]:
            future.result()


def _put(channel: Channel, key: bytes, size: int) -> None:
    channel.unary(path("KV/Put"), pb.PutRequest(key=key, value=random.Random(key).randbytes(size)).SerializeToString())


def _read(channel: Channel, keys: int, **request: object) -> None:
    response = channel.unary(path("KV/Range"), pb.RangeRequest(**request).SerializeToString())
    expect("keys in a response", len(pb.RangeResponse.FromString(response).kvs), keys)


@dataclass
class IdleWatchers:
    """Each client has a connection with one watch. The member stays healthy, and each client gets a small event."""

    security: str
    is_grpc: bool
    count: int

    @classmethod
    def draw(cls, choose: random.Random, limit_mib: int) -> IdleWatchers:
        kind = choose.choice(list(WATCHERS_PER_MIB))
        return cls(*kind, int(WATCHERS_PER_MIB[kind] * limit_mib * choose.uniform(0.7, 1)))

    def run(self, clients: Clients) -> None:
        writer = clients.grpc()
        waits = [clients.watch(self.is_grpc) for _ in range(self.count)]
        clients.check_health()
        _put(writer, KEY, 100)
        for wait in waits:
            wait()


@dataclass
class SlowLink:
    """Clients behind one slow link all watch, or all read, a large value. Others write and read without delay."""

    security: str
    is_watching: bool
    count: int
    size: int
    bytes_per_second: int

    @classmethod
    def draw(cls, choose: random.Random, limit_mib: int) -> SlowLink:
        size = choose.randrange(500_000, 1_400_000)
        total = int(limit_mib * choose.uniform(0.25, 0.4) * 1e6)
        security = choose.choice(["plain", "mutual"])
        return cls(security, choose.random() < 0.5, total // size, size, total // choose.randrange(8, 16))

    def run(self, clients: Clients) -> None:
        writer, link = clients.grpc(), Link(self.bytes_per_second)
        if self.is_watching:
            actions = [clients.watch(link=link) for _ in range(self.count)]
        else:
            channels = [clients.grpc(link) for _ in range(self.count)]
            actions = [lambda channel=channel: _read(channel, 1, key=KEY) for channel in channels]
        _put(writer, b"/modest", 30_000)
        _put(writer, KEY, self.size)

        def write() -> None:
            for _ in range(3):
                time.sleep(0.5)
                _put(writer, b"/other", self.size)

        def read() -> None:
            for _ in range(3):
                time.sleep(0.5)
                began = time.monotonic()
                _read(clients.grpc(), 1, key=b"/modest")
                expect("whether a fast client was served within 2 s", time.monotonic() - began < 2, True)

        _at_once([*actions, write, read])


@dataclass
class Relist:
    """All clients list the same keys at once, as controllers do after a restart."""

    security: str
    count: int
    keys: int
    size: int

    @classmethod
    def draw(cls, choose: random.Random, limit_mib: int) -> Relist:
        keys, size = choose.randrange(100, 500), choose.randrange(2_000, 20_000)
        count = int(limit_mib * choose.uniform(0.1, 0.4) * 1e6) // (keys * size)
        return cls(choose.choice(["plain", "mutual"]), min(max(count, 2), 200), keys, size)

    def run(self, clients: Clients) -> None:
        channels = [clients.grpc() for _ in range(self.count)]
        for number in range(self.keys):
            _put(channels[0], b"/pods/%d" % number, self.size)
        _at_once(lambda channel=channel: _read(channel, self.keys, key=b"/pods/", range_end=b"/pods0")
                 for channel in channels)


@dataclass
class Writers:
    """All clients write at once, each one value at a time."""

    security: str
    count: int
    size: int

    @classmethod
    def draw(cls, choose: random.Random, limit_mib: int) -> Writers:
        count = choose.randrange(20, 200)
        size = int(limit_mib * choose.uniform(0.02, 0.08) * 1e6) // count
        return cls(choose.choice(["plain", "mutual"]), count, min(size, 1_400_000))

    def run(self, clients: Clients) -> None:
        def write(number: int, channel: Channel) -> None:
            for turn in range(2):
                _put(channel, b"/state/%d/%d" % (number, turn), self.size)

        channels = [clients.grpc() for _ in range(self.count)]
        _at_once(lambda each=each: write(*each) for each in enumerate(channels))


Fleet = IdleWatchers | SlowLink | Relist | Writers
FLEETS = {"idle_watchers": IdleWatchers, "slow_link": SlowLink, "relist": Relist, "writers": Writers}
