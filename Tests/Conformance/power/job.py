"""job.py: the share of a run that one process does: one scenario on one file system.

Belongs here: its quota, and its reports to the parent. Never here: starting it (__main__.py, worker.py).
"""

from __future__ import annotations

import json
import random
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO, TypeVar

from power.disk_server import Disks
from power.host import FILE_SYSTEMS, run
from power.tally import Outcome

Case = TypeVar("Case")
# A job ends early after this many failures, or after so many cases in a row without a crash state.
FAILURES_MAX = 3
IDLE_CASES_MAX = 20


@dataclass
class Order:
    scenario: str
    file_system: str
    states: int
    seed: int
    results: str  # the folder for the evidence of failures
    case: str  # only cases with this in their names


class Job:
    def __init__(self, order: Order, is_control: bool, folder: Path, output: TextIO) -> None:
        self.order, self.is_control, self.folder, self.output = order, is_control, folder, output
        self.file_system = FILE_SYSTEMS[order.file_system]
        self.random = random.Random(f"{order.seed} {order.scenario} {order.file_system}")
        self.disks = Disks(folder / "disks")
        self.counts: Counter[Outcome] = Counter()
        self.cases_taken = 0
        self.idle_cases = 0

    def wants_states(self) -> bool:
        tried = self.counts[Outcome.PASSED] + self.counts[Outcome.CAUGHT] + self.counts[Outcome.FAILED]
        return tried < self.order.states and self.counts[Outcome.FAILED] < FAILURES_MAX

    def continues(self) -> bool:
        """Whether to begin another recording or case."""
        self.idle_cases += 1
        return self.wants_states() and self.idle_cases <= IDLE_CASES_MAX

    def next_case(self, cases: Sequence[Case]) -> Case:
        """The cases in turn. Each file system begins at another third, so that a short run repeats few of them."""
        chosen = [case for case in cases if self.order.case in str(case)]
        assert chosen, f"no case has {self.order.case!r} in its name"
        random.Random(f"{self.order.seed} {self.order.scenario}").shuffle(chosen)
        first = list(FILE_SYSTEMS).index(self.file_system.name) * len(chosen) // len(FILE_SYSTEMS)
        self.cases_taken += 1
        return chosen[(first + self.cases_taken) % len(chosen)]

    def preloading(self, name: str) -> dict[str, str]:
        """Compiles a C file of this folder, and returns the environment that loads it into a process."""
        library = self.folder / f"{name}.so"
        if not library.exists():
            run("cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name(f"{name}.c"))
        return {"LD_PRELOAD": str(library)}

    def report(self, phase: str, outcome: Outcome, note: str = "") -> None:
        self.counts[outcome] += 1
        if outcome not in (Outcome.MISSED, Outcome.REFUSED):
            self.idle_cases = 0
        print(json.dumps([phase, outcome, note]), file=self.output, flush=True)

    def fail(self, phase: str, text: str) -> Path:
        """Reports a failure, and returns a new folder for its evidence."""
        number = self.counts[Outcome.FAILED] + 1
        folder = Path(self.order.results) / f"{self.order.scenario}-{self.file_system.name}-{number}"
        folder.mkdir()
        (folder / "failure.txt").write_text(f"{phase}\n{text}")
        self.report(phase, Outcome.FAILED, str(folder))
        return folder
