"""api_clients.py: clients of the API server that notice a failed request, a lost write or a broken watch.

Belongs here: their requests, and which errors are excused. Never here: what is done to the store (forwarding.py).
"""

import http.client
import json
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from api import administrator, kubernetes
from control_plane import CONFIG_MAPS, ConfigMapWriter
from release import wait

EVENTS = "/api/v1/namespaces/default/events"
FROM_THE_STORE = re.compile(r"etcdserver|rpc error|^50[04] ")


def create_event(name: str) -> None:
    kubernetes(EVENTS, {"metadata": {"name": name}, "involvedObject": {"namespace": "default"}}, seconds=30)


def event_names() -> set[str]:
    return {each["metadata"]["name"] for each in kubernetes(EVENTS, seconds=30)["items"]}


class StrictWriter(ConfigMapWriter):
    """Every error counts, except those of a restarting API server that do not come from the store."""

    prefix, seconds = "strict", 30

    def __init__(self) -> None:
        super().__init__()
        self.errors: list[str] = []
        self.latest = ""
        self.is_strict, self.is_restarting = True, False

    def write(self, number: int) -> str:
        was_restarting = self.is_restarting
        try:
            self.latest = super().write(number)
        except OSError as error:
            if not (was_restarting or self.is_restarting) or FROM_THE_STORE.search(str(error)):
                self.errors.append(str(error))
            raise
        return self.latest

    @contextmanager
    def restarting(self) -> Iterator[None]:
        self.is_restarting = True
        try:
            yield
        finally:
            self.is_restarting = False

    def check(self) -> None:
        super().check()
        if self.is_strict:
            assert not self.errors, f"{len(self.errors)} requests failed, such as {self.errors[:3]}"


class Watcher:
    """One watch of the ConfigMaps. The API server ends it if it has to relist from its store."""

    def __init__(self) -> None:
        self.names: set[str] = set()
        connection = http.client.HTTPSConnection("node:6443", context=administrator())
        connection.request("GET", f"{CONFIG_MAPS}?watch=true&timeoutSeconds=900")
        self.thread = threading.Thread(target=self._read, args=(connection.getresponse(),), daemon=True)
        self.thread.start()

    def check(self, writer: ConfigMapWriter) -> None:
        expected = writer.acknowledged.copy()
        wait(lambda: expected <= self.names or not self.thread.is_alive(), "the watch has every write", 30)
        assert self.thread.is_alive(), "the watch has ended"

    def _read(self, response: http.client.HTTPResponse) -> None:
        for line in response:
            event = json.loads(line)
            if event["type"] == "ERROR":
                return
            self.names.add(event["object"]["metadata"]["name"])
