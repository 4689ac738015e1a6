"""test_v2_random.py: the same random requests to etcd 3.5 and to Martlet have the same answers over API v2.

Belongs here: making requests up, and comparing. Never here: what a single request is for (test_v2_keys.py).
Times differ, and the order in which etcd lists a directory is any. MARTLET_V2_REQUESTS and MARTLET_V2_SEED choose how
many requests there are and which. The update of a directory is left out: etcd 3.5 fails on it, against its own guide.
"""

from __future__ import annotations

import os
import random

import pytest

from v2 import LONG, V2, Reply, comparable

REQUESTS = int(os.environ.get("MARTLET_V2_REQUESTS", "2000"))
SEED = int(os.environ.get("MARTLET_V2_SEED", "22"))
# Of one length each: to etcd 3.5 the end of directory /a is also the end of /ab.
NAMES = ["a", "b", "c", "d", "_"]
LEAVES = ["/leaf/1", "/leaf/2", "/leaf/_"]  # never a directory
VALUES = ["1", "2", "3", "größer", "<&>", "a b\n\"\\"]
FLAGS = ["true", "false", "1", "0", "T", "yes", ""]


class Sequence:
    """Requests that one seed makes up, and what is known of the tree from the answers."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.index = 3
        self.indexes: dict[str, int] = {}
        self.values = list(VALUES)

    def path(self) -> str:
        if self.random.random() < 0.1:
            return self.random.choice(LEAVES)
        depth = self.random.choice([0, 1, 1, 1, 2, 2, 2, 3, 3])
        return "".join("/" + self.random.choice(NAMES) for _ in range(depth)) or "/"

    def maybe(self, fields: dict, chance: float, name: str, *values: object) -> None:
        if self.random.random() < chance:
            fields[name] = self.random.choice(values)

    def some_index(self, path: str) -> int:
        """Of the last change of a key, if that was told, or one before."""
        return self.indexes.get(path, self.index) - self.random.choice([0, 0, 0, 1, 2, 5, 50])

    def note(self, answer: Reply) -> None:
        """What the next requests may ask for."""
        self.index = max(self.index, answer.index)
        if answer.text and (node := answer.json.get("node")):
            self.indexes[node.get("key", "/")] = node.get("modifiedIndex", 0)

    def next(self) -> tuple[str, str, dict]:
        kind = self.random.choice(["get", "get", "set", "set", "set", "make", "create", "update", "swap", "swap",
                                   "post", "delete", "delete", "remove", "refresh", "odd"])
        path, fields = self.path(), {}
        if kind == "get":
            self.maybe(fields, 0.5, "recursive", "true", "false")
            self.maybe(fields, 0.5, "sorted", "true")
            self.maybe(fields, 0.3, "quorum", "true")
            return self.random.choice(["GET", "GET", "GET", "HEAD"]), path, fields
        if kind in ("delete", "remove"):
            self.maybe(fields, 0.5, "recursive", "true")
            self.maybe(fields, 0.5, "dir", "true")
            if kind == "remove":
                self.maybe(fields, 0.6, "prevValue", *VALUES)
                self.maybe(fields, 0.4, "prevIndex", self.some_index(path))
            return "DELETE", path, fields
        if kind == "refresh":
            fields = {"refresh": "true", "ttl": 2 * LONG, "prevExist": "true"}
            self.maybe(fields, 0.1, "value", "1")
            return "PUT", self.random.choice(LEAVES), fields
        fields["value"] = self.random.choice(VALUES)
        self.maybe(fields, 0.2, "ttl", LONG, 2 * LONG, "")
        self.maybe(fields, 0.1, "noValueOnSuccess", "true")
        if kind == "post":
            self.maybe(fields, 0.1, "dir", "true")
            return "POST", "/" if path in LEAVES else path, fields
        if kind == "make" and path not in LEAVES:
            fields["dir"] = "true"
            self.maybe(fields, 0.3, "prevExist", "false")
        elif kind == "create":
            fields["prevExist"] = "false"
        elif kind == "update":
            fields["prevExist"] = "true"
        elif kind == "swap":
            self.maybe(fields, 0.6, "prevValue", *VALUES)
            self.maybe(fields, 0.4, "prevIndex", self.some_index(path))
            self.maybe(fields, 0.2, "prevExist", "true")
        elif kind == "odd":
            name = self.random.choice(["recursive", "sorted", "wait", "quorum", "stream", "noValueOnSuccess",
                                       "prevIndex", "waitIndex", "ttl", "refresh", "prevValue"])
            fields[name] = self.random.choice(FLAGS + ["-1", "99999999999999999999", "x"])
            if name == "ttl" and fields[name] in ("0", "1"):
                fields[name] = LONG
        return "PUT", path, fields


class Pair:
    """etcd and Martlet, asked the same."""

    def __init__(self, endpoints: list[str], sequence: Sequence) -> None:
        self.servers = [V2(endpoint) for endpoint in endpoints]
        self.sequence = sequence

    def ask(self, method: str, path: str, fields: dict) -> Reply:
        for server in self.servers:
            server.send_keys(method, path, fields)
        replies = [server.receive() for server in self.servers]
        if method == "HEAD":
            found = [(reply.status, reply.headers["x-etcd-index"]) for reply in replies]
        else:
            found = [comparable(reply) for reply in replies]
        assert found[0] == found[1], f"{method} {path} {fields}"
        self.sequence.note(replies[0])
        return replies[0]

    def watch(self) -> None:
        """Waits on both from an index of the past or for what comes, and makes sure that something does."""
        choose = self.sequence.random
        path = self.sequence.path()
        fields = {"recursive": choose.choice(["true", "false"])}
        back = choose.choice([None, -1, 0, 1, 10, 100, 995, 1005, 5000])
        if back is not None:
            fields["waitIndex"] = max(1, self.sequence.index - back)
        waiting = [server.wait(path, **fields) for server in self.servers]
        try:
            made = self.ask("PUT", path, {"value": "w"}).status in (200, 201)
            if waiting[0].answer.status != 200 or made:
                found = [comparable(watch.rest()) for watch in waiting]
                assert found[0] == found[1], f"watch {path} {fields}"
        finally:
            for watch in waiting:
                watch.close()


@pytest.mark.martlet
@pytest.mark.target("v2", gate=True)
def test_random_requests_are_answered_as_by_etcd(pair):
    sequence = Sequence(SEED)
    asked = Pair([server.endpoint for server in pair], sequence)
    for _ in range(REQUESTS):
        if sequence.random.random() < 0.05:
            asked.watch()
        else:
            asked.ask(*sequence.next())
