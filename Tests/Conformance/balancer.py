"""balancer.py: a TCP load balancer on loopback with one backend, which a test can cut or change."""

from __future__ import annotations

import select
import socket
import socketserver
import threading
import time
from collections import deque
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from functools import cache
from multiprocessing import get_context

from server import HOST


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        port = self.server.backend
        if port is None:
            return
        with suppress(OSError), socket.create_connection((HOST, port)) as backend:
            other = {backend: self.request, self.request: backend}
            for each in other:
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            delayed: deque[tuple[float, bytes]] = deque()
            while self.server.backend == port:
                while delayed and delayed[0][0] <= time.monotonic():
                    self.request.sendall(delayed.popleft()[1])
                pause = max(0, delayed[0][0] - time.monotonic()) if delayed else 0.05
                for ready in select.select(list(other), [], [], pause)[0]:
                    if not (data := ready.recv(65536)):
                        return
                    if ready is backend and self.server.latency:
                        delayed.append((time.monotonic() + self.server.latency, data))
                    else:
                        other[ready].sendall(data)
                    if self.server.bytes_per_second:
                        time.sleep(len(data) / self.server.bytes_per_second)


class Balancer(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, backend, bytes_per_second=0, latency=0):
        """`latency` is the delay of each response, in seconds."""
        self.bytes_per_second, self.latency = bytes_per_second, latency
        super().__init__((HOST, 0), Relay)
        self.backend, self.endpoint = backend, f"{HOST}:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def point_at(self, port):
        """Closes the open connections; None refuses new ones too."""
        self.backend = port

    def server_close(self):
        self.shutdown()
        super().server_close()


@cache
def _only_balancer(latency):
    return Balancer(None, latency=latency)


def _point_at(latency, port):
    _only_balancer(latency).point_at(port)
    return _only_balancer(latency).endpoint


class DistantBalancer(ProcessPoolExecutor):
    """A balancer with latency, in a process of its own.

    In a busy test's process it would wait for the interpreter's lock, which adds latency and forwards in bursts.
    """

    def __init__(self, latency):
        super().__init__(1, get_context("spawn"))
        self.latency = latency
        self.point_at(None)

    def point_at(self, port):
        self.endpoint = self.submit(_point_at, self.latency, port).result()
