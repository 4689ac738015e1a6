"""recurring.py: the faults that come and go. Each repeats every 30 s, and proves that every episode took effect.

Belongs here: their timing and evidence. Never here: lasting faults (faults.py), what clients should see (verdict.py).
"""

from __future__ import annotations

import random
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

from availability.events import DEADLINE_SECONDS
from availability.faults import Fault, Intercepted, Isolated, intercept

PERIOD_SECONDS = 30


class Recurring(Fault):
    """The member leads or follows at the first episode. Nothing moves the leadership back afterwards."""

    def last(self, seconds: float) -> int:
        self.evidence: list[float] = []
        for _ in range(round(seconds / PERIOD_SECONDS)):
            began = time.monotonic()
            self.evidence.append(self.episode())
            self.wait_for(began + PERIOD_SECONDS)
        return len(self.evidence)

    def episode(self) -> float:
        """Causes and ends the fault once, and returns the number of seconds for which it was seen."""
        raise NotImplementedError

    def wait_for(self, moment: float) -> None:
        self.rig.wait(lambda: time.monotonic() >= moment, "the next step of the episode")

    def shown(self, minimum: float, what: str) -> str:
        assert min(self.evidence) > minimum, f"in one episode, {what} only {min(self.evidence):.1f} s"
        return f"in each episode, {what} {min(self.evidence):.1f} to {max(self.evidence):.1f} s"


class Stall(Recurring):
    """Syncs wait until the end of the stall. Writes reach the page cache as usual."""

    FIELD = Intercepted.FIELDS.index("is_sync_stalled")
    seconds = 0

    def start_members(self) -> None:
        self.control = intercept(self.sick, "disk")
        self.rig.start()

    def episode(self) -> float:
        calls, due = self.control[0], time.monotonic() + self.seconds
        self.control[self.FIELD] = 1
        self.rig.wait(lambda: self.control[0] > calls or time.monotonic() >= due, "a sync waits")
        blocked = time.monotonic()
        self.wait_for(due)
        self.control[self.FIELD] = 0
        return time.monotonic() - blocked

    def prove(self) -> str:
        return self.shown(self.seconds / 2, "a sync waited for")


class ShortStall(Stall):
    seconds = 2


class MediumStall(Stall):
    seconds = 8


class LongStall(Stall):
    seconds = 20


class Bursts(Recurring):
    """The follower has a thin inbound link, and the leader gets writes until that link has a backlog.

    The evidence is the time from the last acknowledgement until the follower has received as many bytes as were
    written. The values are incompressible, so it lags at least that long, even if it refuses to tell its revision.
    """

    roles = ("follower",)
    MEGABITS = 2
    VALUE_BYTES = 50_000
    backlog_seconds, minimum_lag = 0.0, 0.0

    def begin(self) -> None:
        self.rig.network.slow_inbound(self.sick.number, self.MEGABITS)

    def episode(self) -> float:
        def put(_: int) -> int:
            try:
                client.put(b"/burst", random.randbytes(self.VALUE_BYTES))
            except grpc.RpcError:
                return 0  # The evidence shows whether enough writes succeeded.
            return self.VALUE_BYTES

        expected, rate = self._received(), self.MEGABITS * 1e6 / 8
        due = time.monotonic() + PERIOD_SECONDS / 2
        # On a busy host, one write at a time would be slower than the link.
        with self.rig.cluster.connect(self.rig.healthy, DEADLINE_SECONDS) as client, ThreadPoolExecutor(16) as pool:
            while time.monotonic() < due:
                missing = self.backlog_seconds * rate - (expected - self._received())
                if missing < rate:
                    break
                expected += sum(pool.map(put, range(int(missing / self.VALUE_BYTES))))
        written = time.monotonic()
        self.rig.wait(lambda: self._received() >= expected, "the follower has received the burst")
        return time.monotonic() - written

    def _received(self) -> int:
        return int(re.findall(r"eth0:\s*(\d+)", Path(f"/proc/{self.sick.pid}/net/dev").read_text())[0])

    def prove(self) -> str:
        return self.shown(self.minimum_lag, "its link was behind by")


class ShortBursts(Bursts):
    backlog_seconds, minimum_lag = 4, 2


class LongBursts(Bursts):
    backlog_seconds, minimum_lag = 12, 7


class FlappingLink(Recurring):
    """The member loses both peers three times per period, once for longer than a request's timeout."""

    CUTS = ((0, 2), (6, 10), (15, 24))  # From and until which second of the period.

    def episode(self) -> float:
        began, seconds, partition = time.monotonic(), 0.0, Isolated(self.rig, self.on_leader)
        for start, end in self.CUTS:
            self.wait_for(began + start)
            partition.begin()
            cut = time.monotonic()
            partition.prove()
            self.wait_for(began + end)
            seconds += time.monotonic() - cut
            partition.end()
        return seconds

    def prove(self) -> str:
        return self.shown(10, "its peers were unreachable for")


FAULTS: dict[str, type[Fault]] = {
    "stall-2s": ShortStall, "stall-8s": MediumStall, "stall-20s": LongStall,
    "short-bursts": ShortBursts, "long-bursts": LongBursts, "flapping-link": FlappingLink,
}
