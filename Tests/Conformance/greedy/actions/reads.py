"""reads.py: lists of the shared keys, which are much larger than a member's memory when decoded.

Belongs here: Range and RangeStream, at any pace. Never here: transactions (writes.py).
"""

from __future__ import annotations

from greedy.actions.maintenance import churn
from greedy.channel import Call, Channel, framed
from greedy.fields import Fields
from greedy.job import Job, expect, path
from greedy.keys import KeySet
from schema import pb

KVS = 2  # a field of RangeResponse


class Listing:
    """A Range or RangeStream of all keys, which is checked when it is complete."""

    def __init__(self, channel: Channel, keys: KeySet, is_stream: bool = False, **options: object) -> None:
        self.is_stream, self.received = is_stream, 0
        request = pb.RangeRequest(**keys.range, **options)
        self.expected = min(request.limit or keys.count, keys.count)
        self.call: Call = channel.start(
            path("KV/RangeStream" if is_stream else "KV/Range"), framed(request.SerializeToString()), self._receive)

    def _receive(self, message: memoryview) -> None:
        response = Fields(message)
        self.received += (response.message(1) if self.is_stream else response).counts[KVS]


def finish(job: Job, channel: Channel, listings: list[Listing]) -> None:
    job.finish(channel, [listing.call for listing in listings])
    for listing in listings:
        if not listing.call.error:
            expect("keys listed", listing.received, listing.expected)


def large_ranges(job: Job) -> None:
    """Lists a whole prefix, several times at once."""
    keys, channel = job.shared(), job.connect()
    finish(job, channel, [Listing(channel, keys) for _ in range(job.pick(1, 3))])


def many_ranges(job: Job) -> None:
    """Reads 400 responses of about 1 MB at once."""
    keys, channel = job.shared("compressible", "incompressible"), job.connect()
    finish(job, channel, [Listing(channel, keys, limit=1) for _ in range(400)])


def range_stream(job: Job) -> None:
    """Lists a whole prefix with RangeStream."""
    keys, channel = job.shared(), job.connect()
    finish(job, channel, [Listing(channel, keys, True, keys_only=job.flip()) for _ in range(job.pick(1, 3))])


def sorted_ranges(job: Job) -> None:
    """Lists in descending order, or by version or revision."""
    keys, channel = job.shared(), job.connect()
    finish(job, channel, [
        Listing(channel, keys, sort_order="DESCEND", sort_target=job.pick("KEY", "VERSION", "CREATE", "MOD"),
                limit=job.pick(0, 10), keys_only=job.flip()) for _ in range(job.pick(1, 4))])


def sorted_by_value(job: Job) -> None:
    """Sorts by value, with a limit that keeps the response small or without one."""
    keys, channel = job.shared(), job.connect()
    finish(job, channel, [
        Listing(channel, keys, sort_order=job.pick("ASCEND", "DESCEND"), sort_target="VALUE", limit=limit)
        for limit in job.pick((0,), (1, 1, 1, 1), (0, 100))])


def filtered_ranges(job: Job) -> None:
    """Lists with revision filters that match all keys or none."""
    keys, channel = job.shared(), job.connect()
    revision = job.revision()
    everything = Listing(channel, keys, min_mod_revision=1, max_create_revision=revision, limit=job.pick(0, 20))
    nothing = Listing(channel, keys, min_create_revision=revision + 1)
    nothing.expected = 0
    finish(job, channel, [everything, nothing])


def stalled_lists(job: Job) -> None:
    """Starts up to 60 lists and reads nothing while the database changes; then reads one connection's."""
    keys, is_stream, seconds = job.shared(), job.flip(), job.hold_seconds()
    channels = [job.connect(window=job.stall_window()) for _ in range(job.pick(4, 30))]
    listings = [[Listing(channel, keys, is_stream) for _ in range(2)] for channel in channels]
    for channel in channels:
        channel.pump(seconds=0.01)
    churn(job, seconds)
    for channel in channels[1:]:
        channel.socket.close()
    finish(job, channels[0], listings[0])


def slow_lists(job: Job) -> None:
    """Reads lists at 1 MiB/s or less while the database changes, and then at full speed."""
    keys, is_stream, seconds = job.shared("small", "long", "incompressible"), job.flip(), job.hold_seconds()
    rate = job.pick(50_000, 1 << 20)

    def read(channel: Channel) -> None:
        listing = Listing(channel, keys, is_stream)
        channel.rate = rate
        channel.pump(seconds=seconds)
        channel.rate = None
        finish(job, channel, [listing])

    with job.in_background(read, [job.connect(window=1 << 18) for _ in range(job.pick(2, 10))]):
        churn(job, seconds)


ACTIONS = [large_ranges, many_ranges, range_stream, sorted_ranges, sorted_by_value, filtered_ranges, stalled_lists,
           slow_lists]
