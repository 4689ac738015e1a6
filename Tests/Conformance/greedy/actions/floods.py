"""floods.py: many connections that each send small requests as fast as the server accepts them.

Belongs here: floods that are cheap one by one. Never here: requests with large responses (bursts.py).
"""

from __future__ import annotations

import time

from greedy.channel import Channel, framed
from greedy.job import Job, path
from greedy.keys import Shape, incompressible
from schema import pb

FLOOD_SECONDS = 5.0


def _connections(job: Job, count: int) -> list[Channel]:
    return [job.connect() for _ in range(count // 4 if job.workspace.is_light else count)]


def keepalive_floods(job: Job) -> None:
    """Pipelines 100,000 keepalives on each of up to 100 connections."""
    lease = job.retry("Lease/LeaseGrant", pb.LeaseGrantRequest(TTL=600), is_idempotent=True).integers[2]
    body = framed(pb.LeaseKeepAliveRequest(ID=lease).SerializeToString()) * 100_000
    channels = _connections(job, job.pick(40, 100))
    calls = [channel.start(path("Lease/LeaseKeepAlive"), body) for channel in channels]
    deadline = time.monotonic() + FLOOD_SECONDS
    while time.monotonic() < deadline and not all(call.is_done for call in calls):
        for channel in channels:
            channel.pump(seconds=0.001)
    for call in calls:
        if call.error:
            # A flood can read its responses too slowly, and the member then cancels it like any slow stream.
            job.count(call.error, is_explained=call.error.text == "RST_STREAM with code 2")


def light_write_floods(job: Job) -> None:
    """Keeps seven puts of 15 kB in flight on each of 100 connections."""
    keys, channels = job.keys(Shape(100, 1)), _connections(job, 100)
    calls = []
    for turn in range(4):
        for number, channel in enumerate(channels):
            put = pb.PutRequest(key=keys.key(number), value=incompressible(15_000, turn * 100 + number))
            channel.pump()
            calls += [channel.start(path("KV/Put"), framed(put.SerializeToString())) for _ in range(7)]
            channel.pump(seconds=0.001)
    for channel in channels[1:]:
        channel.pump()
    job.finish(channels[0], calls)


ACTIONS = [keepalive_floods, light_write_floods]
