"""test_command_failover.py: which endpoint a command uses, and which calls it repeats.

Belongs here: endpoints that hang, do not serve, or lose a call. Never here: what each command does.
"""

import socket
import socketserver
import struct
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import grpc
import hpack
import pytest

from auth import ROOT_PASSWORD, guarded
from cluster import Cluster, wait_until
from migration import martlet, refused
from raw_http2 import DATA, END_HEADERS, END_STREAM, HEADERS, PREFACE, SETTINGS
from server import HOST, Server, make_certificates
from terminal import Terminal

pytestmark = pytest.mark.martlet


@contextmanager
def hung() -> Iterator[str]:
    with socket.create_server((HOST, 0)) as listener:
        yield f"{HOST}:{listener.getsockname()[1]}"


@contextmanager
def limited(server: Server, *, serves: bool) -> Iterator[tuple[str, list[str]]]:
    """An endpoint and the calls that it got. It relays diagnostic calls, and hangs up at other calls.

    Like a member that does not serve, it withholds its SETTINGS until it has a request.
    """
    calls: list[str] = []

    class Handler(socketserver.StreamRequestHandler):
        def send(self, kind: int, flags: int, stream: int, body: bytes) -> None:
            self.wfile.write(struct.pack(">IBI", len(body) << 8 | kind, flags, stream) + body)

        def respond(self, stream: int, messages: list[bytes]) -> None:
            self.send(SETTINGS, 0, 0, b"")
            self.send(HEADERS, END_HEADERS, stream, hpack.Encoder().encode({":status": "200"}))
            data = b"".join(struct.pack(">BI", 0, len(message)) + message for message in messages)
            for start in range(0, len(data), 16384):
                self.send(DATA, 0, stream, data[start:start + 16384])
            self.send(HEADERS, END_HEADERS | END_STREAM, stream, hpack.Encoder().encode({"grpc-status": "0"}))

        def handle(self) -> None:
            decoder, path = hpack.Decoder(), ""
            with suppress(OSError):
                self.rfile.read(len(PREFACE))
                while head := self.rfile.read(9):
                    word, _, stream = struct.unpack(">IBI", head)
                    body = self.rfile.read(word >> 8)
                    if word & 255 == HEADERS:
                        path = dict(decoder.decode(body))[":path"]
                        calls.append(path.rpartition("/")[2])
                    elif word & 255 != DATA:
                        continue
                    elif path.endswith("/Check"):
                        self.respond(stream, [bytes([8, 1 if serves else 2])])
                    elif path.endswith(("/Snapshot", "/Status", "/MemberList")):
                        self.respond(stream, list(channel.unary_stream(path)(body[5:])))
                    else:
                        return

    with grpc.insecure_channel(server.endpoint) as channel, socketserver.ThreadingTCPServer((HOST, 0), Handler) as mock:
        threading.Thread(target=mock.serve_forever, args=(0.01,)).start()
        try:
            yield f"{HOST}:{mock.server_address[1]}", calls
        finally:
            mock.shutdown()


@pytest.fixture(scope="module")
def member() -> Iterator[Server]:
    with Server() as running:
        yield running


@pytest.mark.timed
@pytest.mark.parametrize("secure", [False, True])
def test_a_hung_first_endpoint_costs_little(secure: bool, tmp_path: Path) -> None:
    certificates = make_certificates(tmp_path) if secure else None
    flags = [f"--cacert={certificates.ca}"] if certificates else []
    with Server(certificates=certificates) as server, hung() as first:
        for words in (["quota", "list"], ["shell", "--timeout=5s", "SELECT 1"], ["snapshot", "save", tmp_path / "db"]):
            began = time.monotonic()
            done = martlet(*words, f"--endpoints={first},{server.endpoint}", *flags)
            assert time.monotonic() - began < 2 and "may be old" not in done.stderr


def test_a_member_that_serves_is_preferred(member: Server, tmp_path: Path) -> None:
    with limited(member, serves=False) as (first, calls):
        done = martlet("snapshot", "save", tmp_path / "db", f"--endpoints={first},{member.endpoint}")
    assert calls == ["Check"] and "may be old" not in done.stderr


def test_a_member_that_does_not_serve_is_the_last_resort(member: Server, tmp_path: Path) -> None:
    with hung() as first, limited(member, serves=False) as (second, _):
        assert "may be old" in martlet("snapshot", "save", tmp_path / "db", f"--endpoints={first},{second}").stderr
        refused("shell", "SELECT 1", f"--endpoints={second}", saying="does not serve clients.*martlet status")


def test_a_lost_read_is_repeated_and_a_lost_removal_is_not(member: Server) -> None:
    with limited(member, serves=True) as (first, calls):
        assert "42" in martlet("shell", "SELECT 6 * 7", f"--endpoints={first},{member.endpoint}").stdout
        refused("shell", ".remove default", f"--endpoints={first},{first}", saying="may have been made")
    assert calls.count("MemberRemove") == 1


@pytest.mark.cluster
def test_a_snapshot_after_the_loss_of_quorum(tmp_path: Path) -> None:
    with Cluster(3) as cluster:
        cluster.client(2).put(b"/kept")
        cluster.members[0].pause()
        cluster.members[1].kill()
        wait_until(lambda: (status := cluster.status(cluster.members[2])) and not status.leader, "no leader")
        assert "may be old" in martlet("snapshot", "save", tmp_path / "db", f"--endpoints={cluster.endpoints}").stderr
        assert b"/kept" in (tmp_path / "db").read_bytes()


def test_the_shell_outlives_a_restart_of_its_member() -> None:
    with guarded() as (_, server), \
            Terminal("shell", f"--endpoints={server.endpoint}", f"--user=root:{ROOT_PASSWORD}") as terminal:
        terminal.expect("martlet> ")
        terminal.type("SELECT 6 * 7;\n")
        terminal.expect("42")
        server.restart()
        terminal.type("SELECT 8 * 9;\n")
        terminal.expect("72")
