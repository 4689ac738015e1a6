"""report.py: the Markdown table of the results in a directory.

Belongs here: reading and printing them. Never here: limits (verdict.py).
"""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

from availability.cell import FAULTS
from availability.events import Record
from availability.measures import RECOVERY_SECONDS, Measures, Run, measure
from availability.verdict import broken_promises, is_known, regressions, verdict_of

# The store "open" is Martlet with this flag.
STORES = ("etcd", "martlet", "open")
OPEN_FLAG = "--martlet-close-when-sick=false"
REFERENCES = {"etcd": "on etcd", "open": f"with {OPEN_FLAG}"}
OVERLOADED_INTERVAL_SECONDS = 1.15


def failed(name: str) -> Callable[[Measures], str]:
    return lambda m: f"{m.clients[name].failed}/{m.clients[name].requests}" if name in m.clients else "-"


def recovery_text(seconds: float) -> str:
    return f"{seconds:.0f}" + "+" * (seconds >= RECOVERY_SECONDS)


COLUMNS: dict[str, Callable[[Measures], str]] = {
    "Failed: API server": failed("kube"), "Go": failed("go"), "Gateway": failed("gateway"),
    "Outage, s": lambda m: f"{max(client.outage for client in m.clients.values()):.0f}",
    "Stale watch, s": lambda m: f"{max(client.watch_delay for client in m.clients.values()):.0f}",
    "Lost leases": lambda m: str(sum(client.lost_lease for client in m.clients.values())),
    "Wrong health, s": lambda m: f"{max(m.contradictions.values()):.0f}",
    "Not live, s": lambda m: f"{m.not_live:.0f}",
    "kubeadm: failed writes": lambda m: f"{m.kubeadm.failed}/{m.kubeadm.writes}" if m.kubeadm else "-",
    "Failed /livez in a row": lambda m: str(m.kubeadm.failed_probes) if m.kubeadm else "-",
    "One endpoint: failed": lambda m: f"{m.single_failed}/{m.single_requests}",
    "One endpoint: outage, s": lambda m: f"{m.single_outage:.0f}",
    "Recovery, s": lambda m: recovery_text(m.single_recovery),
    "Remote recovery, s": lambda m: recovery_text(m.remote_recovery),
}


def load(folder: Path) -> Measures | str:
    """The measures of a cell, or why there are none."""
    if (folder / "run.json").exists():
        return measure(Record.load(folder / "events.jsonl"), Run(**json.loads((folder / "run.json").read_text())))
    return (folder / "not-run").read_text() if (folder / "not-run").exists() else "there is no result"


def judge(cell: str, measures: dict[str, Measures | str]) -> tuple[str, list[str]]:
    """The verdict, and the reasons if it is not `pass`. A store that has no measures has the reason instead."""
    gaps = [f"not run on {store}: {result}" for store, result in measures.items() if isinstance(result, str)]
    fault = cell.split(".")[0]
    failures: list[str] = []
    if isinstance(martlet := measures["martlet"], Measures):
        failures += broken_promises(martlet, FAULTS[fault].grace_seconds)
        for store, whose in REFERENCES.items():
            if isinstance(reference := measures[store], Measures):
                failures += regressions(martlet, reference, whose, fault)
    verdict = verdict_of(cell, failures)
    reasons = [f"known limit: {failure}" if is_known(cell, failure) else failure for failure in failures]
    return "not run" if gaps and verdict != "FAIL" else verdict, reasons + gaps


def comparable(results: Path, cell: str) -> dict[str, Measures | str]:
    """The measures of each store, without those that had another load than Martlet's."""
    measures = {store: load(results / store / cell) for store in STORES}
    loads = {store: json.loads((results / store / cell / "inputs.json").read_text())["load"]
             for store in STORES if isinstance(measures[store], Measures)}
    return measures | {store: f"its result is for another load, {theirs}" for store, theirs in loads.items()
                       if theirs != loads.get("martlet", theirs)}


def report(results: Path, cells: list[str]) -> tuple[str, list[str]]:
    """The text, and the verdict of each cell."""
    rows = [f"| etcd; Martlet; open | {' | '.join(COLUMNS)} | Verdict |", "|---" * (len(COLUMNS) + 2) + "|"]
    notes, verdicts = [], []
    for cell in cells:
        measures = comparable(results, cell)
        verdict, reasons = judge(cell, measures)
        values = ["; ".join("-" if isinstance(m, str) else column(m) for m in measures.values())
                  for column in COLUMNS.values()]
        rows.append(f"| {cell} | {' | '.join(values)} | {verdict} |")
        notes += [f"- {cell}: {reason}" for reason in reasons]
        notes += [f"- {cell}: the host was overloaded; probes of {store} were {m.probe_interval:.2f} s apart, not 1 s"
                  for store, m in measures.items()
                  if isinstance(m, Measures) and m.probe_interval > OVERLOADED_INTERVAL_SECONDS]
        verdicts.append(verdict)
    total = (f"{verdicts.count('pass')} passed, {verdicts.count('known limit')} with a known limit, "
             f"{verdicts.count('FAIL')} failed, {verdicts.count('not run')} not run.")
    return "\n\n".join("\n".join(part) for part in (rows, notes, [total]) if part) + "\n", verdicts
