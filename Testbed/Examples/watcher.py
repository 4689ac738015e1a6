#!/usr/bin/env python3
"""watcher.py: a client that follows the keys under /config/, with a bug that martlet-testbed finds.

    martlet-testbed run --scenario compaction --stop -- python3 watcher.py            a finding
    martlet-testbed run --scenario compaction --stop -- python3 watcher.py --fixed    none

With --view FILE, it keeps its copy of the keys in that file, for the testbed's --view "cat FILE".

It uses etcd's JSON gateway, so it needs only the standard library.
"""

import base64
import http.client
import itertools
import json
import os
import sys
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

PREFIX = {"key": base64.b64encode(b"/config/").decode(), "range_end": base64.b64encode(b"/config0").decode()}
KEYS: dict[str, str] = {}


def apply(pair: dict[str, str], is_deleted: bool = False) -> None:
    key = base64.b64decode(pair["key"]).decode()
    KEYS[key] = base64.b64decode(pair.get("value", "")).decode(errors="replace")
    if is_deleted:
        del KEYS[key]


def publish() -> None:
    if "--view" in sys.argv:
        path = sys.argv[sys.argv.index("--view") + 1]
        with open(f"{path}.new", "w") as file:
            json.dump(KEYS, file)
        os.replace(f"{path}.new", path)


def call(url: str, request: dict[str, Any]) -> Iterator[Any]:
    """The messages of one response. A member that is unresponsive or has no leader causes an error."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    headers = {"Grpc-Metadata-hasleader": "true"}
    with opener.open(urllib.request.Request(url, json.dumps(request).encode(), headers), timeout=5) as response:
        yield from map(json.loads, response)


def follow(endpoint: str, revision: int, fixed: bool) -> Iterator[int]:
    """Yields each revision up to which the client knows the keys, or 0 if it must list them again."""
    if revision == 0:
        listed = next(call(f"{endpoint}/v3/kv/range", PREFIX))
        KEYS.clear()
        for pair in listed.get("kvs", []):
            apply(pair)
        revision = int(listed["header"]["revision"])
        yield revision
    for message in call(f"{endpoint}/v3/watch", {"create_request": {**PREFIX, "start_revision": revision + 1}}):
        result = message.get("result", {})
        if "compact_revision" in result:
            # The bug: continuing at the compacted revision skips the changes before it.
            yield 0 if fixed else int(result["compact_revision"]) - 1
            return
        if result.get("created") and int(result["header"]["revision"]) < revision:
            yield 0  # The cluster was restored from a backup.
            return
        for event in result.get("events", []):
            print("changed:", base64.b64decode(event["kv"]["key"]), flush=True)
            apply(event["kv"], is_deleted=event.get("type") == "DELETE")
            yield int(event["kv"]["mod_revision"])


def main() -> None:
    revision = 0
    for endpoint in itertools.cycle(os.environ["ETCD_ENDPOINTS"].split(",")):
        try:
            for known in follow(endpoint, revision, fixed="--fixed" in sys.argv):
                revision = known
                publish()
        except (OSError, http.client.HTTPException):
            time.sleep(0.1)


if __name__ == "__main__":
    main()
