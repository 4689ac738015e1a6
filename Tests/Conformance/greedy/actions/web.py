"""web.py: greedy clients of the JSON gateway and of API v2, on HTTP/1.1.

Belongs here: their requests, and counting in responses without parsing them. Never here: gRPC.
"""

from __future__ import annotations

import http.client
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

from gateway import b64, encoded
from greedy.channel import HANG_SECONDS, CallError, Hang
from greedy.job import Job, expect
from greedy.keys import MB, KeySet, Shape
from v2 import FORM, V2


@contextmanager
def _translated(what: str) -> Iterator[None]:
    try:
        yield
    except TimeoutError:
        raise Hang(what) from None
    except (OSError, http.client.HTTPException):
        raise CallError("UNAVAILABLE", "the connection was closed") from None


class Request:
    """A request on its own connection. Nothing is read until `count` is called."""

    def __init__(self, job: Job, method: str, target: str, body: bytes | None = None,
                 headers: dict[str, str] | None = None) -> None:
        self.name = f"{method} {target}"
        self.client = job.cleanup.enter_context(closing(V2(job.member.endpoint)))
        self.client.connection.timeout = HANG_SECONDS
        with _translated(self.name):
            self.client.send(method, target, body, headers)

    def count(self, word: bytes = b'"key"') -> int:
        """Reads the response, and returns how often it contains the word."""
        with _translated(self.name), closing(self.client):
            response = self.client.connection.getresponse()
            if response.status >= 300:
                raise CallError(f"HTTP {response.status}", response.read(200).decode(errors="replace").strip())
            total, tail = 0, b""
            while part := response.read(1 << 18):
                total += (tail + part).count(word)
                tail = (tail + part[-len(word):])[1 - len(word):]
            if response.length:
                raise http.client.IncompleteRead(b"")
            return total


def _post(job: Job, method: str, body: object) -> Request:
    return Request(job, "POST", f"/v3/{method}", encoded(body))


def _range(keys: KeySet) -> dict[str, str]:
    return {name: b64(value) for name, value in keys.range.items()}


def gateway_ranges(job: Job) -> None:
    """Lists a whole prefix as JSON, while up to 8 other such lists are not read."""
    keys = job.shared()
    requests = [_post(job, "kv/range", _range(keys)) for _ in range(job.pick(1, 9))]
    time.sleep(min(job.hold_seconds(), 10))
    for request in requests[1:]:
        request.client.close()
    expect("keys listed", requests[0].count(), keys.count)


def gateway_puts(job: Job) -> None:
    """Sends 60 puts of 1 MB as JSON at once, with prev_kv."""
    keys = job.filled(Shape(1, MB))
    body = encoded({"key": b64(keys.key(0)), "value": b64(keys.value(1)), "prev_kv": True})
    job.in_parallel(lambda _: expect("previous values", _post(job, "kv/put", body).count(), 1), range(60))


def gateway_watches(job: Job) -> None:
    """Reads nothing on up to 100 JSON watches from an old revision with large values."""
    keys, start = job.keys(Shape(20, MB)), job.revision() + 1
    job.write(keys)
    for _ in range(job.pick(10, 100)):
        _post(job, "watch", {"create_request": {**_range(keys), "start_revision": start, "prev_kv": True}})
    time.sleep(job.hold_seconds())


@contextmanager
def _v2_directory(job: Job) -> Iterator[str]:
    directory = f"/v2/keys/jobs/{job.number}"
    try:
        yield directory
    finally:
        with suppress(CallError), job.mass_deletion():
            Request(job, "DELETE", f"{directory}?recursive=true").count()


def _v2_put(job: Job, target: str, size: int) -> None:
    Request(job, "PUT", target, b"value=" + b"v" * size, FORM).count()


def v2_lists(job: Job) -> None:
    """Fills a v2 directory, lists it recursively up to 8 times at once, and deletes it."""
    (count, size), readers = job.pick((24, MB), (400, 20_000)), job.pick(1, 8)
    with _v2_directory(job) as directory:
        for number in range(count):
            _v2_put(job, f"{directory}/{number % 10}/{number}", size)
        listing = f"{directory}?recursive=true&sorted=true"
        job.in_parallel(lambda _: expect("values listed", Request(job, "GET", listing).count(b'"value"'), count),
                        range(readers))


def v2_watches(job: Job) -> None:
    """Reads nothing on up to 200 streaming v2 watches of large values."""
    watches, seconds = job.pick(20, 200), job.hold_seconds()
    with _v2_directory(job) as directory:
        for _ in range(watches):
            Request(job, "GET", f"{directory}?wait=true&recursive=true&stream=true")
        for _ in range(15):
            _v2_put(job, f"{directory}/key", 500_000)
        time.sleep(seconds)


ACTIONS = [gateway_ranges, gateway_puts, gateway_watches, v2_lists, v2_watches]
