"""forward_proxy.py: an HTTP proxy on loopback that writes down what it was asked.

Belongs here: passing on, by CONNECT or with a whole URL in the request. Never here: who uses it (the tests).
Standard library only. It connects to this machine alone.
"""

from __future__ import annotations

import socket
import socketserver
import threading
from contextlib import suppress
from urllib.parse import urlsplit

from server import HOST


class Passing(socketserver.StreamRequestHandler):
    """One connection of a client."""

    server: ForwardProxy

    def handle(self) -> None:
        line = self.rfile.readline().decode()
        method, target, _ = line.split()
        self.server.requests.append(f"{method} {target}")
        url = urlsplit(f"//{target}" if method == "CONNECT" else target)
        assert url.hostname in (HOST, *self.server.aliases), line
        with socket.create_connection((HOST, url.port)) as other:
            if method == "CONNECT":
                while header := self.rfile.readline().strip().decode():
                    if header.startswith("Proxy-Authorization: "):
                        self.server.logins.append(header.partition(" ")[2])
                self.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
            else:
                other.sendall(line.replace(target, target.partition(url.netloc)[2]).encode())
            back = threading.Thread(target=self.back, args=(other,))
            back.start()
            while piece := self.rfile.read1():
                other.sendall(piece)
            other.shutdown(socket.SHUT_WR)
            back.join()

    def back(self, other: socket.socket) -> None:
        with suppress(OSError):  # The client may be gone.
            while piece := other.recv(1 << 16):
                self.wfile.write(piece)
            self.request.shutdown(socket.SHUT_WR)


class ForwardProxy(socketserver.ThreadingTCPServer):
    """Runs while it is open; `requests` has method and target of each."""

    daemon_threads = True

    def __init__(self, aliases: tuple[str, ...] = ()) -> None:
        super().__init__((HOST, 0), Passing)
        self.aliases = aliases  # other names of this machine
        self.logins: list[str] = []
        self.requests: list[str] = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.server_address[1]}"

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()
