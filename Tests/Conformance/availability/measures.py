"""measures.py: turns the events of a cell into numbers.

Belongs here: the definition of each measure. Never here: its limit (verdict.py).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import groupby, pairwise
from statistics import mean

from availability.events import DEADLINE_SECONDS, Event, Record

MEMBERS = ("n0", "n1", "n2")
SICK = MEMBERS[0]
CLIENTS = ("kube", "go", "gateway")  # Those that have all endpoints.
KUBELET_PERIOD_SECONDS = 10  # Of the liveness probe that kubeadm gives an API server.
RECOVERY_SECONDS = 45
# Failures that are closer than this are one outage, even if other requests succeed between them.
QUIET_SECONDS = 2


@dataclass(frozen=True)
class Run:
    """When the fault began and ended, and the evidence that it took effect."""

    began: float
    ended: float
    proof: str
    episodes: int = 1


@dataclass(frozen=True)
class ClientMeasures:
    requests: int
    failed: int
    failed_after: list[float]  # For each failure, how long after the sick member stopped serving it was sent.
    outage: float
    watch_delay: float
    lost_lease: bool


@dataclass(frozen=True)
class KubeadmMeasures:
    """Of the API server that has only the sick member."""

    writes: int
    failed: int
    failed_probes: int  # The most consecutive failures of its /livez that a kubelet could have seen.
    all_failed_probes: int


@dataclass(frozen=True)
class Measures:
    episodes: int
    clients: dict[str, ClientMeasures]
    kubeadm: KubeadmMeasures | None
    contradictions: dict[str, float]  # For each health check, the longest time for which it was wrong.
    not_live: float
    refusing: float  # As `not_live`, but without the probes that timed out.
    single_requests: int
    single_failed: int
    single_outage: float
    single_recovery: float
    remote_recovery: float  # As `single_recovery`, but from another host.
    probe_interval: float  # It exceeds 1 s as far as the test itself lacked CPU time.


def measure(record: Record, run: Run) -> Measures:
    def during(source: str) -> list[Event]:
        """Leaves out the last requests, which the end of the fault could rescue."""
        return record.of(source, run.began, run.ended - DEADLINE_SECONDS)

    lasting = (start for start, end in failure_periods(during(f"{SICK} put")) if end - start >= QUIET_SECONDS)
    puts = [event for member in MEMBERS for event in during(f"{member} put")]
    stopped = next(lasting, min((event.start for event in puts if event.error), default=run.ended))
    clients = {}
    for name in CLIENTS:
        if record.of(name):
            events = during(name)
            failed = [event for event in events if event.error]
            clients[name] = ClientMeasures(
                len(events), len(failed), [event.start - stopped for event in failed],
                outage(events, run), watch_delay(events if name == "kube" else puts, record.of(f"{name} watch"), run),
                bool(record.of(f"{name} lease")))

    served = {(event.source.split()[0], event.start): not event.error for event in puts}
    contradictions = {
        check: max(longest((event.start, served.get((member, event.start)) == bool(event.error))
                           for event in during(f"{member} {check}")) for member in MEMBERS)
        for check in ("readyz", "health")}

    def serving(event: Event) -> int:
        return sum(served.get((member, event.start), False) for member in MEMBERS)
    # All members may serve and yet tolerate no failure, so that claim is never a contradiction.
    contradictions["status"] = max(
        longest((event.start, bool(event.error) == (serving(event) > 0)) for event in during("status quorum")),
        longest((event.start, not event.error and serving(event) < 3) for event in during("status tolerance")))
    not_live = longest((event.start, bool(event.error)) for event in during(f"{SICK} livez"))
    refusing = longest((event.start, bool(event.error) and event.end - event.start < DEADLINE_SECONDS / 2)
                       for event in during(f"{SICK} livez"))
    interval = mean(later.start - earlier.start for earlier, later in pairwise(during(f"{SICK} livez")))
    single, writes = during("single"), during("kubeadm")
    probes = during("kubeadm livez")
    kubeadm = None
    if writes:
        kubeadm = KubeadmMeasures(len(writes), failures(writes), failed_probes(probes), failures(probes))
    return Measures(run.episodes, clients, kubeadm, contradictions, not_live, refusing, len(single), failures(single),
                    outage(single, run), recovery(record, "single", run), recovery(record, "remote", run), interval)


def failures(events: list[Event]) -> int:
    return sum(bool(event.error) for event in events)


def failed_probes(probes: list[Event]) -> int:
    """The most consecutive failures among every tenth of these probes, which are a second apart, in any phase."""
    phases = (probes[first::KUBELET_PERIOD_SECONDS] for first in range(KUBELET_PERIOD_SECONDS))
    return max((len(list(group)) for phase in phases
                for fails, group in groupby(phase, key=lambda event: bool(event.error)) if fails), default=0)


def failure_periods(events: list[Event]) -> list[tuple[float, float]]:
    periods: list[tuple[float, float]] = []
    follows_failure = False
    for event in events:
        if event.error:
            continues = follows_failure or (periods and event.start - periods[-1][1] < QUIET_SECONDS)
            periods.append((periods.pop()[0] if continues else event.start, event.start))
        follows_failure = bool(event.error)
    return periods


def outage(events: list[Event], run: Run) -> float:
    """The longest time in which requests kept failing, or none succeeded."""
    successes = sorted([run.began, run.ended - DEADLINE_SECONDS, *(event.end for event in events if not event.error)])
    return max(end - start for start, end in [*pairwise(successes), *failure_periods(events)])


def watch_delay(writes: list[Event], seen: list[Event], run: Run) -> float:
    """The longest time from an acknowledged write until the watch had its revision, or the fault ended."""
    def delay(write: Event) -> float:
        return min([run.ended, *(event.end for event in seen if event.revision >= write.revision)]) - write.end
    return max([0, *(delay(write) for write in writes if not write.error)])


def longest(samples: Iterable[tuple[float, bool]]) -> float:
    """The longest time between samples that are all true."""
    runs = ([time for time, _ in group] for holds, group in groupby(samples, key=lambda sample: sample[1]) if holds)
    return max((times[-1] - times[0] for times in runs), default=0)


def recovery(record: Record, source: str, run: Run) -> float:
    """The time from the end of the fault until a client with one endpoint is served without further failures."""
    events = record.of(source, run.ended)
    last_failure = max((event.start for event in events if event.error), default=0)
    return min((event.end - run.ended for event in events if event.start > last_failure), default=RECOVERY_SECONDS)
