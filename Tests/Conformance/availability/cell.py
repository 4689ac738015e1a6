"""cell.py: runs one fault on one store: python -m availability.cell CELL FOLDER SECONDS GO_CLIENTS [KUBE_BIN].

Belongs here: the order of a run. Never here: measures (measures.py). server.py chooses the binary.
"""

from __future__ import annotations

import json
import sys
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from availability.events import DEADLINE_SECONDS
from availability.faults import FAULTS, Fault
from availability.gateway_client import GatewayClient
from availability.go_clients import start_api_server, start_go_clients
from availability.measures import RECOVERY_SECONDS, SICK, Run
from availability.probes import Probes
from availability.rig import Rig

CELLS = [f"{fault}.{role}" for fault in FAULTS for role in ("leader", "follower")]


def prepare(rig: Rig, cell: str, go_clients: Path | None = None, kube_bin: Path | None = None) -> Fault:
    """Returns the fault, not yet begun, once every client and probe succeeds and the right member leads."""
    name, role = cell.split(".")
    fault = FAULTS[name](rig, role == "leader")
    fault.start_members()
    api_server = start_api_server(rig, kube_bin, rig.cluster.endpoints) if kube_bin else ""
    rig.cluster.hand_over(fault.leader())
    Probes(rig)
    gateway = GatewayClient(rig)
    sources = ["gateway", "gateway watch", *(f"{SICK} {probe}" for probe in ("put", "readyz", "health", "livez"))]
    if go_clients:
        start_go_clients(rig, go_clients, api_server)
        sources += ["go", "go watch", "single", "remote", *(["kube", "kube watch"] if kube_bin else [])]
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
    due = time.time() + seconds

    def is_over() -> bool:
        fault.sustain()
        return time.time() >= due
    rig.wait(is_over, "the fault has lasted", 2 * seconds)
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
    return Run(began, ended, proof)


def main(cell: str, folder: str, seconds: str, go_clients: str, kube_bin: str = "") -> None:
    try:
        with ExitStack() as cleanup:
            rig = Rig(cleanup, Path(folder), fast_failover=True)
            fault = prepare(rig, cell, Path(go_clients), Path(kube_bin) if kube_bin else None)
            result = run(rig, fault, float(seconds))
    except Exception as error:
        Path(folder, "not-run").write_text(" ".join(str(error).split())[:200])
        raise
    Path(folder, "run.json").write_text(json.dumps(vars(result)))


if __name__ == "__main__":
    main(*sys.argv[1:])
