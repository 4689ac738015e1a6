"""store.py: the S3 server with several access keys, and with the restrictions of real object stores.

Belongs here: who may do what, and a log of uploads. Never here: the protocol (s3.py).
"""

from __future__ import annotations

import copy
import re
from types import SimpleNamespace
from typing import NamedTuple

from managed_hosts import Site
from offsite import access
from s3 import Bucket, Request


class Upload(NamedTuple):
    key: str
    name: str
    body: bytes


class RestrictedRequest(Request):
    def setup(self) -> None:
        super().setup()
        self.store: Store = self.server.bucket

    def handle(self) -> None:
        try:
            super().handle()
        except ConnectionError:
            pass  # The member was killed.

    def handle_method(self) -> None:
        """A `Bucket` has one access key, so each request gets a view of the store with its own key."""
        view = copy.copy(self.store)
        [key] = re.findall(r"Credential=([^/]*)", self.headers["Authorization"])
        view.key = key if key in self.store.keys else ""
        self.server = SimpleNamespace(bucket=view)
        super().handle_method()

    do_GET = do_PUT = do_POST = do_DELETE = handle_method

    def serve(self, bucket: Store, name: str, query: dict[str, str], body: bytes) -> None:
        if bucket.kind == "virtual-hosted-bucket":
            if not self.headers["Host"].startswith("backups."):
                return self.refuse(403, "VirtualHostRequired")
            name = f"backups/{name}"
        elif "list-type" in query:
            name = name.rstrip("/") + "/"
        is_locked = bucket.kind == "write-once-bucket" and name in bucket.objects
        if self.command != "GET" and (is_locked or bucket.key.startswith("reader")):
            return self.refuse(403, "AccessDenied")
        if self.command == "PUT":
            bucket.received.append(Upload(bucket.key, name, body))
        super().serve(bucket, name, query, body)


class Store(Bucket):
    def __init__(self, site: Site, kind: str) -> None:
        address = f"198.18.{site.network.number}.254"
        super().__init__("writer-0", "bucket-secret", host=address)
        self.server.RequestHandlerClass = RestrictedRequest
        self.kind, self.keys, self.issued = kind, {self.key}, 0
        self.received: list[Upload] = []
        self.profile: dict[str, str] = {}
        if kind == "virtual-hosted-bucket":
            self.url = self.url.replace(address, "store.test")
            (site.folder / "hosts").write_text(f"127.0.0.1 localhost\n{address} store.test backups.store.test\n")
            (site.folder / "aws-config").write_text("[default]\ns3 =\n  addressing_style = virtual\n")
            self.profile = {"AWS_CONFIG_FILE": str(site.folder / "aws-config")}

    def new_key(self, role: str) -> str:
        """A key with the role `reader` may not write."""
        self.issued += 1
        self.keys.add(f"{role}-{self.issued}")
        return f"{role}-{self.issued}"

    def variables(self, key: str | None = None) -> dict[str, str]:
        return access(self) | self.profile | {"AWS_ACCESS_KEY_ID": key or self.key}
