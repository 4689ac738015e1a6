"""test_kubeadm_members.py: Deploy/kubernetes/martlet-main.yaml on three hosts, each of which also runs an etcd member.

Belongs here: what Kubeadm.md does with several members. Never here: kubeadm and the API server (Tests/Kubernetes).
"""

from __future__ import annotations

import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path

import grpc
import pytest

from client import Client
from cluster import OPTIONS, wait_until
from kubelet import Container, Place
from launch.certs import Authority, Pair
from launch.flags import initial_cluster, member_flags, tls_flags
from launch.network import Network
from launch.processes import Process
from manifests import KUBERNETES, objects
from migration import tool

pytestmark = [pytest.mark.martlet, pytest.mark.netns]


class Node:
    """A control plane node, with the files and the etcd that kubeadm gives it."""

    def __init__(self, stack: ExitStack, network: Network, authority: Authority, folder: Path) -> None:
        self.stack, self.network, self.number = stack, network, network.add()
        self.name, self.host = f"node{self.number}", network.host(self.number)
        self.root = folder / self.name
        self.pki = self.root / "etc/kubernetes/pki/etcd"
        for name in "server", "peer", "healthcheck-client":
            pair = authority.issue(f"kube-etcd-{name}", [] if "client" in name else [self.host, "127.0.0.1"])
            pair = pair.copy_to(self.pki)
            pair.cert.rename(self.pki / f"{name}.crt")
            pair.key.rename(self.pki / f"{name}.key")
        (self.pki / "ca.crt").write_bytes(authority.cert.read_bytes())

    def start_etcd(self, nodes: list[Node]) -> None:
        url = f"https://{self.host}"
        server, peer = (Pair(self.pki / f"{name}.crt", self.pki / f"{name}.key") for name in ("server", "peer"))
        flags = member_flags(self.name, self.root / "etcd", f"{url}:2379", f"{url}:2380",
                             cluster=initial_cluster((each.name, f"https://{each.host}:2380") for each in nodes),
                             listen=f"https://127.0.0.1:2379,{url}:2379")
        self.etcd = Process([*self.network.launcher(self.number), tool("etcd-3.5"), "--log-level=error", *flags,
                             *tls_flags(server, self.pki / "ca.crt", peer)], self.root / "etcd.log").start()
        self.stack.callback(lambda: print(self.etcd.log.read_text()))
        self.stack.callback(self.etcd.kill)

    def start_pod(self, nodes: list[Node]) -> None:
        text = (KUBERNETES / "martlet-main.yaml").read_text().replace("@NODE@", self.name)
        text = text.replace("@ADDRESS@", self.host).replace("@MEMBERS@", ",".join(each.host for each in nodes))
        spec = objects(text)[0]["spec"]
        paths = {each["name"]: self.root / each["hostPath"]["path"][1:]
                 for each in spec["volumes"] if "hostPath" in each}
        for name in "data", "backups":
            paths[name].mkdir(parents=True, exist_ok=True)
        self.pod = pod = Container(spec, self.name, Place(self.network, self.number, "kube-system"), paths)
        self.stack.callback(pod.remove)
        self.stack.callback(lambda: print(pod.log()))
        pod.start()
        wait_until(lambda: Path(f"/proc/{pod.process.pid}/comm").read_text() == "martlet\n", "the container runs")

    def martlet(self, *arguments: str) -> str:
        done = subprocess.run(self.pod.inside("martlet", *arguments), capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def client(self, port: int) -> Client:
        files = "ca.crt", "healthcheck-client.key", "healthcheck-client.crt"
        credentials = grpc.ssl_channel_credentials(*((self.pki / name).read_bytes() for name in files))
        return Client(f"{self.host}:{port}", credentials=credentials, options=OPTIONS)

    def has(self, key: bytes, port: int = 12379) -> bool:
        with suppress(grpc.RpcError), self.client(port) as client:
            return bool(client.range(key).kvs)
        return False

    def put(self, key: bytes, port: int = 12379) -> bool:
        with suppress(grpc.RpcError), self.client(port) as client:
            return bool(client.put(key, b"v"))
        return False


def test_three_members_forward_are_promoted_and_admit_a_fourth(tmp_path: Path):
    with ExitStack() as stack:
        network, authority = Network(), Authority(tmp_path / "ca")
        stack.callback(network.close)
        *nodes, new = (Node(stack, network, authority, tmp_path) for _ in range(4))
        first = nodes[0]
        for node in nodes:
            node.start_etcd(nodes)
            node.start_pod(nodes)
        wait_until(lambda: first.put(b"/copied", 2379), "etcd serves", 60)
        first.martlet("bootstrap")
        wait_until(lambda: all(node.has(b"/copied") for node in nodes), "the copy is complete", 60)
        key = first.martlet("backup", "encrypt")
        first.martlet("forward", "on", "--yes")
        assert key.startswith("AGE-SECRET-KEY")
        keys = [node.name.encode() for node in nodes]
        for node, key in zip(nodes, keys, strict=True):
            assert node.put(key) and first.has(key, 2379)

        # A member whose own etcd is down forwards to another.
        first.etcd.kill()
        wait_until(lambda: first.put(b"/elsewhere"), "the member forwards again", 60)
        assert nodes[1].has(b"/elsewhere", 2379)

        assert "Promoted" in first.martlet("promote", "--quiet-period=3s")
        for node in nodes:
            node.etcd.kill()
        for node in nodes:
            node.martlet("backup", "check")
            assert list(node.root.glob("var/backups/martlet-main/encrypted/*"))
        first.martlet("config", "set", "quota-backend-bytes=4GiB")

        new.start_pod([*nodes, new])
        wait_until(lambda: all(node.has(key) for node in (*nodes, new) for key in keys), "all have the keys", 60)
        wait_until(lambda: list(new.root.glob("var/backups/martlet-main/encrypted/*")), "it has the recovery key", 60)
