"""quotas.py: the quota commands, and the usage that they must report.

Belongs here: helpers for the tests of quotas by prefix. Never here: tests.
"""

from __future__ import annotations

import json
import random
from collections import Counter

from client import Client, op_put, prefix_end, rejected
from cluster import wait_until
from migration import martlet

ROOT = b"/r/"
RECOMMENDED = ("/registry/", "--each-child", "--current-bytes=256Mi", "--soft-bytes=25%")


def quota(server, *arguments):
    return martlet("quota", *arguments, f"--endpoints={server.endpoint}").stdout


def no_space():
    return rejected("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")


def usage(server):
    """The bytes, keys and current bytes of each child of the only rule, once it is counted."""
    def counted():
        (rule,) = json.loads(quota(server, "list", "--format=json", "--lines=1000"))["rules"]
        return not rule["counting"] and rule
    return {row["prefix"]: (row["bytes"], row["keys"], row["current_bytes"])
            for row in wait_until(counted, "the count")["usage"]}


def expected_usage(client: Client, compacted: int = 1):
    """The same from etcd's API alone: the keys at the compacted revision, and all events after it."""
    def child(key):
        return key[:key.find(b"/", len(ROOT)) + 1 or len(ROOT)].decode()

    last = client.put(b"/r/end/marker").header.revision
    rows = list(client.prefix(ROOT, revision=compacted).kvs)
    with client.watch() as stream:
        stream.create(ROOT, prefix_end(ROOT), start_revision=compacted + 1)
        while not rows or rows[-1].mod_revision != last:
            rows += [event.kv for event in stream.receive().events]
    sizes = Counter()
    for row in rows:
        sizes[child(row.key)] += 3 * len(row.key) + len(row.value) + 64
    keys, current = Counter(), Counter()
    for row in client.prefix(ROOT).kvs:
        keys[child(row.key)] += 1
        current[child(row.key)] += 3 * len(row.key) + len(row.value) + 64
    return {prefix: (size, keys[prefix], current[prefix]) for prefix, size in sizes.items()}


def churn(client: Client, seed: int, rounds: int = 30) -> int:
    """Creates, updates and deletes keys, some with leases and large values; returns the revision of a last put."""
    rng = random.Random(seed)
    lease = client.grant(600).ID
    for _ in range(rounds):
        keys = {b"%s%s%d" % (ROOT, rng.choice([b"a/", b"b/x/", b"c/", b""]), rng.randrange(60)) for _ in range(40)}
        client.txn(success=[op_put(key, b"v" * rng.choice([0, 50, 3000]), lease=rng.choice([0, 0, lease]))
                            for key in sorted(keys)])
        start = rng.choice(sorted(keys))
        client.delete(start, prefix_end(start))
    client.revoke(lease)
    return client.put(b"/other").header.revision
