"""writer.py: a client that keeps writing through the Service, and knows what every member must have.

Belongs here: requests, and the record of acknowledged writes. Never here: operations on the release (release.py).
"""

import base64
import http.client
import itertools
import json
import ssl
import tempfile
import threading
import time
from pathlib import Path

from release import Release, wait


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Client:
    """Uses the JSON gateway, with the client certificate that the chart generated."""

    def __init__(self, release: Release):
        self.service = release.get("service/martlet-client")["spec"]["clusterIP"]
        with tempfile.TemporaryDirectory() as folder:
            for name, value in release.get("secret/martlet-client-tls")["data"].items():
                Path(folder, name).write_bytes(base64.b64decode(value))
            self.tls = ssl.create_default_context(cafile=f"{folder}/ca.crt")
            self.tls.load_cert_chain(f"{folder}/tls.crt", f"{folder}/tls.key")
        # The node itself does not resolve the names of Services.
        self.tls.check_hostname = False

    def call(self, method: str, host: str = "", **request: object) -> dict:
        connection = http.client.HTTPSConnection(host or self.service, 2379, context=self.tls, timeout=5)
        try:
            connection.request("POST", f"/v3/kv/{method}", json.dumps(request))
            response = connection.getresponse()
            body = response.read()
        except http.client.HTTPException as error:
            raise OSError(repr(error)) from error
        finally:
            connection.close()
        if response.status != 200:
            raise OSError(f"{response.status} {body!r}")
        return json.loads(body)

    def read(self, prefix: str, host: str = "") -> tuple[dict, dict[str, str]]:
        """Returns the response's header, and the keys with their values."""
        response = self.call("range", host, key=encode(prefix), range_end=encode(prefix + "~"))
        pairs = ((each["key"], each["value"]) for each in response.get("kvs", []))
        return response["header"], {base64.b64decode(k).decode(): base64.b64decode(v).decode() for k, v in pairs}


class Writer:
    """Writes each key once, with its name as the value."""

    def __init__(self, release: Release):
        self.release = release
        self.acknowledged: set[str] = set()
        # Keys that a restore to an earlier point must have dropped.
        self.discarded: set[str] = set()
        self.numbers = itertools.count()
        self.stopping = threading.Event()
        self.connect()

    def connect(self) -> None:
        """Starts writing to a new installation."""
        self.client = Client(self.release)
        self.cluster_ids: set[str] = set()
        self.resume()

    def resume(self) -> None:
        self.stopping.clear()
        self.thread = threading.Thread(target=self._write, daemon=True)
        self.thread.start()

    def pause(self) -> None:
        self.stopping.set()
        self.thread.join()

    def _write(self) -> None:
        while not self.stopping.is_set():
            key = f"/writer/{next(self.numbers):08}"
            try:
                response = self.client.call("put", key=encode(key), value=encode(key))
                self.cluster_ids.add(response["header"]["cluster_id"])
                self.acknowledged.add(key)
            except OSError:
                pass  # The write may or may not have been applied.
            time.sleep(0.1)

    def check(self, size: int) -> None:
        """That many members form one cluster, which accepts writes and has every acknowledged one on each member."""
        self.release.settle(size)
        count = len(self.acknowledged)
        wait(lambda: len(self.acknowledged) >= count + 10, "writes are acknowledged", 60)
        expected = self.acknowledged.copy()
        for name, pod in self.release.pods().items():
            header, found = self.client.read("/writer/", pod["status"]["podIP"])
            lost = sorted(key for key in expected if found.get(key) != key)
            assert not lost, f"{name} lacks {len(lost)} acknowledged writes, such as {lost[:5]}"
            assert not self.discarded & found.keys(), f"{name} has writes from after the restored point"
            assert self.cluster_ids == {header["cluster_id"]}, f"several clusters: {self.cluster_ids}, {header}"
