"""watches.py: watches that are numerous, far behind, stalled, or get a very large revision.

Belongs here: the watches and the writes that they see. Never here: checking their events (watchers.py).
"""

from __future__ import annotations

import time

from greedy.actions.deletions import LONG_KEYS, delete_all
from greedy.job import Job
from greedy.keys import MB, KeySet, Shape
from greedy.watchers import Watchers
from schema import pb


def _overwrite(job: Job, keys: KeySet, times: int) -> int:
    """Makes that many revisions, and returns the last."""
    return max(job.retry("KV/Put", pb.PutRequest(key=keys.key(n % keys.count), value=keys.value(n))).revision
               for n in range(times))


def watch_history(job: Job) -> None:
    """Watches from an old revision on every member, with or without prev_kv and fragment."""
    shape, times = job.pick((Shape(5, MB), 150), (Shape(3, MB, is_compressible=False), 30), (Shape(50, 20_000), 400))
    keys, start = job.keys(shape), job.revision() + 1
    last = _overwrite(job, keys, times)
    groups = [Watchers(job, job.connect(member), keys, start_revision=start, prev_kv=job.flip(), fragment=job.flip())
              for member in job.members]
    job.in_parallel(lambda group: group.follow(last, times), groups)


def watch_mass_deletion(job: Job) -> None:
    """Watches a range deletion with prev_kv on every member, live or afterwards, as kube-apiserver does."""
    keys, is_live = job.filled(job.pick(Shape(300, MB), Shape(600, MB), LONG_KEYS)), job.flip()
    start = job.revision() + 1
    groups = [Watchers(job, job.connect(member), keys, start_revision=start, prev_kv=True, fragment=job.flip())
              for member in job.members]
    if is_live:
        for group in groups:
            group.created()
    last = delete_all(job, keys)
    job.in_parallel(lambda group: group.follow(last, keys.count), groups)


def many_watches(job: Job) -> None:
    """Has up to 20,000 watches of one key on one stream, or 5,000 streams on one connection."""
    streams, each, size = job.pick((1, 20_000, 100), (5_000, 1, 100), (40, 40, 60_000))
    keys = job.keys(Shape(1, size))
    group = Watchers(job, job.connect(), keys, streams, each, prev_kv=job.flip()).created()
    group.follow(_overwrite(job, keys, 2), 2)


def stalled_watches(job: Job) -> None:
    """Reads nothing on 200 watches of a busy key; then reads some of them to the end."""
    connections, streams = job.pick((200, 1), (20, 10))
    keys, prev_kv, window = job.keys(Shape(1, job.pick(100_000, MB))), job.flip(), job.stall_window()
    seconds = job.hold_seconds()
    groups = [Watchers(job, job.connect(window=window), keys, streams, prev_kv=prev_kv).created()
              for _ in range(connections)]
    last = _overwrite(job, keys, 30)
    time.sleep(seconds)
    for group in groups[1:]:
        group.channel.socket.close()
    groups[0].follow(last, 30, was_slow=True)


def slow_watches(job: Job) -> None:
    """Reads watches more slowly than their events are written, and then at full speed."""
    keys, seconds = job.keys(Shape(60, 500_000)), job.hold_seconds()
    groups = [Watchers(job, job.connect(window=1 << 18), keys, prev_kv=True, fragment=job.flip()).created()
              for _ in range(job.pick(2, 8))]

    def read_slowly(group: Watchers) -> None:
        group.channel.rate = 500_000
        group.channel.pump(seconds=min(seconds, 30))
        group.channel.rate = None

    with job.in_background(read_slowly, groups):
        last = job.write(keys)
    job.in_parallel(lambda group: group.follow(last, keys.count, was_slow=True), groups)


ACTIONS = [watch_history, watch_mass_deletion, many_watches, stalled_watches, slow_watches]
