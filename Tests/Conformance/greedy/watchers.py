"""watchers.py: watch streams that count their events, to show that none is skipped or repeated.

Belongs here: creating and following watches. Never here: the writes that they see (actions/).
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from greedy.channel import Call, CallError, Channel, framed
from greedy.fields import Fields
from greedy.job import Job, WrongResult, expect, path
from greedy.keys import KeySet
from schema import pb

# Fields of WatchResponse, Event and KeyValue.
WATCH_ID, CREATED, CANCELED, COMPACT_REVISION, CANCEL_REASON, FRAGMENT, EVENTS = 2, 3, 4, 5, 6, 7, 11
KV, MOD_REVISION = 2, 3


@dataclass
class _Watch:
    is_created: bool = False
    is_canceled: bool = False
    events: int = 0
    revision: int = 0  # all events up to this one have arrived


class Watchers:
    """Identical watches on one connection: `streams` streams with `each` watches."""

    def __init__(self, job: Job, channel: Channel, keys: KeySet, streams: int = 1, each: int = 1,
                 start_revision: int = 0, **options: object) -> None:
        self.job, self.channel = job, channel
        self.start_revision = start_revision or 2
        self.streams: list[tuple[Call, list[_Watch]]] = []
        body = b"".join(framed(pb.WatchRequest(create_request=pb.WatchCreateRequest(
            **keys.range, watch_id=number + 1, start_revision=start_revision, **options)).SerializeToString())
            for number in range(each))
        for _ in range(streams):
            watches = [_Watch() for _ in range(each)]
            call = channel.start(path("Watch/Watch"), body, partial(self._receive, watches), half_close=False)
            self.streams.append((call, watches))

    def _receive(self, watches: list[_Watch], message: memoryview) -> None:
        response = Fields(message)
        if not 1 <= response.integers[WATCH_ID] <= len(watches):
            # As in etcd, a refused watch has the ID -1. Requests are answered in order.
            watch = next((watch for watch in watches if not watch.is_created), None)
            if not watch or not response.integers[CREATED]:
                return
        else:
            watch = watches[response.integers[WATCH_ID] - 1]
        watch.is_created = True
        if response.counts[EVENTS]:
            first, last = (Fields(end[EVENTS]).message(KV).integers[MOD_REVISION]
                           for end in (response.first, response.last))
            if first <= watch.revision:
                raise WrongResult(f"a watch got revision {first} after all of revision {watch.revision}")
            watch.events += response.counts[EVENTS]
            watch.revision = last - 1 if response.integers[FRAGMENT] else last
        if response.integers[CANCELED]:
            watch.is_canceled = True
            reason = "compacted" if response.integers[COMPACT_REVISION] else ""
            self.job.count(CallError("watch canceled", str(response.last.get(CANCEL_REASON, b""), "utf-8") or reason))

    def _all(self) -> list[tuple[Call, _Watch]]:
        return [(call, watch) for call, watches in self.streams for watch in watches]

    def _pump_until(self, revision: int) -> None:
        waiting = self._all()

        def is_reached() -> bool:
            while waiting:
                call, watch = waiting[-1]
                if not (call.is_done or watch.is_canceled or watch.is_created and watch.revision >= revision):
                    return False
                waiting.pop()
            return True

        self.channel.pump(is_reached)

    def created(self) -> Watchers:
        """Returns once the server has answered each request."""
        self._pump_until(0)
        return self

    def _was_compacted(self, error: CallError, watches: list[_Watch]) -> bool:
        """Whether a compaction explains a reset: it may take the revision that the stream is sending (Memory.md)."""
        if error.code != "INTERNAL":
            return False
        previous = max(min(watch.revision for watch in watches), self.start_revision - 1)
        try:
            self.channel.unary(path("KV/Range"), pb.RangeRequest(key=b"/none", revision=previous).SerializeToString())
        except CallError as refusal:
            return "has been compacted" in refusal.text
        return False

    def follow(self, revision: int, events: int, was_slow: bool = False) -> None:
        """Reads up to `revision`. Each watch must then have exactly `events` events, unless it was canceled.

        The server may have reset the streams of a client that `was_slow` (Memory.md).
        """
        self._pump_until(revision)
        for call, watches in self.streams:
            if call.error:
                was_canceled = was_slow and call.error.text == "RST_STREAM with code 2"
                self.job.count(call.error, is_explained=was_canceled or self._was_compacted(call.error, watches))
            for watch in watches:
                if watch.revision >= revision or not (watch.is_canceled or call.error):
                    expect("events of a watch that was not canceled", watch.events, events)
