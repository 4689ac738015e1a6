"""k8s_dqlite.py: members that are started as MicroK8s starts k8s-dqlite.

Belongs here: what several test files share. Never here: tests (test_k8s_dqlite.py).
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from cluster import NO_FAST_FAILOVER
from server import HOST, Server

FIRST_ID = 0x2DC171858C3155BE  # of the first node of every dqlite cluster
# As the manual of k8s-dqlite makes its certificate: for one host alone, and no authority.
REQUEST = """[req]
prompt = no
distinguished_name = dn
[dn]
CN = k8s
[v3]
authorityKeyIdentifier = keyid,issuer:always
basicConstraints = CA:FALSE
keyUsage = keyEncipherment,dataEncipherment,digitalSignature
extendedKeyUsage = serverAuth,clientAuth
subjectAltName = DNS:first-node,IP:10.1.2.3
"""


@pytest.fixture(scope="session")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with cluster.crt and cluster.key."""
    return make_pair(tmp_path_factory.mktemp("pair"))


def make_pair(folder: Path) -> Path:
    (folder / "request").write_text(REQUEST)
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30", "-extensions", "v3",
                    "-config", folder / "request", "-keyout", folder / "cluster.key", "-out", folder / "cluster.crt"],
                   check=True, capture_output=True)
    return folder


class Node(Server):
    """A node as MicroK8s starts it: two arguments, and a folder."""

    def __init__(self, storage: Path, *flags: str) -> None:
        super().__init__(flags=list(flags), data_dir=storage, start=False)
        self.executable_name = self.folder / "k8s-dqlite"
        self.executable_name.symlink_to(self.executable)
        self.address = f"{HOST}:{self.peer_port}"

    def command(self) -> list[str]:
        return [str(self.executable_name), f"--storage-dir={self.data_dir}/", f"--listen=unix://{self.socket}",
                *self.flags]

    @property
    def socket(self) -> Path:
        return self.data_dir / "kine.sock:12379"

    @property
    def endpoint(self) -> str:
        return f"unix://{self.socket}"

    def file(self, name: str) -> str:
        path = self.data_dir / name
        return path.read_text() if path.exists() else ""


@contextmanager
def nodes(tmp_path: Path, pair: Path, count: int = 1, *flags: str) -> Iterator[list[Node]]:
    """Nodes that have a folder with the cluster's certificate."""
    made: list[Node] = []
    try:
        for number in range(count):
            storage = tmp_path / f"backend{number + 1}"
            storage.mkdir(exist_ok=True)
            for name in ("cluster.crt", "cluster.key"):
                shutil.copy(pair / name, storage)
            made.append(Node(storage, *([NO_FAST_FAILOVER] if count > 1 else []), *flags))
        yield made
    except BaseException:
        for node in made:
            print(f"--- {node.data_dir.name} ---\n{node.log_tail()}")
        raise
    finally:
        for node in made:
            node.close()


def files(folder: Path) -> dict[str, bytes]:
    """What lies in a folder itself, but for the list of nodes."""
    return {file.name: file.read_bytes() for file in folder.iterdir() if file.is_file() and file.name != "cluster.yaml"}


def write_info(node: Node, number: int, address: str | None = None) -> None:
    (node.data_dir / "info.yaml").write_text(f"ID: {number}\nAddress: {address or node.address}\nRole: 0\n")
