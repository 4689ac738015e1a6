"""secured.py: a server whose TLS files a test can replace.

Belongs here: what several test files share. Never here: tests (test_tls_files.py).
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import grpc

from client import Client
from launch.certs import Authority, Pair
from server import Server


class Secured(Server):
    """A server whose TLS files are the test's own copies."""

    def __init__(self, folder: Path, *flags: str, ca: Authority, pair: Pair, **more) -> None:
        self.pair = pair.copy_to(folder)
        self.ca = Path(shutil.copy(ca.cert, folder / "trusted.pem"))
        self.more = [f"--cert-file={self.pair.cert}", f"--key-file={self.pair.key}",
                     f"--trusted-ca-file={self.ca}", "--client-cert-auth", *flags]
        super().__init__(self.more, **more)

    @property
    def scheme(self) -> str:
        return "https"

    def replace_ca(self, *authorities: Authority) -> None:
        aside = self.ca.with_suffix(".new")
        aside.write_text("".join(each.cert.read_text() for each in authorities))
        os.replace(aside, self.ca)

    def lets_in(self, pair: Pair, trusted: Authority, seconds: float = 20) -> bool:
        """Whether a new connection with that certificate can be used."""
        credentials = grpc.ssl_channel_credentials(
            trusted.cert.read_bytes(), pair.key.read_bytes(), pair.cert.read_bytes())
        with Client(self.endpoint, credentials=credentials) as client:
            try:
                client.wait_ready(seconds).put(b"k")
                return True
            except (grpc.FutureTimeoutError, grpc.RpcError):
                return False

    def keeps_out(self, pair: Pair, trusted: Authority) -> bool:
        """Whether no connection with that certificate can be used for a while."""
        return not self.lets_in(pair, trusted, 1.5)
