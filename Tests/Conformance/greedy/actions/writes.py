"""writes.py: puts and transactions that are large, numerous, or much larger than their requests.

Belongs here: writes that create or change keys. Never here: deletions (deletions.py).
"""

from __future__ import annotations

from client import compare, op_delete, op_put, op_range, op_txn
from greedy.channel import Channel, framed
from greedy.job import Job, expect, path
from greedy.keys import MB, Shape
from schema import pb


def long_keys(job: Job) -> None:
    """Writes and lists keys of up to 1 MB."""
    padding = job.pick(2_000, 60_000, MB)
    keys = job.filled(Shape(12 * MB // padding, 10, key_padding=padding))
    listing = job.call("KV/Range", pb.RangeRequest(**keys.range, keys_only=True))
    expect("keys listed", listing.counts[2], keys.count)


def beside_long_keys(job: Job) -> None:
    """Sends thousands of operations on short keys, each of which has to be compared with a key of 1 MB."""
    keys = job.filled(Shape(8, 10, key_padding=MB))
    short = [keys.key(3)[:len(keys.prefix) + 40] + b"%04d" % number for number in range(3600, 0, -1)]
    operation = job.pick(op_put, op_range, op_delete, None)
    if operation is None:
        channel, serializable = job.connect(), job.flip()
        requests = [pb.RangeRequest(key=key, serializable=serializable) for key in short[:900]]
        job.finish(channel, [channel.start(path("KV/Range"), framed(each.SerializeToString())) for each in requests])
        return
    nested = [op_txn(success=[operation(key) for key in short[first:first + 60]]) for first in range(0, 3600, 60)]
    with job.tolerant():
        job.call("KV/Txn", pb.TxnRequest(success=[op_put(short[0] + b"/"), *nested]))


def large_values(job: Job) -> None:
    """Overwrites values of 1.4 MB with prev_kv."""
    keys = job.filled(Shape(4, 1_400_000, is_compressible=job.flip()))
    for variant in range(keys.count, 24):
        with job.tolerant():
            request = pb.PutRequest(key=keys.key(variant % keys.count), value=keys.value(variant), prev_kv=True)
            previous = job.call("KV/Put", request).message(2)
            expect("size of the previous value", len(previous.last.get(5, b"")), keys.shape.value_bytes)


def concurrent_puts(job: Job) -> None:
    """Sends up to 300 puts of 1 MB at once, on several connections."""
    is_compressible = job.flip()
    keys = job.keys(Shape(300 if is_compressible else 60, MB, is_compressible))
    members = job.pick(job.members, [job.member])
    channels = [job.connect(members[number % len(members)]) for number in range(job.pick(3, 30))]

    def put(share: tuple[int, Channel]) -> None:
        first, channel = share
        job.finish(channel, [
            channel.start(path("KV/Put"), framed(pb.PutRequest(key=keys.key(n), value=keys.value(n))
                                                 .SerializeToString()))
            for n in range(first, keys.count, len(channels))])

    job.in_parallel(put, enumerate(channels))


def ignore_value(job: Job) -> None:
    """Sends many tiny puts at once that each keep an incompressible value of 1 MB."""
    keys = job.filled(Shape(12, MB, is_compressible=False))
    channel, prev_kv = job.connect(), job.flip()
    requests = [pb.PutRequest(key=keys.key(n % keys.count), ignore_value=True, prev_kv=prev_kv) for n in range(60)]
    job.finish(channel, [channel.start(path("KV/Put"), framed(request.SerializeToString())) for request in requests])
    expect("size of a kept value", len(job.call("KV/Range", pb.RangeRequest(key=keys.key(0))).message(2).last[5]), MB)


def ignore_value_txn(job: Job) -> None:
    """Keeps 128 values of 1 MB in one transaction, without and with prev_kv."""
    keys = job.filled(Shape(128, MB))
    for prev_kv in (False, True):
        with job.tolerant():
            puts = [op_put(keys.key(number), ignore_value=True, prev_kv=prev_kv) for number in range(keys.count)]
            expect("responses", job.call("KV/Txn", pb.TxnRequest(success=puts)).counts[3], keys.count)


def nested_txn(job: Job) -> None:
    """Nests transactions that compare and read large ranges, with and without a write."""
    keys, own = job.shared(), job.keys(Shape(1, 10))
    for writes in ([], [op_put(own.key(0), own.value(0))]):
        read = op_range(**keys.range, limit=job.pick(0, 7, 50, 10_000), keys_only=job.flip())
        guard = compare(keys.prefix, *job.pick(("version", ">", 0), ("value", "!=", b"x")), keys.range["range_end"])
        nested = op_txn(success=[read])
        for _ in range(job.pick(1, 7, 40)):
            nested = op_txn(compare=[guard], success=[read, nested]) if job.flip() else op_txn(success=[nested])
        with job.tolerant():
            response = job.call("KV/Txn", pb.TxnRequest(compare=[guard], success=[*writes, nested]))
            expect("succeeded", response.integers[2], 1)


ACTIONS = [long_keys, beside_long_keys, large_values, concurrent_puts, ignore_value, ignore_value_txn, nested_txn]
