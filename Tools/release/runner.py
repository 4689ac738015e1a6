"""runner.py: runs parts of the release check, each after the parts that it needs.

Belongs here: the order, the processes, and what counts as passed. Never here: the list of parts (parts.py).
"""

from __future__ import annotations

import enum
import os
import re
import signal
import subprocess
import time
from contextlib import suppress
from dataclasses import dataclass

from .host import Requirement
from .results import FAILED, NOT_RUN, PASSED, Result, Results, current_sources

# A line of pytest's summary. A test about a feature that the older release lacks, or already has, does not apply to it.
SKIPPED = re.compile(r"^SKIPPED \[\d+\] \S+ (?!the (?:older|first) release )(.*)$", re.MULTILINE)
# Parts inherit only what locates programs, caches and mirrors. FLAGS, SEED or MARTLET_BIN would change what they test.
INHERITED = re.compile(
    r"PATH|HOME|USER|LOGNAME|LANG|TMPDIR|LD_LIBRARY_PATH|NODE_DIR|ETCD_3_[67]|MARTLET_(TOOLS|CROSS)|"
    r"(LC|XDG|GIT|SSL|PIP|PYENV|CONDA|MAMBA|SWIFT(LY|PM)|PEER)_\w+|\w+_(MIRROR|CA_BUNDLE|PROXY|proxy)")


class Lane(enum.Enum):
    """Builds take as long as all suites together, and most suites wait more than they compute."""

    SHARED = "runs beside one waiting and one background part"
    WAITING = "mostly waits for restarts and timers, or writes the packages, which two parts must not do at once"
    BACKGROUND = "has no time limits, and gets only the processor time that nothing else wants"
    ALONE = "measures time, or does as much work as fits a time"


@dataclass(frozen=True)
class Part:
    name: str
    command: str
    after: tuple[str, ...] = ()
    requires: tuple[Requirement, ...] = ()
    lane: Lane = Lane.SHARED


class Job:
    def __init__(self, part: Part, results: Results) -> None:
        self.part, self.results, self.start = part, results, time.monotonic()
        self.seconds_max = 10_800 if part.lane is Lane.BACKGROUND else 3600
        results[part.name] = Result(NOT_RUN, results.sources, reason="interrupted")
        print(f"{part.name}: {part.command}", flush=True)
        environment = {name: value for name, value in os.environ.items() if INHERITED.fullmatch(name)}
        environment |= {"PYTEST_ADDOPTS": "-rfEs", "PYTHONUNBUFFERED": "1"}
        priority = ["chrt", "--idle", "0"] if part.lane is Lane.BACKGROUND else []
        with results.log(part.name).open("w") as log:
            self.process = subprocess.Popen(
                [*priority, "bash", "-euo", "pipefail", "-c", part.command], env=environment, process_group=0,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def result(self) -> Result | None:
        seconds, log = round(time.monotonic() - self.start), self.results.log(self.part.name)
        status = self.process.poll()
        if status is None and seconds < self.seconds_max:
            return None
        self.stop()
        if status != 0:
            outcome, reason = FAILED, f"{'timed out; ' if status is None else ''}see {log}"
        elif skipped := SKIPPED.search(log.read_text(errors="replace")):
            outcome, reason = NOT_RUN, f"a test was skipped: {skipped[1]}"
        elif current_sources() != self.results.sources:
            outcome, reason = NOT_RUN, "the sources changed during the run"
        else:
            outcome, reason = PASSED, ""
        return Result(outcome, self.results.sources, seconds, reason)

    def stop(self) -> None:
        """Interrupts the part as Ctrl-C would, so that it removes its servers and mounts, and kills what remains."""
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGINT)
            for _ in range(300):
                time.sleep(0.1)
                self.process.poll()
                os.killpg(self.process.pid, 0)
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def obstacle(part: Part, results: Results) -> str | None:
    reasons = [requirement() for requirement in part.requires]
    reasons += [f"it needs the part {name}" for name in part.after if results.outcome(name) != PASSED]
    return next(filter(None, reasons), None)


def next_part(waiting: list[Part], running: list[Part]) -> Part | None:
    unfinished, lanes = {part.name for part in waiting + running}, {part.lane for part in running}
    ready = [part for part in waiting if unfinished.isdisjoint(part.after)]
    fitting = [part for part in ready if part.lane not in lanes and Lane.ALONE not in {part.lane, *lanes}]
    return next(iter(fitting if running else ready), None)


def run(parts: list[Part], results: Results) -> None:
    def record(part: Part, result: Result) -> None:
        results[part.name] = result
        print(f"{part.name}: {result.outcome} ({result.reason or f'{result.seconds} s'})", flush=True)

    waiting = list(parts)
    jobs: list[Job] = []
    try:
        while waiting or jobs:
            while part := next_part(waiting, [job.part for job in jobs]):
                waiting.remove(part)
                if reason := obstacle(part, results):
                    record(part, Result(NOT_RUN, results.sources, reason=reason))
                else:
                    jobs.append(Job(part, results))
            time.sleep(0.1)
            for job in list(jobs):
                if result := job.result():
                    jobs.remove(job)
                    record(job.part, result)
    finally:
        # Another Ctrl-C must not leave a part running.
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
        for job in jobs:
            job.stop()
