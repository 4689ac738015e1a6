"""run.py: one run: starts the members and the bystander, and executes the seeded sequence of actions.

Belongs here: the sequence, threads and their priorities. Never here: an action (actions/), the verdict (report.py).
"""

from __future__ import annotations

import itertools
import os
import random
import resource
import tempfile
import threading
import time
import traceback
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from greedy.actions import ACTIONS
from greedy.bystander import Bystander
from greedy.channel import HANG_SECONDS, CallError, Hang
from greedy.job import Job, SetupFailed, Workspace, WrongResult
from greedy.leadership import Leadership
from greedy.members import MIB, LimitedCluster, disk_directory
from greedy.report import Report

SAMPLE_SECONDS = 0.05
# After the last action, members still apply entries and do background work.
SETTLE_SECONDS = 2.0
NICENESS = 5
BUSY_HOST_WAIT_SECONDS = 5.0


@dataclass(frozen=True)
class Options:
    """The command line; see __main__.py."""

    seed: int
    seconds: float
    only: list[str]
    binary: Path
    limits: list[int]
    concurrency: int
    hold: float
    light: bool
    busy_host: bool
    restart: bool
    keep: Path | None
    directory: Path | None
    no_cgroups: bool


def sequence(seed: int, names: list[str]) -> Iterator[tuple[str, int]]:
    """Actions with their own seeds, in endless rounds that each contain every action once."""
    choose = random.Random(seed)
    while True:
        for name in choose.sample(names, len(names)):
            yield name, choose.getrandbits(64)


class Workers:
    """Threads that take actions from the sequence until the time is over and the first round has started."""

    def __init__(self, options: Options, workspace: Workspace, stop: threading.Event) -> None:
        self.workspace, self.report, self.stop = workspace, workspace.report, stop
        deadline = time.monotonic() + options.seconds
        self.plan = itertools.takewhile(
            lambda step: step[0] < len(options.only) or time.monotonic() < deadline,
            enumerate(sequence(options.seed, options.only)))
        self.lock = threading.Lock()
        self.threads = [threading.Thread(target=self._work, daemon=True) for _ in range(options.concurrency)]
        for thread in self.threads:
            thread.start()

    def are_busy(self) -> bool:
        return any(thread.is_alive() for thread in self.threads)

    def _work(self) -> None:
        # On Linux this affects only this thread and its children, so restarted members keep their priority.
        os.nice(NICENESS)
        while not self.stop.is_set():
            with self.lock:
                step = next(self.plan, None)
            if step is None:
                return
            number, (name, seed) = step
            job = Job(self.workspace, name, number, seed)
            with self.report.span(f"{name}#{number}@{job.member.name}"):
                with self._judged(job):
                    job.bound_database()
                    with job.tolerant():
                        ACTIONS[name](job)
                    self.report.ran(name)
                with self._judged(job):
                    job.close()

    @contextmanager
    def _judged(self, job: Job) -> Iterator[None]:
        name = f"{job.action}#{job.number}@{job.member.name}"
        try:
            yield
        except (SetupFailed, CallError):
            self.report.error(job.action, "skipped, because its setup failed")
        except Hang as hang:
            self.report.ran(job.action)
            self.report.finding("hang", f"{name} got no byte and no error for {HANG_SECONDS:g} s: {hang}")
        except WrongResult as wrong:
            self.report.ran(job.action)
            self.report.finding("wrong result", f"{name}: {wrong}")
        except Exception:
            self.report.finding("generator", f"{name}: {traceback.format_exc()}")


def run(options: Options) -> bool:
    """Returns whether the run passed."""
    print(f"seed {options.seed}, {options.seconds:g} s, {options.binary}")
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    tempfile.tempdir = str(disk_directory(options.directory).resolve())
    report = Report(BUSY_HOST_WAIT_SECONDS) if options.busy_host else Report()
    with ExitStack() as cleanup:
        cluster = LimitedCluster(options.binary, options.limits, not options.no_cgroups, options.busy_host, cleanup)
        if options.keep:
            cleanup.callback(_keep, options.keep, cluster, report)
        cluster.launch()
        # Every member gets to lead, even in a run of a minute.
        leadership = Leadership(cluster, report, options.seed % 3, min(max(options.seconds / 4, 5), 45))
        workspace = Workspace(cluster.members, report, options.hold, options.light)
        _load(options, cluster, leadership, workspace)
        for member in () if options.busy_host else cluster.members:
            for line in member.whole_log().splitlines():
                if "turning clients away" in line:
                    report.finding("closed", f"{member.name}: {line}")
        peaks = [f"peak anonymous memory of {guard.name}: {guard.peak / MIB:.0f} MiB" for guard in cluster.guards]
        return report.conclude(options.only, [
            *peaks, f"peak database size in use: {leadership.database_peak / 1e6:.0f} MB",
            f"leadership transfers: {leadership.transfers}",
            f"seed {options.seed}: {time.monotonic() - report.began:.0f} s, "
            f"with {time.process_time():.0f} s of CPU time in the generator"])


def _load(options: Options, cluster: LimitedCluster, leadership: Leadership, workspace: Workspace) -> None:
    """Supervises the members while the actions run."""
    stop = threading.Event()
    bystander = Bystander({guard.name: guard.member.endpoint for guard in cluster.guards}, workspace.report)
    observer = threading.Thread(target=leadership.run, args=(stop,), daemon=True)
    observer.start()
    try:
        workers = Workers(options, workspace, stop)
        busy = time.monotonic()
        while time.monotonic() - busy < SETTLE_SECONDS and cluster.supervise(workspace.report, options.restart):
            time.sleep(SAMPLE_SECONDS)
            if workers.are_busy():
                busy = time.monotonic()
    finally:
        stop.set()
        bystander.close()
        observer.join()


def _keep(directory: Path, cluster: LimitedCluster, report: Report) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    cluster.copy_logs(directory)
    (directory / "timeline.log").write_text("\n".join(report.timeline) + "\n")
    print(f"logs are in {directory}")
