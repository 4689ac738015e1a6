"""events.py: the record of a cell, which has one line of JSON for each request, probe and watch response.

Belongs here: the format, and the limits that all clients share. Never here: what the events mean (measures.py).
"""

from __future__ import annotations

import json
import time
from dataclasses import dataclass
from pathlib import Path

DEADLINE_SECONDS = 5
LEASE_SECONDS = 15
WATCHED_PREFIX = "/ticks/"


@dataclass(frozen=True)
class Event:
    source: str  # Such as "go", "go watch", "go lease" or "n1 readyz".
    start: float
    end: float
    revision: int = 0
    error: str = ""


class Record:
    """Any thread may add events."""

    def __init__(self) -> None:
        self.events: list[Event] = []

    def add(self, source: str, start: float, revision: int = 0, error: str = "") -> None:
        self.events.append(Event(source, start, time.time(), revision, error))

    def of(self, source: str, since: float = 0, until: float = float("inf")) -> list[Event]:
        """The events that started in that period, in that order."""
        chosen = (event for event in self.events if event.source == source and since <= event.start <= until)
        return sorted(chosen, key=lambda event: event.start)

    def succeeds(self, source: str, since: float = 0, count: int = 1) -> bool:
        """Whether the newest `count` events are successes."""
        newest = self.of(source, since)[-count:]
        return len(newest) == count and not any(event.error for event in newest)

    def fails(self, source: str, count: int = 1) -> bool:
        newest = self.of(source)[-count:]
        return len(newest) == count and all(event.error for event in newest)

    def save(self, path: Path) -> None:
        path.write_text("".join(json.dumps(vars(event)) + "\n" for event in self.events))

    @classmethod
    def load(cls, path: Path) -> Record:
        record = cls()
        record.events = [Event(**json.loads(line)) for line in path.read_text().splitlines()]
        return record
