"""applications.py: certificates with their keys, and applications that stay connected with one.

Belongs here: files and connections. Never here: who should be admitted (checks.py).
"""

from __future__ import annotations

import ssl
import subprocess
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

import grpc

from client import CHANNEL_OPTIONS, Client

from .hosts import Host


@dataclass(frozen=True)
class Identity:
    """The files as they were when somebody read them."""

    ca: bytes
    certificate: bytes
    key: bytes

    @staticmethod
    def read(folder: Path, stem: str) -> Identity:
        return Identity(*((folder / name).read_bytes() for name in ("ca.pem", f"{stem}.pem", f"{stem}.key")))

    def openssl(self, *words: object) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(["openssl", *map(str, words)], input=self.certificate, capture_output=True)

    @cached_property
    def expiry(self) -> float:
        return ssl.cert_time_to_seconds(self.openssl("x509", "-noout", "-enddate").stdout.decode().strip()[9:])

    def is_signed_by(self, ca: Path) -> bool:
        return self.openssl("verify", "-no_check_time", "-CAfile", ca).returncode == 0

    def connect(self, host: Host, name: str | None = None) -> Client:
        """With a name, it expects that in the member's certificate, as the client of a load balancer does."""
        options = [*CHANNEL_OPTIONS, ("grpc.enable_http_proxy", 0)]
        if name:
            options.append(("grpc.ssl_target_name_override", name))
        credentials = grpc.ssl_channel_credentials(self.ca, self.key, self.certificate)
        return Client(f"{host.address}:2379", credentials=credentials, seconds=5, options=options)


class Application:
    """It runs in the test's own network namespace, and so does its daily `martlet ca renew`."""

    def __init__(self, name: str, folder: Path, issuer: Host, reloads: bool, has_timer: bool) -> None:
        self.name, self.folder, self.reloads, self.has_timer = name, folder, reloads, has_timer
        self.release, self.environment = issuer.release, issuer.environment
        self.key = f"/{name}/key".encode()
        self.stored = self.loaded = Identity.read(folder, "client")
        self.connection: Client | None = None
        self.address = issuer.address  # of the member that it has tried last

    def line(self, *words: object) -> list[str]:
        """Runs martlet on the application's host. `status` gets the application's files and endpoint."""
        script = f'. "$0/env"; ETCDCTL_ENDPOINTS=https://{self.address}:2379;' if words[0] == "status" else ""
        return ["sh", "-c", script + 'exec "$@"', str(self.folder), str(self.release), *map(str, words)]

    def restart(self, members: list[Host]) -> None:
        """It tries all its endpoints, as etcd's client does, and stays connected to the last."""
        self.loaded = self.stored
        for member in members:
            self.disconnect()
            self.is_served(member)

    def disconnect(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None

    def is_served(self, member: Host) -> bool:
        """Uses its open connection. If that has broken, it connects to the member with the files that it has loaded."""
        for _ in range(2):
            if not self.connection:
                self.connection, self.address = self.loaded.connect(member), member.address
            if can_read(self.connection, self.key):
                return True
            self.disconnect()
        return False


def can_read(client: Client, key: bytes) -> bool:
    try:
        client.range(key)
    except grpc.RpcError:
        return False
    return True
