"""balancer.py: a TCP load balancer on loopback with one backend, which a test can cut or change."""

from __future__ import annotations

import select
import socket
import socketserver
import threading
import time
from contextlib import suppress

from server import HOST


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        port = self.server.backend
        if port is None:
            return
        with suppress(OSError), socket.create_connection((HOST, port)) as backend:
            other = {backend: self.request, self.request: backend}
            while self.server.backend == port:
                for ready in select.select(list(other), [], [], 0.05)[0]:
                    if not (data := ready.recv(65536)):
                        return
                    other[ready].sendall(data)
                    if self.server.bytes_per_second:
                        time.sleep(len(data) / self.server.bytes_per_second)


class Balancer(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, backend, bytes_per_second=0):
        self.bytes_per_second = bytes_per_second
        super().__init__((HOST, 0), Relay)
        self.backend, self.endpoint = backend, f"{HOST}:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def point_at(self, port):
        """Closes the open connections; None refuses new ones too."""
        self.backend = port

    def server_close(self):
        self.shutdown()
        super().server_close()
