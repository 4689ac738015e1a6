"""source.py: the etcd that a cluster follows, or rolls back to.

Belongs here: its process and its data. Never here: the operator's commands (migration.py).
"""

from __future__ import annotations

import shutil
from pathlib import Path

import grpc

from client import CHANNEL_OPTIONS, Client
from launch.flags import member_flags
from launch.processes import Process, wait_until
from managed_hosts import Site
from migration import etcdutl, tool


class Source:
    """One member in the network namespace of a host of its own."""

    def __init__(self, site: Site) -> None:
        node = site.network.add()
        self.address, self.data = f"{site.network.host(node)}:2379", site.folder / "etcd"
        self.url = f"http://{self.address}"
        flags = member_flags("default", self.data, self.url, "http://localhost:2380")
        self.process = Process([*site.network.launcher(node), tool("etcd-3.5"), *flags], site.folder / "etcd.log")

    def client(self) -> Client:
        return Client(self.address, seconds=5, options=[*CHANNEL_OPTIONS, ("grpc.enable_http_proxy", 0)])

    def start(self) -> None:
        def serves() -> object:
            with self.client() as client:
                return client.range(b"/")
        self.process.start()
        wait_until(serves, "etcd serves", alive=[self.process], ignoring=(grpc.RpcError,))

    def restore(self, snapshot: Path, token: str) -> None:
        shutil.rmtree(self.data, ignore_errors=True)
        etcdutl("snapshot", "restore", snapshot, f"--data-dir={self.data}", f"--initial-cluster-token={token}")
        self.start()
