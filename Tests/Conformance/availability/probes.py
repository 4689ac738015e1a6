"""probes.py: asks each member every second whether it serves a put, and what its health checks say.

Belongs here: these requests, and `martlet status`. Never here: comparing them (measures.py).
"""

from __future__ import annotations

import json
import time
from functools import partial

import urllib3

from availability.events import DEADLINE_SECONDS, WATCHED_PREFIX
from availability.rig import Rig
from cluster import Member
from gateway import b64
from server import is_etcd
from status import flags_of, status

# Each call makes every member run its restart check, which takes more CPU time than all clients do in a second.
STATUS_ROUNDS = 5


class Probes:
    """The probes of one round have the same start time. The puts are also what the clients watch."""

    def __init__(self, rig: Rig) -> None:
        self.rig, self.rounds = rig, 0
        self.pool = urllib3.PoolManager(ssl_context=rig.tls, maxsize=4, retries=False,
                                        timeout=urllib3.Timeout(total=DEADLINE_SECONDS))
        rig.repeat(self._round, 1)

    def _round(self) -> None:
        start = time.time()
        for member in self.rig.members:
            for name in ("put", "readyz", "health"):
                self.rig.in_background(partial(self._probe, member, name, start))
        self.rig.in_background(partial(self._probe, self.rig.sick, "livez", start))
        if self.rounds % STATUS_ROUNDS == 0 and not is_etcd():
            self.rig.in_background(partial(self._status, start))
        self.rounds += 1

    def _probe(self, member: Member, name: str, start: float) -> None:
        # As a kubelet does, each probe of the sick member opens a connection. Reusing the others' saves CPU time.
        headers = {"Connection": "close"} if member is self.rig.sick else {}
        revision, error = 0, ""
        try:
            if name == "put":
                request = {"key": b64((WATCHED_PREFIX + member.name).encode())}
                response = self.pool.request("POST", f"{member.url}/v3/kv/put", json=request, headers=headers)
            else:
                response = self.pool.request("GET", f"{member.url}/{name}", headers=headers)
            if response.status != 200:
                error = f"{response.status} {response.data.decode()}"
            elif name == "put":
                revision = int(response.json()["header"]["revision"])
        except urllib3.exceptions.HTTPError as failure:
            error = repr(failure)
        self.rig.record.add(f"{member.name} {name}", start, revision, error)

    def _status(self, start: float) -> None:
        report = status(*flags_of(self.rig.cluster))
        findings = {finding["id"] for finding in report["findings"]}
        summary = f"{report['verdict']} {sorted(findings)}"
        self.rig.record.add("status quorum", start, error=summary if findings & {"quorum-lost", "unreachable"} else "")
        self.rig.record.add("status tolerance", start, error="" if report["tolerated_failures"] else summary)
        with open(self.rig.logs / "status.jsonl", "a") as log:
            log.write(json.dumps({"start": start} | report) + "\n")
