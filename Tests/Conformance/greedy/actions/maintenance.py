"""maintenance.py: what operators and backup jobs do: snapshots, compaction and SQL.

Belongs here: those calls, and the writes that make a slow reader expensive. Never here: lists (reads.py).
"""

from __future__ import annotations

import time

from greedy.channel import Channel, framed
from greedy.fields import Fields, varint
from greedy.job import Job, expect, path
from greedy.keys import MB, Shape
from schema import pb

QUERIES = (
    "SELECT key, value_bytes FROM keys WHERE key GLOB '{prefix}*'",
    "SELECT key FROM keys WHERE key GLOB '{prefix}*' ORDER BY value_bytes DESC",
    "SELECT length(group_concat(value)) FROM keys WHERE key GLOB '{prefix}*'",
    "SELECT count(DISTINCT value_bytes) FROM keys WHERE key GLOB '{prefix}*'",
    "SELECT key, count(*), sum(size) FROM history GROUP BY key ORDER BY 3 DESC",
    "SELECT * FROM prefixes",
)


def churn(job: Job, seconds: float) -> None:
    """Changes up to 120 MB of pages during that time, whose old versions a reader's state may pin."""
    keys = job.keys(Shape(8, MB, is_compressible=False))
    puts, began = min(int(seconds * 20), 120), time.monotonic()
    for number in range(puts):
        with job.tolerant():
            job.call("KV/Put", pb.PutRequest(key=keys.key(number % keys.count), value=keys.value(number // 8 + number)))
        if number % 20 == 19:
            job.bound_database()
        time.sleep(max(began + seconds * (number + 1) / puts - time.monotonic(), 0))


def _download(job: Job, channel: Channel, slow_seconds: float = 0, stall_seconds: float = 0) -> None:
    remaining: list[int] = []
    call = channel.start(path("Maintenance/Snapshot"), framed(b""),
                         lambda message: remaining.append(Fields(message).integers[2]))
    channel.rate = 1 << 20
    channel.pump(seconds=slow_seconds or 0.01)
    time.sleep(stall_seconds)
    channel.rate = None
    job.finish(channel, [call])
    if not call.error:
        expect("remaining bytes at the end of a snapshot", remaining[-1:], [0])


def snapshots(job: Job) -> None:
    """Downloads up to 6 snapshots at once, at full speed."""
    job.shared("incompressible", "long", "small")
    job.in_parallel(lambda channel: _download(job, channel), [job.connect() for _ in range(job.pick(1, 2, 6))])


def slow_snapshots(job: Job) -> None:
    """Downloads snapshots from every member at 1 MiB/s while the database changes, and then at full speed."""
    job.shared("incompressible")
    seconds = job.hold_seconds()
    channels = [job.connect(member, 1 << 18) for member in job.members + [job.member] * job.pick(0, 0, 4)]
    with job.in_background(lambda channel: _download(job, channel, slow_seconds=seconds), channels):
        churn(job, seconds)


def stalled_snapshots(job: Job) -> None:
    """Starts a snapshot on every member, and reads nothing while the database changes."""
    job.shared("incompressible")
    seconds = job.hold_seconds()
    channels = [job.connect(member, job.stall_window()) for member in job.members]
    with job.in_background(lambda channel: _download(job, channel, stall_seconds=seconds), channels):
        churn(job, seconds)


def compaction(job: Job) -> None:
    """Compacts the whole history, and hashes what remains."""
    job.filled(Shape(5_000, 100))
    with job.tolerant():
        job.call("KV/Compact", pb.CompactionRequest(revision=job.revision(), physical=job.flip()))
    job.call("Maintenance/HashKV", pb.HashKVRequest())


def sql(job: Job) -> None:
    """Runs up to 5 SQL queries at once that return, sort or aggregate large values."""
    prefix, channel = job.shared().prefix.decode(), job.connect()
    texts = [query.format(prefix=prefix).encode() for query in job.random.sample(QUERIES, job.pick(1, 5))]
    job.finish(channel, [
        channel.start("/martletpb.SQL/Query", framed(b"\x0a" + varint(len(text)) + text)) for text in texts])


ACTIONS = [snapshots, slow_snapshots, stalled_snapshots, compaction, sql]
