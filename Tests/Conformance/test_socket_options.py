"""test_socket_options.py: the options of the server's TCP sockets, which no API shows.

Belongs here: options that are read from the running process. Never here: HTTP/2 pings (test_general.py).
Source of truth: etcd built with Go 1.24 or later, on which the tests without the mark `martlet` pass too.
"""

from __future__ import annotations

import ctypes
import errno
import os
import socket
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from cluster import Cluster, wait_until
from server import HOST, Server, free_port

PIDFD_GETFD = 438  # the system call's number on amd64 and arm64


class Options(NamedTuple):
    no_delay: int
    keepalive: int
    idle_seconds: int
    interval_seconds: int
    probes: int
    user_timeout: int


ETCD = Options(no_delay=1, keepalive=1, idle_seconds=30, interval_seconds=15, probes=9, user_timeout=0)


def options_of(connection: socket.socket) -> Options:
    def tcp(name: int) -> int:
        return connection.getsockopt(socket.IPPROTO_TCP, name)
    return Options(
        tcp(socket.TCP_NODELAY), connection.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE),
        tcp(socket.TCP_KEEPIDLE), tcp(socket.TCP_KEEPINTVL), tcp(socket.TCP_KEEPCNT), tcp(socket.TCP_USER_TIMEOUT))


def connections(server: Server, *, local: int | None = None, remote: int | None = None) -> set[Options]:
    """The options of the server's established TCP connections with that local or remote port."""
    libc = ctypes.CDLL(None, use_errno=True)
    found = set()
    with ExitStack() as stack:
        process = os.pidfd_open(server.pid)
        stack.callback(os.close, process)
        for entry in Path(f"/proc/{server.pid}/fd").iterdir():
            # The descriptor may be closed meanwhile, or be a socket without a peer.
            with suppress(OSError):
                if not os.readlink(entry).startswith("socket:"):
                    continue
                copy = libc.syscall(PIDFD_GETFD, process, int(entry.name), 0)
                if copy < 0:
                    if ctypes.get_errno() in (errno.EPERM, errno.ENOSYS):
                        pytest.skip("pidfd_getfd is not permitted here")
                    continue
                stack.callback(os.close, copy)
                with socket.socket(fileno=os.dup(copy)) as connection:
                    if connection.family == socket.AF_UNIX or connection.type != socket.SOCK_STREAM:
                        continue
                    remote_port = connection.getpeername()[1]
                    if connection.getsockname()[1] == local or remote_port == remote:
                        found.add(options_of(connection))
    return found


def expect(expected: Options, server: Server, **port: int) -> None:
    """Waits, because the server sets the options only after the kernel has established the connection."""
    wait_until(lambda: connections(server, **port) == {expected}, f"{expected} on the connections of {port}", 10)


def test_every_listener_sends_keepalives_like_etcd():
    metrics, http = free_port(), free_port()
    flags = [f"--listen-metrics-urls=http://{HOST}:{metrics}", f"--listen-client-http-urls=http://{HOST}:{http}"]
    with Server(flags) as server:
        for port in (server.port, http, metrics, server.peer_port):
            with socket.create_connection((HOST, port)):
                expect(ETCD, server, local=port)


@pytest.mark.cluster
def test_peers_send_keepalives_in_both_directions():
    with Cluster(2) as cluster:
        one, other = cluster.members
        expect(ETCD, one, local=one.peer_port)
        expect(ETCD, one, remote=other.peer_port)


@pytest.mark.martlet
def test_a_standby_probes_its_source_more_often(server):
    with Server([f"--martlet-standby-of={server.url}"]) as standby:
        expect(ETCD._replace(idle_seconds=10, interval_seconds=10, probes=3, user_timeout=10_000), standby,
               remote=server.port)
