"""tally.py: the outcomes that a job reports, and the table of a whole run.

Belongs here: counting, and the verdict. Never here: processes (__main__.py).
"""

from __future__ import annotations

import enum
from collections import Counter, defaultdict


class Outcome(enum.StrEnum):
    PASSED = "passed"  # a crash state
    FAILED = "failed"  # a crash state, or the run that was to produce some
    CAUGHT = "caught"  # a crash state of the negative control that lost a write
    REFUSED = "refused"  # a member refused to serve from corrupt files, so no crash state followed
    MISSED = "missed"  # no request met the injected fault, so no crash state followed


class Tally:
    def __init__(self, file_systems: list[str], control: str) -> None:
        self.file_systems, self.control = file_systems, control
        self.counts: dict[tuple[str, str], Counter[Outcome]] = defaultdict(Counter)
        self.phases: dict[tuple[str, str], Counter[Outcome]] = defaultdict(Counter)

    def add(self, scenario: str, file_system: str, phase: str, outcome: Outcome) -> None:
        self.counts[scenario, file_system][outcome] += 1
        self.phases[scenario, phase][outcome] += 1

    def total(self, file_system: str | None = None) -> Counter[Outcome]:
        """Without the negative control."""
        return sum((counts for (scenario, system), counts in self.counts.items()
                    if scenario != self.control and file_system in (None, system)), Counter())

    def table(self, scenarios: list[str]) -> str:
        rows = [["scenario", *self.file_systems]]
        rows += [[name, *(describe(self.counts[name, system]) for system in self.file_systems)] for name in scenarios]
        rows.append(["total without control", *(describe(self.total(system)) for system in self.file_systems)])
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        return "\n".join("   ".join(map(str.ljust, row, widths)).rstrip() for row in rows)

    def phase_list(self) -> str:
        return "".join(f"{scenario}: {phase}: {describe(counts)}\n"
                       for (scenario, phase), counts in sorted(self.phases.items()))

    def complaints(self, scenarios: list[str]) -> list[str]:
        """Why the run has failed; empty if it has passed."""
        found = []
        for scenario in scenarios:
            for system in self.file_systems:
                counts = self.counts[scenario, system]
                if counts[Outcome.FAILED]:
                    found.append(f"{scenario} on {system}: {counts[Outcome.FAILED]} failed")
                elif scenario == self.control and not counts[Outcome.CAUGHT]:
                    found.append(f"{scenario} on {system}: no lost write was caught, so the other results mean nothing")
                elif scenario != self.control and not counts[Outcome.PASSED]:
                    found.append(f"{scenario} on {system}: no crash state was tried")
        return found


def describe(counts: Counter[Outcome]) -> str:
    return ", ".join(f"{counts[outcome]} {outcome}" for outcome in Outcome if counts[outcome]) or "none"
