"""job.py: one execution of an action, with its PRNG, connections and keys, and the state that all jobs share.

Belongs here: what every action needs, such as calls, test data and its removal. Never here: an action (actions/).
"""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from typing import TypeVar

from google.protobuf.message import Message

from cluster import Member
from greedy.channel import DEFAULT_WINDOW, HANG_SECONDS, Call, CallError, Channel
from greedy.fields import Fields
from greedy.keys import MB, SHARED, KeySet, Shape
from greedy.report import MASS_DELETION, Report
from schema import pb

# Above this size the history is compacted. Running actions add to it, up to about 300 MB.
COMPACTION_BYTES = 200 * MB
RETRY_SECONDS = 30.0
# How long a physical compaction may wait for the snapshots and lists of other jobs (MemoryBudget.md).
YIELD_SECONDS = 600.0
# After these errors a write was certainly not applied.
NOT_APPLIED = ("too many requests", "leader changed", "no leader", "no connection available", "cannot connect")
# etcd's clients can do nothing sensible with these.
BAD_CODES = ("INTERNAL", "DATA_LOSS", "UNIMPLEMENTED")
Item = TypeVar("Item")


class WrongResult(Exception):
    """A response contradicts what was written."""


class SetupFailed(Exception):
    """The data for an action could not be written, so the action did not run."""


def expect(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise WrongResult(f"{what}: {actual}, expected {expected}")


def path(method: str) -> str:
    """The path of a method such as "KV/Range"."""
    return f"/etcdserverpb.{method}"


class Workspace:
    """What all jobs share."""

    def __init__(self, members: list[Member], report: Report, hold_seconds_max: float, is_light: bool) -> None:
        self.members, self.report, self.hold_seconds_max = members, report, hold_seconds_max
        self.is_light = is_light
        self.deletion_lock = threading.Lock()
        self.compaction_lock = threading.Lock()
        self.load_locks = {name: threading.Lock() for name in SHARED}
        self.loaded: set[str] = set()
        self.garbage: list[KeySet] = []

    def key_set(self, prefix: str, shape: Shape) -> KeySet:
        return KeySet(prefix.encode(), shape.lightened() if self.is_light else shape)


class Job:
    """Only the action's own thread draws from `random`, and never in a retry, so the seed fixes all parameters."""

    def __init__(self, workspace: Workspace, action: str, number: int, seed: int) -> None:
        self.workspace, self.action, self.number = workspace, action, number
        self.random = random.Random(seed)
        self.members = self.random.sample(workspace.members, len(workspace.members))
        self.member = self.members[0]
        self.cleanup = ExitStack()
        self._key_sets: list[KeySet] = []
        self._channel: Channel | None = None

    def close(self) -> None:
        """Disconnects and removes the job's keys. What cannot be removed now is left to the next job."""
        self.cleanup.close()
        self._channel = None
        garbage = self.workspace.garbage
        garbage += self._key_sets
        with self.cleanup, suppress(IndexError):
            while keys := garbage.pop():
                try:
                    for request in keys.removals():
                        self.retry("KV/DeleteRange", request, is_idempotent=True)
                except SetupFailed:
                    garbage.append(keys)
                    return

    # Calls

    def connect(self, member: Member | None = None, window: int = 4 << 20) -> Channel:
        member = member or self.member
        return self.cleanup.enter_context(Channel(member.host, member.port, window))

    def call(self, method: str, request: Message) -> Fields:
        """A unary call to the job's member."""
        channel, self._channel = self._channel or self.connect(), None
        is_physical = isinstance(request, pb.CompactionRequest) and request.physical
        hang_seconds = HANG_SECONDS + (YIELD_SECONDS if is_physical else 0)
        response = channel.unary(path(method), request.SerializeToString(), hang_seconds)
        self._channel = channel
        return Fields(response)

    def retry(self, method: str, request: Message, is_idempotent: bool = False) -> Fields:
        """A call that prepares an action. It is repeated as long as that cannot apply it twice."""
        deadline = time.monotonic() + RETRY_SECONDS
        while True:
            try:
                return self.call(method, request)
            except CallError as error:
                self.count(error, " (setup)")
                is_safe = is_idempotent or any(text in error.text for text in NOT_APPLIED)
                if not is_safe or error.code == "INVALID_ARGUMENT" or time.monotonic() > deadline:
                    raise SetupFailed from error
                time.sleep(0.25)

    def count(self, error: CallError, phase: str = "", is_explained: bool = False) -> None:
        self.workspace.report.error(self.action + phase, str(error))
        if error.code in BAD_CODES and not is_explained:
            self.workspace.report.finding("bad error", f"{self.action} got {error}")

    @contextmanager
    def tolerant(self) -> Iterator[None]:
        """An error ends the block but not the action."""
        try:
            yield
        except CallError as error:
            self.count(error)

    def finish(self, channel: Channel, calls: list[Call]) -> None:
        """Waits for the calls and counts their errors."""
        channel.pump()
        for call in calls:
            if call.error:
                self.count(call.error)

    @contextmanager
    def in_background(self, work: Callable[[Item], object], items: Iterable[Item]) -> Iterator[None]:
        """Runs `work` for each item on a thread of its own, and waits for all at the end of the block."""
        def tolerantly(item: Item) -> None:
            with self.tolerant():
                work(item)

        with ThreadPoolExecutor(64) as pool:
            futures = [pool.submit(tolerantly, item) for item in items]
            yield
        for future in futures:
            future.result()

    def in_parallel(self, work: Callable[[Item], object], items: Iterable[Item]) -> None:
        with self.in_background(work, items):
            pass

    # Parameters

    def flip(self) -> bool:
        return self.random.random() < 0.5

    def pick(self, *choices: Item) -> Item:
        return self.random.choice(choices)

    def hold_seconds(self) -> float:
        """How long to stall: usually briefly, and sometimes for longer than the server's timeouts."""
        longest = self.workspace.hold_seconds_max
        return self.pick(min(longest, 2), min(longest, 5), min(longest, 10), longest)

    def stall_window(self) -> int:
        """A flow control window at which either HTTP/2 or TCP stops the server."""
        return self.pick(DEFAULT_WINDOW, 1 << 30)

    # Data

    def keys(self, shape: Shape) -> KeySet:
        """Keys that no other job uses. They are not written yet, and are removed when the job ends."""
        self._key_sets.append(self.workspace.key_set(f"/jobs/{self.number}-{len(self._key_sets)}/", shape))
        return self._key_sets[-1]

    def write(self, keys: KeySet, lease: int = 0, is_idempotent: bool = False) -> int:
        """Writes each key once, and returns the last revision."""
        return max(self._write_chunk(keys, chunk, lease, is_idempotent) for chunk in keys.write_chunks())

    def _write_chunk(self, keys: KeySet, numbers: range, lease: int, is_idempotent: bool) -> int:
        """Next to another job's keys of 1 MB, many puts exceed the CPU limit of a request, so they are split."""
        try:
            return self.retry("KV/Txn", keys.puts(numbers, lease), is_idempotent).revision
        except SetupFailed as failure:
            if len(numbers) == 1 or "request is too large" not in str(failure.__cause__):
                raise
        step = (len(numbers) + 9) // 10
        parts = (numbers[start:start + step] for start in range(0, len(numbers), step))
        return max(self._write_chunk(keys, part, lease, is_idempotent) for part in parts)

    def filled(self, shape: Shape) -> KeySet:
        keys = self.keys(shape)
        self.write(keys, is_idempotent=True)
        return keys

    def shared(self, *names: str) -> KeySet:
        """One of the named shared key sets, or of all."""
        name = self.pick(*(names or SHARED))
        keys = self.workspace.key_set(f"/shared/{name}/", SHARED[name])
        with self.workspace.load_locks[name]:
            if name not in self.workspace.loaded:
                with self.workspace.report.span(f"loading {name} keys"):
                    self.write(keys, is_idempotent=True)
                self.workspace.loaded.add(name)
        return keys

    def revision(self) -> int:
        return self.retry("KV/Range", pb.RangeRequest(key=b"/none"), is_idempotent=True).revision

    def count_keys(self, keys: KeySet) -> int:
        return self.call("KV/Range", pb.RangeRequest(**keys.range, count_only=True)).integers[4]

    def bound_database(self) -> None:
        """Compacts the history if the database has grown too large. Other jobs wait here meanwhile."""
        with self.workspace.compaction_lock:
            status = self.retry("Maintenance/Status", pb.StatusRequest(), is_idempotent=True)
            if status.integers[9] > COMPACTION_BYTES:  # dbSizeInUse
                with self.workspace.report.span("compaction for space"), suppress(CallError):
                    self.call("KV/Compact", pb.CompactionRequest(revision=status.revision, physical=True))

    @contextmanager
    def mass_deletion(self, after: Callable[[], object] = lambda: None) -> Iterator[None]:
        """The block deletes many keys at once, and no other job does. It begins when `after` has returned."""
        with self.workspace.deletion_lock:
            after()
            with self.workspace.report.span(MASS_DELETION):
                try:
                    yield
                finally:
                    self._await_members()

    def _await_members(self) -> None:
        """A deletion lasts until every member has applied it, which a linearizable read waits for."""
        for member in self.members:
            with suppress(CallError):
                self.connect(member).unary(path("KV/Range"), pb.RangeRequest(key=b"/none").SerializeToString())
