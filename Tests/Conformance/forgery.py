"""forgery.py: what the holder of a managed host's disk can make of it, and whether a member lets a key in.

Belongs here: signing with that disk's copy of the CA's key. Never here: tests.
"""

from __future__ import annotations

import socket
import ssl
import struct
import tempfile
from pathlib import Path

import grpc

from hash_kv import crc32c
from managed_hosts import ManagedHost, credentials, openssl


def forge(pki: Path, name: str, address: str | None = None, key: Path | None = None) -> tuple[Path, Path]:
    """Returns the files of a certificate and of its key, which is a new one unless it is given.

    With an address, the certificate is like a member's.
    """
    folder = Path(tempfile.mkdtemp(dir=pki.parent))
    made = folder / "forged.key"
    new = ["-key", key] if key else ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", made]
    names = ["-addext", f"subjectAltName=IP:{address}"] if address else []
    openssl("req", "-x509", *new, "-days", 3650, "-subj", f"/CN={name}", "-addext", "basicConstraints=CA:FALSE", *names,
            "-CA", pki / "ca.pem", "-CAkey", pki / "ca.key", "-out", folder / "forged.pem")
    return folder / "forged.pem", key or made


def files(folder: Path, stem: str = "client") -> tuple[Path, Path]:
    return folder / f"{stem}.pem", folder / f"{stem}.key"


def reads(host: ManagedHost, pair: tuple[Path, Path]) -> bool:
    with host.client(credentials(host.pki / "ca.pem", *pair), seconds=5) as client:
        try:
            client.range(b"/probe", serializable=True)
        except grpc.RpcError:
            return False
    return True


def is_peer(host: ManagedHost, pair: tuple[Path, Path]) -> bool:
    """Whether the peer port accepts the hello of a host that wants to join; PeerWire.swift has the format."""
    context = ssl.create_default_context(cafile=host.pki / "ca.pem")
    context.load_cert_chain(*pair)
    context.set_alpn_protocols(["martlet-peer/1"])
    hello = struct.pack("<HHQQQBHHQQQ", 3, 99, 0, 0, 0, 4, 0, 0, 0, 0, 0)
    with (socket.create_connection((host.address, host.port + 1), 20) as plain,
          context.wrap_socket(plain, server_hostname=host.address) as connection):
        connection.sendall(b"MARTPEER" + struct.pack("<HI", len(hello), crc32c(hello)) + hello)
        response = connection.recv(4096)
    assert b"welcome" in response or b"does not list its key" in response, response
    return b"welcome" in response
