"""flags.py: the flags of a member, which Martlet and etcd share, and those of kube-apiserver.

Belongs here: the flags that every cluster needs. Never here: a flag that is the subject of one test or benchmark.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from pathlib import Path

from launch.certs import Pair
from launch.ports import HOST


def initial_cluster(members: Iterable[tuple[str, str]]) -> str:
    """The value of --initial-cluster, from each member's name and peer URL."""
    return ",".join(f"{name}={url}" for name, url in members)


def member_flags(name: str, data_dir: Path | str | None, client_url: str, peer_url: str, *,
                 cluster: str | None = None, state: str | None = None, token: str | None = None,
                 listen: str | None = None) -> list[str]:
    """A flag whose value is None is left out. `listen` has the client URLs to bind, if they are not `client_url`."""
    values = {
        "name": name, "data-dir": data_dir,
        "listen-client-urls": listen or client_url, "advertise-client-urls": client_url,
        "listen-peer-urls": peer_url, "initial-advertise-peer-urls": peer_url,
        "initial-cluster": cluster, "initial-cluster-state": state, "initial-cluster-token": token}
    return [f"--{flag}={value}" for flag, value in values.items() if value is not None]


def tls_flags(server: Pair, ca: Path | None = None, peer: Pair | None = None) -> list[str]:
    """With `ca`, the member requires certificates that it has signed. With `peer`, peers use TLS too."""
    flags = []
    for side, pair in (("", server), ("peer-", peer)):
        if pair:
            flags += [f"--{side}cert-file={pair.cert}", f"--{side}key-file={pair.key}"]
            if ca:
                flags += [f"--{side}trusted-ca-file={ca}", f"--{side}client-cert-auth"]
    return flags


def identity_flags(command: Iterable[str]) -> list[str]:
    """The flags of a member's command that `snapshot restore` needs too."""
    return [word for word in command
            if word.startswith(("--name=", "--data-dir=", "--initial-cluster=", "--initial-advertise-peer-urls="))]


def as_variables(flags: Iterable[str]) -> dict[str, str]:
    """Flags of the form --name=value as environment variables."""
    pairs = (flag.removeprefix("--").split("=", 1) for flag in flags)
    return {"ETCD_" + name.upper().replace("-", "_"): value for name, value in pairs}


def api_server_flags(endpoints: str, port: int, ca: Path, server: Pair, client: Pair, *, host: str = HOST,
                     advertised: str | None = None) -> list[str]:
    """Flags that Kubernetes 1.20 and later have in common. The caller adds those for authentication.

    The API server keeps an entry under /registry/masterleases/ only with `advertised`, which must not be loopback.
    """
    return [
        f"--etcd-servers={endpoints}", f"--etcd-cafile={ca}",
        f"--etcd-certfile={client.cert}", f"--etcd-keyfile={client.key}",
        f"--bind-address={host}", f"--secure-port={port}", f"--advertise-address={advertised or host}",
        f"--endpoint-reconciler-type={'lease' if advertised else 'none'}",
        f"--tls-cert-file={server.cert}", f"--tls-private-key-file={server.key}",
        f"--service-account-key-file={server.cert}", f"--service-account-signing-key-file={server.key}",
        "--service-account-issuer=https://kubernetes.default.svc", "--service-cluster-ip-range=10.96.0.0/16"]


def kubeconfig(url: str, ca: Path, user: Mapping[str, str]) -> str:
    """The text of a kubeconfig file with one API server, and one user's credentials."""
    parts = {"cluster": {"server": url, "certificate-authority": str(ca)}, "user": user,
             "context": {"cluster": "only", "user": "only"}}
    return json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "only"}
                      | {f"{kind}s": [{"name": "only", kind: part}] for kind, part in parts.items()})
