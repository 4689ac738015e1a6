"""api.py: a client of martlet-testbed's HTTP API.

Belongs here: faults, views and verdicts. Never here: starting the testbed (__init__.py).
"""

from __future__ import annotations

import base64
import http.client
import itertools
import json
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from typing import Any

import pytest


class TestbedError(Exception):
    """The testbed could not start, has stopped, or refused a request."""

    __test__ = False


@dataclass(frozen=True)
class Finding:
    rule: str
    suspicion: bool
    evidence: list[str]


def _request(url: str, method: str, path: str, body: str = "") -> Any:
    try:
        with closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=None)) as connection:
            connection.request(method, path, body.encode())
            document = json.load(connection.getresponse())
    except (OSError, http.client.HTTPException) as error:
        raise TestbedError(f"martlet-testbed has stopped: {error}") from error
    if "error" in document:
        raise TestbedError(document["error"])
    return document


def _text(value: object) -> object:
    return base64.b64encode(value).decode() if isinstance(value, bytes) else value


@dataclass(frozen=True)
class Fault:
    _url: str
    id: int

    def wait(self) -> list[Finding]:
        """Waits until the fault is over and the program is judged, and returns the findings of this fault."""
        found = _request(self._url, "GET", f"/faults/{self.id}")["findings"]
        return [Finding(each["rule"], each["suspicion"], each["evidence"]) for each in found]

    def remove(self) -> None:
        """Ends `latency`, `bandwidth` or `race`."""
        _request(self._url, "DELETE", f"/faults/{self.id}")


class Testbed:
    """A running cluster of three members."""

    __test__ = False

    def __init__(self, environment: dict[str, str], test_name: str) -> None:
        self._test_name = test_name
        self.environment = environment
        self.endpoints = environment["ETCD_ENDPOINTS"].split(",")
        self.direct_endpoints = environment["MARTLET_TESTBED_DIRECT"].split(",")
        self.host, self.port = environment["ETCD_HOST"], int(environment["ETCD_PORT"])
        self._url = environment["MARTLET_TESTBED_URL"]
        names = (f"MARTLET_TESTBED_ENDPOINTS_{number}" for number in itertools.count(1))
        self.copy_endpoints = {number: environment[name].split(",") for number, name
                               in enumerate(itertools.takewhile(environment.__contains__, names), 1)}
        self._checked_count = 0
        self._pool = ThreadPoolExecutor(32)
        self._reporters: list[Future[None]] = []
        self._stopped = threading.Event()

    def view(self, keys: Callable[[], Mapping[Any, Any] | None], copy: int | None = None) -> None:
        """Judges the program's copy of the keys until the verdict; `keys` returns None while there is none."""
        def body() -> str:
            found = keys()
            return json.dumps(found if found is None else {_text(key): _text(value)
                                                           for key, value in dict(found).items()})

        self._report("/view" if copy is None else f"/view/{copy}", body, 0.2)

    def leads(self, copy: int, is_leader: Callable[[], object]) -> None:
        """Judges until the verdict whether a copy that the test runs acts as the leader."""
        self._report(f"/leads/{copy}", lambda: json.dumps(bool(is_leader())), 0.1)

    def _report(self, path: str, body: Callable[[], str], pause: float) -> None:
        def repeat() -> None:
            while not self._stopped.wait(pause):
                _request(self._url, "POST", path, body())

        _request(self._url, "POST", path, body())
        self._reporters.append(self._pool.submit(repeat))

    def stop_reporting(self) -> None:
        """Stops calling the functions of `view` and `leads`, and raises the exception of one that has failed."""
        self._stopped.set()
        reporters, self._reporters = self._reporters, []
        for reporter in reporters:
            reporter.result()
        self._stopped.clear()

    def inject(self, fault: str) -> Fault:
        """Starts a fault such as "kill last 2s", and returns once it is in effect or waits for its trigger."""
        return Fault(self._url, _request(self._url, "POST", "/faults", fault)["id"])

    def check(self) -> None:
        """Waits for all faults, and fails the test unless the program was judged and has passed."""
        report = _request(self._url, "POST", "/verdict", self._test_name)
        if self._reporters:
            try:
                self.stop_reporting()
            finally:
                # A view that came after the verdict would count for the next test.
                _request(self._url, "POST", "/forget")
        self._checked_count += len(report["faults"])
        if report["verdict"] != "passed" and (report["faults"] or report["findings"]):
            summary = report["summary"].strip()
            pytest.fail(f"{summary.splitlines()[-1]}\n\n{summary}", pytrace=False)

    def has_unchecked_faults(self) -> bool:
        return len(_request(self._url, "GET", "/report")["faults"]) > self._checked_count
