"""verdict.py: what Martlet must show in a cell.

Belongs here: the limits, and what counts as noise. Never here: the table (report.py).
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from availability.measures import Measures
from availability.standby.side import Seen

CONTRADICTION_SECONDS = 10
RESUME_SECONDS = 5  # For a watch to resume on another member.
NOISE_FACTOR = 1.25
NOISE_SECONDS = 3
NOISE_REQUESTS = 5  # For each episode of a recurring fault.
NOISE_PROBES = 1
# Where etcd's recovery waits for a backoff of TCP or gRPC too, it is chance which store's comes first.
BACKOFF_NOISE_SECONDS = 20
# The noise of the measures that vary more between runs of any one store under this fault. Benchmarks.md has the runs.
FAULT_NOISE: dict[str, dict[str, float]] = {
    # If gRPC reconnects just before a kill, the writes that have waited for one cycle of 4 s all fail.
    "crash-loop": {"kubeadm: failed writes": 25, "kubeadm: consecutive failures of /livez": 2,
                   "kubeadm: all failures of /livez": 10},
    # The kubelet's three probes of a period can all fall on the edges of cuts, so only their total is compared.
    "flapping-link": {"kubeadm: consecutive failures of /livez": math.inf},
    # It is chance whether the member forwards a keepalive in time.
    "starved-cpu": {"go: lost leases": 1},
}
# How much longer an outage may be through a standby. The second threshold bounds the known limit below.
EXTRA_OUTAGE_SECONDS = (5, 15)
# How the findings begin that Benchmarks.md explains. They do not fail a run, but any other finding in their cell does.
KNOWN_LIMITS = {
    "starved-cpu.leader": ("livez: seconds of failure",),
    "starved-cpu.follower": ("livez: seconds of failure",),
    "standby.slow-etcd-leader": ("the outage was over 5 s longer", "a lease was lost"),
}
ACCEPTED = {"pass", "known limit"}


def is_known(cell: str, finding: str) -> bool:
    return finding.startswith(KNOWN_LIMITS.get(cell, ()))


def verdict_of(cell: str, findings: list[str]) -> str:
    if not findings:
        return "pass"
    return "known limit" if all(is_known(cell, finding) for finding in findings) else "FAIL"


def standby_regressions(direct: Seen, through: Seen) -> Iterator[str]:
    """What was worse through the standby than directly on etcd."""
    extra = max(through.outage - direct.outage, through.pause - direct.pause)
    yield from (f"the outage was over {seconds} s longer" for seconds in EXTRA_OUTAGE_SECONDS if extra > seconds)
    if through.lost - direct.lost:
        yield "a lease was lost"


def broken_promises(martlet: Measures, grace_seconds: float | None) -> Iterator[str]:
    """These need no reference, so they keep the gains over etcd, such as those for a full or hung disk."""
    for check, seconds in martlet.contradictions.items():
        if seconds > CONTRADICTION_SECONDS:
            yield f"{check} contradicted the clients for {seconds:.0f} s"
    if grace_seconds is None:
        return
    for name, client in martlet.clients.items():
        if late := sum(seconds > grace_seconds for seconds in client.failed_after):
            yield f"{name}: {late} failures over {grace_seconds} s after the member stopped serving"
        if client.watch_delay > grace_seconds + RESUME_SECONDS:
            yield f"{name}: the watch was stale for {client.watch_delay:.0f} s"
        if client.lost_lease:
            yield f"{name}: the lease was lost"


def regressions(martlet: Measures, other: Measures, whose: str, fault: str = "") -> Iterator[str]:
    """The measures in which Martlet is worse than another column, beyond noise."""
    backs_off = max(other.refusing, other.single_recovery) > NOISE_SECONDS
    requests = NOISE_REQUESTS * martlet.episodes
    compared: list[tuple[str, float, float, float]] = [
        ("livez: seconds of failure", martlet.not_live, other.not_live, NOISE_SECONDS),
        ("one endpoint: failed requests", martlet.single_failed, other.single_failed, requests),
        ("one endpoint: seconds of outage", martlet.single_outage, other.single_outage, NOISE_SECONDS),
        ("one endpoint: seconds to recover", martlet.single_recovery, other.single_recovery,
         BACKOFF_NOISE_SECONDS if backs_off else NOISE_SECONDS)]
    if martlet.kubeadm and other.kubeadm:
        compared += [("kubeadm: failed writes", martlet.kubeadm.failed, other.kubeadm.failed, requests),
                     ("kubeadm: consecutive failures of /livez", martlet.kubeadm.failed_probes,
                      other.kubeadm.failed_probes, NOISE_PROBES),
                     ("kubeadm: all failures of /livez", martlet.kubeadm.all_failed_probes,
                      other.kubeadm.all_failed_probes, requests)]
    for name, ours in martlet.clients.items():
        theirs = other.clients[name]
        # The API server's watch is on the sick member only by chance. The Go client's shows what happens if it is.
        delay = max(theirs.watch_delay, other.clients["go"].watch_delay if name == "kube" else 0)
        compared += [(f"{name}: failed requests", ours.failed, theirs.failed, requests),
                     (f"{name}: seconds of outage", ours.outage, theirs.outage, NOISE_SECONDS),
                     (f"{name}: seconds of a stale watch", ours.watch_delay, delay, NOISE_SECONDS),
                     (f"{name}: lost leases", ours.lost_lease, theirs.lost_lease, 0)]
    for what, value, reference, noise in compared:
        if value > reference * NOISE_FACTOR + FAULT_NOISE.get(fault, {}).get(what, noise):
            yield f"{what}: {value:.0f}, against {reference:.0f} {whose}"
