"""ledger.py: what clients wrote and were told at which moment, and whether a store agrees with that.

Belongs here: the oracle for lost and partial writes. Never here: processes or disks.

Each write is a transaction that puts or deletes all keys of one group. A group has one writer at a time, so its
writes have an order.
"""

from __future__ import annotations

import os
import threading
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import grpc

from client import Client, op_delete, op_put, prefix_end

PREFIX = b"/power/"
SMALL = PREFIX + b"small/"


class LostWrite(AssertionError):
    """A store lacks something that a client was told, or has something that no client wrote."""


@dataclass
class Transaction:
    digests: dict[bytes, int]  # by key; empty for a deletion
    revision: int | None = None  # None without a response: it may take effect at any time


class Revisions:
    """The revisions that clients have seen, each with the moment at which it had arrived."""

    def __init__(self, now: Callable[[], int]) -> None:
        self.now = now
        self.seen: list[tuple[int, int]] = []

    def note(self, revision: int) -> None:
        self.seen.append((self.now(), revision))

    def newest(self, moment: int) -> int:
        return max((revision for arrival, revision in self.seen if arrival <= moment), default=0)

    def watch(self, client: Client) -> None:
        """Notes the events of small writes until the member exits."""
        stream = client.watch()
        stream.create(SMALL, prefix_end(SMALL))

        def receive() -> None:
            with stream, suppress(grpc.RpcError, EOFError):
                while True:
                    for event in stream.receive(threading.TIMEOUT_MAX).events:
                        self.note(event.kv.mod_revision)
        threading.Thread(target=receive, daemon=True).start()


class Ledger:
    def __init__(self, now: Callable[[], int]) -> None:
        self.revisions = Revisions(now)
        self.groups: dict[bytes, list[Transaction]] = defaultdict(list)
        self.last_error = ""

    def copy(self) -> Ledger:
        other = Ledger(self.revisions.now)
        other.revisions.seen = self.revisions.seen.copy()
        other.groups.update({group: writes.copy() for group, writes in self.groups.items()})
        return other

    def write(self, client: Client, group: bytes, keys: int, size: int) -> int | None:
        """Puts new values, of which a fifth compresses, or deletes the group if `size` is 0.

        Returns the revision, or None if the request failed.
        """
        values = {b"%s/%03d" % (group, number): os.urandom(size - size // 5).ljust(size, b"-")
                  for number in range(keys if size else 0)}
        operations = [op_put(*pair) for pair in values.items()] or [op_delete(group + b"/", group + b"0")]
        self.groups[group].append(write := Transaction({key: hash(value) for key, value in values.items()}))
        try:
            write.revision = client.txn(success=operations).header.revision
            self.revisions.note(write.revision)
        except grpc.RpcError as error:
            self.last_error = error.details()
        return write.revision

    def verify(self, name: str, listing, at_least: int, is_exact: bool = False) -> None:
        """Fails unless a list of `PREFIX` has every write up to the revision `at_least`, and no write in part.

        Later writes may or may not be there. With `is_exact`, it must have those up to its own revision and no other.
        """
        revision = listing.header.revision
        if revision < at_least:
            raise LostWrite(f"{name} is at revision {revision}, but a client saw {at_least}")
        found = defaultdict(list)
        for item in listing.kvs:
            found[item.key.rpartition(b"/")[0]].append(item)
        settled = revision if is_exact else at_least
        for group in found.keys() | self.groups.keys():
            writes = self.groups.get(group, [])
            required = [Transaction({}, 0), *(w for w in writes if w.revision and w.revision <= settled)][-1]
            optional = [w for w in writes if not w.revision or (w.revision > settled and not is_exact)]
            digests = {item.key: hash(item.value) for item in found[group]}
            revisions = {item.mod_revision for item in found[group]}
            if digests == required.digests and revisions <= {required.revision}:
                continue
            if len(revisions) > 1 or not any(digests == write.digests for write in optional):
                raise LostWrite(
                    f"{name} at revision {revision} has {len(digests)} keys of revisions {sorted(revisions)} in "
                    f"{group.decode()}; revision {required.revision} left {len(required.digests)} keys there")
