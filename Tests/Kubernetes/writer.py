"""writer.py: a client that keeps writing through the Service, and knows what every member must have.

Belongs here: requests, and the record of acknowledged writes. Never here: operations on the release (release.py).
"""

import base64
import itertools
import ssl
import tempfile
import threading
import time
from pathlib import Path

from api import request
from release import Release, wait


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Client:
    """Uses the JSON gateway, with the certificate in the Secret RELEASE-`secret`."""

    def __init__(self, release: Release, secret: str = "client-tls"):
        self.service = release.get(f"service/{release.name}-client")["spec"]["clusterIP"]
        with tempfile.TemporaryDirectory() as folder:
            for name, value in release.get(f"secret/{release.name}-{secret}")["data"].items():
                Path(folder, name).write_bytes(base64.b64decode(value))
            self.tls = ssl.create_default_context(cafile=f"{folder}/ca.crt")
            self.tls.load_cert_chain(f"{folder}/tls.crt", f"{folder}/tls.key")
        # The node itself does not resolve the names of Services.
        self.tls.check_hostname = False

    def call(self, method: str, host: str = "", **fields: object) -> dict:
        return request(self.tls, f"{host or self.service}:2379", f"/v3/kv/{method}", fields, seconds=5)

    def read(self, prefix: str, host: str = "") -> tuple[dict, dict[str, str]]:
        """Returns the response's header, and the keys with their values."""
        response = self.call("range", host, key=encode(prefix), range_end=encode(prefix + "~"))
        pairs = ((each["key"], each["value"]) for each in response.get("kvs", []))
        return response["header"], {base64.b64decode(k).decode(): base64.b64decode(v).decode() for k, v in pairs}


class Loop:
    """Writes up to ten times a second, and records what was acknowledged."""

    def __init__(self) -> None:
        self.acknowledged: set[str] = set()
        self.times: list[float] = []
        self.numbers = itertools.count()
        self.stopping = threading.Event()
        self.thread: threading.Thread | None = None

    def write(self, number: int) -> str:
        """Returns the name of what was written."""
        raise NotImplementedError

    def resume(self) -> None:
        self.stopping.clear()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def pause(self) -> None:
        self.stopping.set()
        if self.thread:
            self.thread.join()

    def wait_for_writes(self, seconds: float) -> None:
        count = len(self.acknowledged)
        wait(lambda: len(self.acknowledged) >= count + 10, "writes are acknowledged", seconds)

    def longest_gap(self, since: float) -> float:
        return max(later - earlier for earlier, later in itertools.pairwise(self.times) if later > since)

    def _run(self) -> None:
        while not self.stopping.wait(0.1):
            try:
                self.acknowledged.add(self.write(next(self.numbers)))
                self.times.append(time.monotonic())
            except OSError:
                pass  # The write may or may not have been applied.


class Writer(Loop):
    """Writes each key once, with its name as the value."""

    def __init__(self, release: Release):
        super().__init__()
        self.release = release
        # Keys that a restore to an earlier point must have dropped.
        self.discarded: set[str] = set()

    def connect(self, secret: str = "client-tls") -> None:
        """Starts writing to a new installation."""
        self.client = Client(self.release, secret)
        self.cluster_ids: set[str] = set()
        self.resume()

    def write(self, number: int) -> str:
        key = f"/writer/{number:08}"
        self.cluster_ids.add(self.client.call("put", key=encode(key), value=encode(key))["header"]["cluster_id"])
        return key

    def check(self, size: int) -> None:
        """That many members form one cluster, which accepts writes and has every acknowledged one on each member."""
        self.release.settle(size)
        self.wait_for_writes(60)
        expected = self.acknowledged.copy()
        for name, pod in self.release.pods().items():
            header, found = self.client.read("/writer/", pod["status"]["podIP"])
            lost = sorted(key for key in expected if found.get(key) != key)
            assert not lost, f"{name} lacks {len(lost)} acknowledged writes, such as {lost[:5]}"
            assert not self.discarded & found.keys(), f"{name} has writes from after the restored point"
            assert self.cluster_ids == {header["cluster_id"]}, f"several clusters: {self.cluster_ids}, {header}"
