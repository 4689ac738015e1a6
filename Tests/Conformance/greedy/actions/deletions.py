"""deletions.py: small requests that delete many keys or many bytes in one revision.

Belongs here: range deletions and leases with many keys. Never here: watches of them (watches.py).
"""

from __future__ import annotations

import threading
import time
from contextlib import suppress

from greedy.channel import HANG_SECONDS, CallError, Channel, Hang, framed
from greedy.fields import Fields
from greedy.job import Job, expect, path
from greedy.keys import MB, KeySet, Shape
from schema import pb

MANY_KEYS = Shape(80_000, 10)
LONG_KEYS = Shape(60_000, 1, key_padding=250)
VERY_LONG_KEYS = Shape(1_000, 1, key_padding=20_000)
LARGE_VALUES = Shape(300, MB)
SHAPES = (MANY_KEYS, LONG_KEYS, VERY_LONG_KEYS, LARGE_VALUES)
EXPIRY_SECONDS = 4


def delete_all(job: Job, keys: KeySet, prev_kv: bool = False) -> int:
    """Deletes the keys with one request, and returns its revision."""
    with job.mass_deletion():
        response = job.call("KV/DeleteRange", pb.DeleteRangeRequest(**keys.range, prev_kv=prev_kv))
    expect("keys deleted", response.integers[2], keys.count)
    expect("previous values", response.counts[3], keys.count if prev_kv else 0)
    return response.revision


def delete_range(job: Job) -> None:
    """Deletes many keys, long keys or large values at once."""
    delete_all(job, job.filled(job.pick(*SHAPES)))


def delete_range_prev_kv(job: Job) -> None:
    """The same with prev_kv, with responses below and above the limit of 64 MiB."""
    delete_all(job, job.filled(job.pick(*SHAPES, Shape(60, MB))), prev_kv=True)


def _grant(job: Job, seconds: int) -> int:
    return job.retry("Lease/LeaseGrant", pb.LeaseGrantRequest(TTL=seconds), is_idempotent=True).integers[2]


def _leased_keys(job: Job, shape: Shape) -> tuple[KeySet, int]:
    keys, lease = job.keys(shape), _grant(job, 600)
    job.write(keys, lease, is_idempotent=True)
    return keys, lease


def lease_revoke(job: Job) -> None:
    """Revokes a lease with many keys."""
    keys, lease = _leased_keys(job, job.pick(*SHAPES))
    with job.mass_deletion():
        job.call("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=lease))
    expect("keys after the revocation", job.count_keys(keys), 0)


def lease_time_to_live(job: Job) -> None:
    """Lists the keys of a large lease, up to 16 times at once."""
    keys, lease = _leased_keys(job, job.pick(Shape(20_000, 1, key_padding=250), VERY_LONG_KEYS))
    channel = job.connect()
    request = framed(pb.LeaseTimeToLiveRequest(ID=lease, keys=True).SerializeToString())

    def check(message: memoryview) -> None:
        expect("keys of the lease", Fields(message).counts[5], keys.count)

    job.finish(channel, [channel.start(path("Lease/LeaseTimeToLive"), request, check) for _ in range(job.pick(2, 16))])


def lease_expiry(job: Job) -> None:
    """Lets a lease with many keys expire, so that the leader deletes them without a request."""
    keys, lease = job.keys(job.pick(*SHAPES)), _grant(job, EXPIRY_SECONDS)
    stop = threading.Event()

    def keep_alive(_: None) -> None:
        request = pb.LeaseKeepAliveRequest(ID=lease).SerializeToString()
        while not stop.wait(0.25):
            with suppress(CallError), Channel(job.member.host, job.member.port) as channel:
                channel.unary(path("Lease/LeaseKeepAlive"), request)

    def await_deadline() -> None:
        stop.set()
        time.sleep(EXPIRY_SECONDS - 0.5)

    with job.in_background(keep_alive, [None]):
        try:
            job.write(keys, lease)
            with job.mass_deletion(after=await_deadline):
                _await_removal(job, keys)
        finally:
            stop.set()


def _await_removal(job: Job, keys: KeySet) -> None:
    deadline = time.monotonic() + HANG_SECONDS
    while job.retry("KV/Range", pb.RangeRequest(**keys.range, count_only=True), is_idempotent=True).integers[4]:
        if time.monotonic() > deadline:
            raise Hang("the keys of an expired lease are still there")
        time.sleep(0.2)


ACTIONS = [delete_range, delete_range_prev_kv, lease_revoke, lease_time_to_live, lease_expiry]
