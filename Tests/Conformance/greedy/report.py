"""report.py: what ran when, the errors that clients got, the findings, and the verdict.

Belongs here: recording from any thread, and printing. Never here: detecting a finding.
"""

from __future__ import annotations

import math
import re
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

WAIT_SECONDS_MAX = 2.0
MASS_DELETION = "mass deletion"


@dataclass
class Span:
    """An action, or a notable part of one."""

    name: str
    start: float
    end: float = math.inf


class Report:
    def __init__(self, wait_max: float = WAIT_SECONDS_MAX) -> None:
        self.wait_max = wait_max
        self.began = time.monotonic()
        self.lock = threading.RLock()
        self.spans: list[Span] = []
        self.timeline: list[str] = []
        self.runs: Counter[str] = Counter()
        self.errors: Counter[tuple[str, str]] = Counter()
        self.findings: list[tuple[str, str]] = []
        self.excused: list[str] = []
        self.bystander_calls = 0
        self.longest_wait = 0.0
        self.is_closed = False

    def note(self, text: str) -> None:
        """Adds a line to the timeline, with the time of day for comparison with the members' logs."""
        clock = time.strftime("%H:%M:%S", time.gmtime())
        self.timeline.append(f"{clock} {time.monotonic() - self.began:7.2f} s  {text}")

    @contextmanager
    def span(self, name: str) -> Iterator[None]:
        span = Span(name, time.monotonic())
        self.spans.append(span)
        self.note(f"begin {name}")
        try:
            yield
        finally:
            span.end = time.monotonic()
            self.note(f"end   {name} after {span.end - span.start:.1f} s")

    def ran(self, action: str) -> None:
        with self.lock:
            self.runs[action] += 1

    def error(self, action: str, text: str) -> None:
        """Counts an error that a client may get. Numbers are masked so that similar texts share a line."""
        with self.lock:
            self.errors[action, re.sub(r"\d{4,}", "N", text)[:160]] += 1

    def finding(self, kind: str, text: str, start: float | None = None, end: float | None = None) -> None:
        """Records a violation that arose between `start` and `end`; by default, in the last second."""
        end = end or time.monotonic()
        line = self._describe(f"{kind}: {text}", start or end - 1, end)
        with self.lock:
            if not self.is_closed:
                self.findings.append((kind, line))
                self.note(f"FINDING {kind}: {text}")
                print(f"FINDING {line}")

    def bystander_wait(self, what: str, start: float, end: float) -> None:
        self.bystander_calls += 1
        seconds = end - start
        # A deletion excuses only the time that it took, and two deletions in a row do not add up.
        overlap = max((min(end, span.end) - max(start, span.start) for span in self._overlapping(start, end)
                       if span.name == MASS_DELETION), default=0.0) if seconds >= self.wait_max else 0.0
        if overlap and seconds - overlap < self.wait_max:
            self.excused.append(self._describe(f"{what} took {seconds:.1f} s", start, end))
            return
        self.longest_wait = max(self.longest_wait, seconds)
        if seconds >= self.wait_max:
            self.finding("bystander waited", f"{what} took {seconds:.1f} s", start, end)

    def _overlapping(self, start: float, end: float) -> list[Span]:
        return [span for span in list(self.spans) if span.start < end and span.end > start]

    def _describe(self, text: str, start: float, end: float) -> str:
        running = dict.fromkeys(span.name for span in self._overlapping(start, end))
        return f"at {end - self.began:.1f} s, {text} [running: {', '.join(running) or 'nothing'}]"

    def conclude(self, actions: list[str], facts: list[str]) -> bool:
        """Prints the summary, and returns whether the run passed."""
        with self.lock:
            self.is_closed = True
            missing = [name for name in actions if not self.runs[name]]
            _section("Actions", [", ".join(f"{name} {self.runs[name]}" for name in actions)])
            _section("Errors that clients got", [
                f"{count:6} {action}: {text}" for (action, text), count in sorted(self.errors.items())])
            _section("Bystander's waits during a mass deletion", self.excused)
            _section("Findings", [line for _, line in self.findings])
            _section("Measurements", [
                *facts, f"bystander: {self.bystander_calls} calls, longest other wait {self.longest_wait:.2f} s"])
            problems = [f"{count} {kind}" for kind, count in Counter(kind for kind, _ in self.findings).items()]
            problems += [f"never ran: {', '.join(missing)}"] if missing else []
            print(f"\nVerdict: {'FAILED, ' + '; '.join(problems) if problems else 'passed'}")
            return not problems


def _section(title: str, lines: list[str]) -> None:
    print(f"\n{title}:", *(lines or ["none"]), sep="\n  ")
