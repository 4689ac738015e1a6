"""side.py: the clients of one cluster during one fault: Go's, and an API server's with a controller manager.

Belongs here: their processes, and what they saw. Never here: comparing the two sides (__main__.py).
"""

from __future__ import annotations

import json
import subprocess
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from availability.events import DEADLINE_SECONDS, LEASE_SECONDS, Event, Record
from availability.measures import Run, outage
from availability.rig import Rig
from cluster import Cluster
from launch.flags import kubeconfig
from launch.processes import Process
from status import flags_of


@dataclass(frozen=True)
class Seen:
    requests: int
    failed: int
    outage: float
    pause: float  # The longest time without a success, which leaves out an outage of only some requests.
    lost: set[str]


class Side:
    def __init__(self, rig: Rig, stack: ExitStack, name: str, cluster: Cluster, api_server: str, go_clients: Path,
                 kube_bin: Path | None) -> None:
        self.rig, self.stack, self.name, self.record = rig, stack, name, Record()
        self.sources = ["go", "kube"] if kube_bin else ["go"]
        stack.callback(self.record.save, rig.logs / f"{name}.jsonl")
        self.clients = self._start("clients", [
            str(go_clients), *flags_of(cluster), f"--name={name}", f"--api-server={api_server}", "--watch=/go",
            f"--deadline={DEADLINE_SECONDS}s", f"--ttl={LEASE_SECONDS}"])
        rig.in_background(self._read)
        self.manager = kube_bin and self._start("manager", [
            str(kube_bin / "kube-controller-manager"), f"--kubeconfig={self._kubeconfig(api_server)}",
            "--secure-port=0", "--controllers=namespace", f"--leader-elect-resource-name={name}"])

    def _start(self, kind: str, command: list[str]) -> subprocess.Popen[bytes]:
        log = self.rig.logs / f"{self.name}.{kind}.log"
        log.unlink(missing_ok=True)  # An earlier run's log would say that the manager leads.
        process = Process(command, log, has_session=False).start(pipes_output=True)
        self.stack.callback(process.kill)
        return process.child

    def _read(self) -> None:
        for line in self.clients.stdout or ():
            self.record.events.append(Event(**json.loads(line)))

    def _kubeconfig(self, url: str) -> Path:
        pairs, path = self.rig.certificates, self.rig.folder / f"{self.name}.kubeconfig"
        user = {"client-certificate": str(pairs.client.cert), "client-key": str(pairs.client.key)}
        path.write_text(kubeconfig(url, pairs.ca, user))
        return path

    def is_ready(self) -> bool:
        log = self.rig.logs / f"{self.name}.manager.log"
        leads = not self.manager or "successfully acquired lease" in log.read_text().lower()
        return leads and all(self.record.succeeds(source, count=10) for source in self.sources)

    def seen(self, run: Run) -> Seen:
        assert self.clients.poll() is None, "the clients have exited"
        end = run.ended - DEADLINE_SECONDS
        events = [self.record.of(source, run.began, end) for source in self.sources]
        successes = [sorted([run.began, end, *(event.end for event in each if not event.error)]) for each in events]
        # A controller manager exits when it loses its lease.
        losses = {"lock": self.record.of("go lease"), "manager": self.manager and self.manager.poll() is not None}
        return Seen(sum(map(len, events)), sum(bool(event.error) for each in events for event in each),
                    max(outage(each, run) for each in events),
                    max(later - earlier for times in successes for earlier, later in pairwise(times)),
                    {name for name, is_lost in losses.items() if is_lost})
