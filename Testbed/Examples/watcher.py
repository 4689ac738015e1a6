#!/usr/bin/env python3
"""watcher.py: a client that follows the keys under /config/, with a bug that martlet-testbed finds.

    martlet-testbed run --scenario compaction --stop -- python3 watcher.py            a finding
    martlet-testbed run --scenario compaction --stop -- python3 watcher.py --fixed    none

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


def call(url: str, request: dict[str, Any]) -> Iterator[Any]:
    """The messages of one response. A member that is unresponsive or has no leader causes an error."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    headers = {"Grpc-Metadata-hasleader": "true"}
    with opener.open(urllib.request.Request(url, json.dumps(request).encode(), headers), timeout=5) as response:
        yield from map(json.loads, response)


def follow(endpoint: str, revision: int, fixed: bool) -> Iterator[int]:
    """Yields each revision up to which the client knows the keys, or 0 if it must list them again."""
    if revision == 0:
        revision = int(next(call(f"{endpoint}/v3/kv/range", PREFIX))["header"]["revision"])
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
            yield int(event["kv"]["mod_revision"])


def main() -> None:
    revision = 0
    for endpoint in itertools.cycle(os.environ["ETCD_ENDPOINTS"].split(",")):
        try:
            for known in follow(endpoint, revision, fixed="--fixed" in sys.argv):
                revision = known
        except (OSError, http.client.HTTPException):
            time.sleep(0.1)


if __name__ == "__main__":
    main()
