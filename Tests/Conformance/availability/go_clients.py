"""go_clients.py: starts kube-apiserver and the program of clients.go.

Belongs here: their command lines. Never here: their requests.
"""

from __future__ import annotations

import json
import time
from functools import partial
from pathlib import Path
from typing import IO

import urllib3

from availability.events import DEADLINE_SECONDS, LEASE_SECONDS, WATCHED_PREFIX, Event
from availability.rig import Rig
from cluster import Member
from launch.certs import ClusterCertificates
from launch.flags import api_server_flags
from server import HOST, free_port
from status import flags_of


def api_server_command(kube_bin: Path, pairs: ClusterCertificates, endpoints: str, port: int,
                       advertised: str | None = None, host: str = HOST) -> list[str]:
    return ["nice", "-n", "5", str(kube_bin / "kube-apiserver"),
            *api_server_flags(endpoints, port, pairs.ca, pairs.server, pairs.client, host=host,
                              advertised=advertised),
            f"--client-ca-file={pairs.ca}", "--enable-priority-and-fairness=false"]


def start_api_server(rig: Rig, kube_bin: Path, endpoints: str, beside: Member | None = None) -> str:
    """Returns its URL once it is ready. With `beside`, it runs in that member's network namespace."""
    host, launcher = (beside.host, rig.network.launcher(beside.number)) if beside else (HOST, [])
    port = free_port()
    rig.launch(f"kube-apiserver-{port}",
               launcher + api_server_command(kube_bin, rig.certificates, endpoints, port, host=host))
    url = f"https://{host}:{port}"
    pool = urllib3.PoolManager(ssl_context=rig.tls, retries=False, timeout=DEADLINE_SECONDS)

    def is_ready() -> bool:
        time.sleep(0.5)
        try:
            return pool.request("GET", f"{url}/readyz").status == 200
        except urllib3.exceptions.HTTPError:
            return False
    rig.wait(is_ready, "kube-apiserver is ready", 180)
    return url


def start_go_clients(rig: Rig, program: Path, api_server: str, local_api_server: str) -> None:
    def read(output: IO[bytes]) -> None:
        for line in output:
            rig.record.events.append(Event(**json.loads(line)))

    command = [str(program), *flags_of(rig.cluster), f"--deadline={DEADLINE_SECONDS}s"]
    rig.in_background(partial(read, rig.launch("clients", [
        *command, f"--api-server={api_server}", f"--watch={WATCHED_PREFIX}", f"--ttl={LEASE_SECONDS}"])))
    rig.in_background(partial(read, rig.launch("local-client", [
        *rig.network.launcher(rig.sick.number), *command, "--local", f"--endpoints={rig.local_url}",
        f"--api-server={local_api_server}", "--name=kubeadm"])))
