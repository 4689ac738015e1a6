"""test_discovery_http.py: a discovery service behind a front end that redirects or sends interim responses.

Belongs here: what the HTTP client accepts on the way. Never here: discovery itself (test_discovery_service.py).
"""

from __future__ import annotations

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from cluster import Cluster, wait_until
from discovery import SERVICE, founders, new_url
from server import HOST, Certificates, Server, make_certificates

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]


@contextmanager
def front_end(target: str, status: int = 307, interim: bytes = b"",
              certificates: Certificates | None = None) -> Iterator[tuple[str, list[str]]]:
    """Redirects every request to the same path at `target`; yields its URL and the methods of its requests."""
    methods: list[str] = []

    class Redirecting(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            methods.append(self.command)
            self.wfile.write(interim)
            self.send_response(status)
            self.send_header("Location", target + self.path)
            self.end_headers()

        do_PUT = do_GET

        def log_message(self, *_: object) -> None:
            """Logs nothing."""

    with ThreadingHTTPServer((HOST, 0), Redirecting) as server:
        if certificates:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificates.server_cert, certificates.server_key)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"{'https' if certificates else 'http'}://{HOST}:{server.server_port}", methods
        finally:
            server.shutdown()


@pytest.mark.parametrize(("status", "interim"), [
    (301, b""), (302, b"HTTP/1.1 100 Continue\r\n\r\n"), (307, b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n")])
def test_a_member_registers_through_redirects(status, interim):
    with Server(SERVICE) as service, front_end(service.url, status, interim) as (url, methods), \
            Cluster(0, start=False) as cluster:
        member, = founders(cluster, 1, f"--discovery={new_url(service, 1).replace(service.url, url)}")
        member.start()
        assert methods.count("PUT") == 1


def test_a_redirect_loop_is_reported_without_the_token():
    with front_end("") as (url, _), Cluster(0, start=False) as cluster:
        member, = founders(cluster, 1, f"--discovery={url}/secret-token")
        member.start(wait=False)
        wait_until(lambda: "redirects more than 10 times" in member.log(), "the reason")
        assert "secret-token" not in member.log()


def test_a_redirect_from_https_to_http_ends_the_start(tmp_path):
    made = make_certificates(tmp_path)
    with front_end("") as (plain, methods), front_end(plain, certificates=made) as (url, _), \
            Cluster(0, start=False) as cluster:
        member, = founders(cluster, 1, f"--discovery={url}/secret-token")
        member.environment = {"SSL_CERT_FILE": str(made.ca)}
        member.start(wait=False)
        assert member.wait_exit() == 1
        assert "redirects to plain http from https" in member.log() and "secret-token" not in member.log()
        assert not methods
