"""test_availability.py: a few cells of `make availability`, and its measures.

Belongs here: that clients leave a sick member while its fault lasts, and that the health checks say so.
Never here: time limits, or the comparison with etcd, which need an idle host.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from availability.cell import prepare
from availability.events import Event, Record
from availability.faults import run
from availability.measures import MEMBERS, SICK, Measures, Run, measure
from availability.report import comparable, judge
from availability.rig import Rig
from availability.standby.side import Seen
from availability.verdict import broken_promises, regressions, standby_regressions, verdict_of
from etcdctl import TOOLS
from status import flags_of


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[Rig]:
    with ExitStack() as cleanup:
        yield Rig(cleanup, tmp_path, fast_failover=False)


def wait_for(rig: Rig, *sources: str, count: int = 1) -> None:
    since = time.time()
    for source in sources:
        rig.wait(lambda source=source: rig.record.succeeds(source, since, count), f"'{source}' succeeds")


@pytest.mark.cluster
@pytest.mark.netns
@pytest.mark.martlet
@pytest.mark.parametrize("cell", ["full-disk.follower", "hung-disk.leader", "isolated-closing.follower"])
def test_clients_leave_a_member_that_cannot_serve(rig: Rig, cell: str) -> None:
    # With less memory, fewer writes exhaust what hides a full disk.
    rig.sick.flags.append(f"--martlet-memory-limit={128 << 20}")
    fault, record = prepare(rig, cell), rig.record
    fault.begin()

    def turns_clients_away() -> bool:
        fault.sustain()
        return record.fails(f"{SICK} put") and record.of(f"{SICK} put")[-1].error.startswith(("Protocol", "SSL"))
    rig.wait(turns_clients_away, "the member drops its clients' connections")
    for check in (f"{SICK} readyz", f"{SICK} health"):
        rig.wait(lambda check=check: record.of(check)[-1].error.startswith("503"), f"'{check}' responds with 503")
    rig.wait(lambda: record.fails("status tolerance"), "status says that no failure is tolerated")
    wait_for(rig, "gateway", f"{SICK} livez", "status quorum")
    for _ in range(6):
        run(TOOLS / "bin/etcdctl-3.5", *flags_of(rig.cluster), "--dial-timeout=20s", "--command-timeout=20s",
            "put", "k", "v")
    revision = rig.cluster.client(rig.healthy).revision()
    rig.wait(lambda: record.of("gateway watch")[-1].revision >= revision, "the watch is current")
    fault.prove()
    fault.end()
    wait_for(rig, f"{SICK} put", f"{SICK} readyz", "status tolerance")


@pytest.mark.cluster
@pytest.mark.netns
@pytest.mark.martlet
def test_every_member_serves_although_a_link_of_the_leader_is_cut(rig: Rig) -> None:
    fault = prepare(rig, "cut-link.leader")
    fault.begin()
    rig.wait(lambda: rig.cluster.agreed() == rig.healthy.number, "the member that reaches both others leads")
    wait_for(rig, "gateway", *(f"{member} {probe}" for member in MEMBERS for probe in ("put", "readyz")), count=2)
    rig.wait(lambda: rig.record.fails("status tolerance"), "status says that no failure is tolerated")
    fault.prove()


def measured(*more: Event, **failing: range) -> Measures:
    """A fault of 30 s with one event per second and source. Each keyword has the seconds in which a source fails."""
    sources = ["go", "go watch", "single", "kubeadm", "kubeadm livez", "status quorum", "status tolerance"]
    sources += [f"{SICK} livez"]
    sources += [f"{member} {probe}" for member in MEMBERS for probe in ("put", "readyz", "health")]
    record = Record()
    record.events += more
    for source in sources:
        for second in range(60):
            fails = second in failing.get(source.replace(" ", "_"), ())
            record.events.append(Event(source, second, second, 0 if fails else second, "failed" * fails))
    return measure(record, Run(0, 30, ""))


STOPPED = dict.fromkeys(("n0_put", "n0_readyz", "n0_health", "status_tolerance"), range(3, 30))


@pytest.mark.parametrize(("failing", "expected"), [
    ({"go": range(3, 9)}, []),
    ({"go": range(3, 11)}, ["go: 2 failures over 5 s after the member stopped serving"]),
    ({"go_watch": range(3, 13)}, []),
    ({"go_watch": range(3, 15)}, ["go: the watch was stale for 12 s"]),
    ({"n0_readyz": range(14, 30)}, []),
    ({"n0_readyz": range(15, 30)}, ["readyz contradicted the clients for 11 s"]),
    ({"n1_health": range(12)}, ["health contradicted the clients for 11 s"]),
    ({"status_tolerance": range(0)}, ["status contradicted the clients for 22 s"]),
    ({"status_quorum": range(12)}, ["status contradicted the clients for 11 s"]),
])
def test_the_verdict_names_a_broken_promise(failing: dict[str, range], expected: list[str]) -> None:
    assert list(broken_promises(measured(**STOPPED | failing), grace_seconds=5)) == expected


def test_the_verdict_names_each_measure_that_is_worse_than_on_etcd() -> None:
    bad = measured(Event("go lease", 20, 20), go=range(3, 13), go_watch=range(3, 60), single=range(3, 50),
                   n0_livez=range(3, 9), kubeadm=range(3, 9), kubeadm_livez=range(3, 14))
    assert list(regressions(bad, bad, "on etcd")) == list(regressions(measured(), bad, "on etcd")) == []
    assert list(regressions(bad, measured(), "on etcd")) == [f"{finding} on etcd" for finding in (
        "livez: seconds of failure: 5, against 0", "one endpoint: failed requests: 23, against 0",
        "one endpoint: seconds of outage: 23, against 1", "one endpoint: seconds to recover: 20, against 0",
        "kubeadm: failed writes: 6, against 0", "kubeadm: consecutive failures of /livez: 2, against 0",
        "kubeadm: all failures of /livez: 11, against 0",
        "go: failed requests: 10, against 0", "go: seconds of outage: 11, against 1",
        "go: seconds of a stale watch: 27, against 0", "go: lost leases: 1, against 0")]
    assert "go: the lease was lost" in broken_promises(bad, grace_seconds=5)
    assert list(broken_promises(bad, grace_seconds=None)) == []


@pytest.mark.parametrize(("seconds", "expected"), [
    (range(0), 0), (range(3, 13), 1), (range(3, 14), 2), (range(3, 24, 10), 3), (range(3, 24, 20), 1)])
def test_failed_probes_are_counted_in_the_kubelets_worst_phase(seconds: range, expected: int) -> None:
    assert measured(kubeadm_livez=seconds).kubeadm.failed_probes == expected


def test_a_cell_fails_if_the_default_is_worse_than_either_other_store() -> None:
    good, bad = measured(), measured(kubeadm=range(3, 13))

    def judged(etcd: Measures | str, martlet: Measures, unprotected: Measures | str) -> tuple[str, list[str]]:
        return judge("stall-8s.follower", {"etcd": etcd, "martlet": martlet, "open": unprotected})
    assert judged(bad, good, bad) == judged(bad, bad, bad) == ("pass", [])
    assert judged(good, bad, bad) == ("FAIL", ["kubeadm: failed writes: 10, against 0 on etcd"])
    assert judged(bad, bad, good) == (
        "FAIL", ["kubeadm: failed writes: 10, against 0 with --martlet-close-when-sick=false"])
    assert judged(good, replace(bad, episodes=2), good) == ("pass", [])
    assert judged(good, good, "no result") == ("not run", ["not run on open: no result"])
    assert judged("no result", bad, good)[0] == "FAIL"


@pytest.mark.parametrize(("cell", "until", "expected"), [
    ("full-disk.follower", 9, "pass"), ("full-disk.follower", 10, "FAIL"),
    ("hung-disk.leader", 14, "pass"), ("hung-disk.leader", 15, "FAIL"), ("starved-cpu.follower", 30, "pass")])
def test_a_faulty_disk_requires_a_gain_over_the_other_stores(cell: str, until: int, expected: str) -> None:
    same = measured(**STOPPED, go=range(3, until))
    assert judge(cell, dict.fromkeys(("etcd", "martlet", "open"), same))[0] == expected


def test_a_kept_result_for_another_load_is_not_compared(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("availability.report.load", lambda _: measured())
    for store, seconds in {"etcd": 180, "martlet": 60, "open": 60}.items():
        (folder := tmp_path / store / "stall-2s.leader").mkdir(parents=True)
        (folder / "inputs.json").write_text(json.dumps({"load": {"seconds": seconds}}))
    assert judge("stall-2s.leader", comparable(tmp_path, "stall-2s.leader")) == (
        "not run", ["not run on etcd: its result is for another load, {'seconds': 180}"])


def test_a_known_limit_excuses_only_its_finding_in_its_cell() -> None:
    def verdict(cell: str, **failing: range) -> str:
        return verdict_of(cell, list(regressions(measured(**failing), measured(), "on etcd")))
    assert verdict("starved-cpu.leader") == "pass"
    assert verdict("starved-cpu.leader", n0_livez=range(3, 27)) == "known limit"
    assert verdict("starved-cpu.leader", n0_livez=range(3, 27), go=range(3, 13)) == "FAIL"
    assert verdict("full-disk.leader", n0_livez=range(3, 27)) == "FAIL"


def test_the_noise_of_a_fault_excuses_only_its_measure_under_that_fault() -> None:
    def verdict(cell: str, martlet: Measures) -> str:
        return judge(cell, {"etcd": measured(), "martlet": martlet, "open": measured()})[0]
    lost_lease = measured(Event("go lease", 20, 20))
    failed_writes = measured(kubeadm=range(3, 23))
    assert verdict("starved-cpu.leader", lost_lease) == verdict("crash-loop.leader", failed_writes) == "pass"
    assert verdict("starved-cpu.leader", failed_writes) == verdict("crash-loop.leader", lost_lease) == "FAIL"


def test_the_known_limit_of_a_standby_does_not_excuse_a_long_outage() -> None:
    def verdict(role: str, outage: float, *lost: str) -> str:
        findings = standby_regressions(Seen(350, 20, 5, 2, set()), Seen(350, 80, outage, 2, set(lost)))
        return verdict_of(f"standby.slow-etcd-{role}", list(findings))
    assert verdict("leader", 10) == "pass"
    assert verdict("leader", 12, "lock", "manager") == "known limit"
    assert verdict("leader", 30) == verdict("follower", 12) == verdict("follower", 5, "lock") == "FAIL"
