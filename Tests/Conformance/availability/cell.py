"""cell.py: runs one fault on one store: python -m availability.cell CELL FOLDER GO_CLIENTS LOAD [FLAG...].

Belongs here: the order of a run. Never here: measures (measures.py). server.py chooses the binary.
LOAD is a `Load` as JSON, and every member gets the flags.
"""

from __future__ import annotations

import json
import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from availability import faults, recurring
from availability.events import DEADLINE_SECONDS
from availability.faults import Fault
from availability.gateway_client import GatewayClient
from availability.go_clients import start_api_server, start_go_clients
from availability.measures import RECOVERY_SECONDS, SICK, Run
from availability.probes import Probes
from availability.rig import Rig

FAULTS = faults.FAULTS | recurring.FAULTS
CELLS = [f"{name}.{role}" for name, fault in FAULTS.items() for role in fault.roles]


@dataclass(frozen=True)
class Load:
    """Only results with the same load can be compared."""

    seconds: int
    kube_bin: str
    has_both_api_servers: bool  # Otherwise, the one with all endpoints is left out.


def is_recurring(cell: str) -> bool:
    return cell.split(".")[0] in recurring.FAULTS


def prepare(rig: Rig, cell: str, go_clients: Path | None = None, kube_bin: Path | None = None,
            has_both_api_servers: bool = True) -> Fault:
    """Returns the fault, not yet begun, once every client and probe succeeds and the right member leads."""
    name, role = cell.split(".")
    fault = FAULTS[name](rig, role == "leader")
    fault.start_members()
    api_server = start_api_server(rig, kube_bin, rig.cluster.endpoints) if kube_bin and has_both_api_servers else ""
    # As under kubeadm, this one runs on the sick member's host, and has only that member, at 127.0.0.1.
    local_api_server = start_api_server(rig, kube_bin, rig.local_url, beside=rig.sick) if kube_bin else ""
    rig.cluster.hand_over(fault.leader())
    Probes(rig)
    gateway = GatewayClient(rig)
    sources = ["gateway", "gateway watch", *(f"{SICK} {probe}" for probe in ("put", "readyz", "health", "livez"))]
    if go_clients:
        start_go_clients(rig, go_clients, api_server, local_api_server)
        sources += ["go", "go watch", "single", "remote", *(["kube", "kube watch"] if api_server else [])]
        sources += ["kubeadm", "kubeadm livez"] if local_api_server else []
    for source in sources:
        rig.wait(partial(rig.record.succeeds, source, count=2), f"'{source}' succeeds before the fault")
    # A busy host may have caused an election or a timeout.
    rig.cluster.hand_over(fault.leader())
    fault.stage()
    gateway.use(rig.sick)
    return fault


def run(rig: Rig, fault: Fault, seconds: float) -> Run:
    began = time.time()
    fault.begin()
    episodes = fault.last(seconds)
    proof = fault.prove()
    ended = time.time()
    fault.end()

    def is_recovered() -> bool:
        time.sleep(0.2)
        return time.time() > ended + RECOVERY_SECONDS or all(
            rig.record.succeeds(source, ended, count=10) for source in ("single", "remote"))
    rig.wait(is_recovered, "the end of the run", 2 * RECOVERY_SECONDS)
    with rig.cluster.connect(rig.healthy, DEADLINE_SECONDS) as client:
        for name in ("go", "gateway"):
            if not client.prefix(f"/locks/{name}".encode(), serializable=True).count:
                rig.record.add(f"{name} lease", time.time(), error="its key is gone")
    return Run(began, ended, proof, episodes)


def main(cell: str, folder: str, go_clients: str, load_json: str, *flags: str) -> None:
    load = Load(**json.loads(load_json))
    try:
        with ExitStack() as cleanup:
            rig = Rig(cleanup, Path(folder), fast_failover=True)
            for member in rig.members:
                member.flags += flags
            fault = prepare(rig, cell, Path(go_clients), Path(load.kube_bin) if load.kube_bin else None,
                            load.has_both_api_servers)
            Path(folder, "prepared").touch()
            result = run(rig, fault, load.seconds)
    except Exception as error:
        Path(folder, "not-run").write_text(" ".join(str(error).split())[:200])
        raise
    Path(folder, "run.json").write_text(json.dumps(vars(result)))


if __name__ == "__main__":
    main(*sys.argv[1:])
