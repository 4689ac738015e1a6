"""connections.py: clients that occupy connections and streams.

Belongs here: many connections, and requests that are not complete. Never here: malformed input (test_badinput.py).
"""

from __future__ import annotations

import time
from contextlib import suppress

from greedy.channel import Channel, framed
from greedy.job import Job, SetupFailed, path
from greedy.keys import Shape
from greedy.watchers import Watchers
from schema import pb


def many_connections(job: Job) -> None:
    """Opens up to 3,000 connections with one watch each."""
    keys, groups = job.keys(Shape(1, 1_000)), []
    count, seconds = job.pick(500, 1_000 if job.workspace.is_light else 3_000), job.hold_seconds()
    for _ in range(count):
        with job.tolerant():
            groups.append(Watchers(job, job.connect(), keys))
            groups[-1].channel.pump(seconds=0.0001)
    for group in groups:
        group.created()
    # The member may have closed the job's idle connection for one of these, and then has no room for a new one.
    with suppress(SetupFailed):
        last = job.write(keys)
        for group in groups:
            group.follow(last, 1)
    time.sleep(seconds)


def half_sent_requests(job: Job) -> None:
    """Sends most of 240 puts of 1.4 MB, waits, and disconnects."""
    keys, connections, seconds = job.keys(Shape(1, 1_400_000)), job.pick(2, 40), job.hold_seconds()
    body = framed(pb.PutRequest(key=keys.key(0), value=keys.value(0)).SerializeToString())
    part = memoryview(body)[:job.pick(100, len(body) // 2, len(body) - 1)]

    def send(channel: Channel) -> None:
        calls = [channel.start(path("KV/Put"), part, half_close=False) for _ in range(240 // connections)]
        # The server owes no response to an incomplete request, so silence is not a hang.
        deadline = time.monotonic() + seconds
        while channel.calls and (left := deadline - time.monotonic()) > 0:
            channel.pump(seconds=min(left, 10))
        for call in calls:
            if call.error:
                job.count(call.error)

    job.in_parallel(send, [job.connect() for _ in range(connections)])


ACTIONS = [many_connections, half_sent_requests]
