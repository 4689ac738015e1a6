"""sample_services.py: a cache and a leader election for martlet-testbed, each correct unless told to make a mistake.

    sample_services.py cache FOLDER [MISTAKE]        keeps /config/ in FOLDER/view.COPY
    sample_services.py candidate FOLDER [MISTAKE]    has the file FOLDER/leads.COPY while it leads

Belongs here: the programs, which use the JSON gateway. Never here: which scenario finds which mistake (samples.py).
"""

import base64
import http.client
import itertools
import json
import os
import sys
import time
import urllib.request
from contextlib import suppress
from pathlib import Path

FOLDER, MISTAKE = Path(sys.argv[2]), sys.argv[3] if len(sys.argv) > 3 else ""
COPY = os.environ.get("MARTLET_TESTBED_COPY", "")
ENDPOINTS = os.environ["ETCD_ENDPOINTS"].split(",")
PREFIX = {"key": base64.b64encode(b"/config/").decode(), "range_end": base64.b64encode(b"/config0").decode()}
ERRORS = (OSError, http.client.HTTPException, KeyError)
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(url, path, timeout, **request):
    headers = {} if MISTAKE == "stale-reads" else {"Grpc-Metadata-hasleader": "true"}
    with OPENER.open(urllib.request.Request(f"{url}/v3/{path}", json.dumps(request).encode(), headers),
                     timeout=timeout) as response:
        yield from map(json.loads, response)


def decoded(pair):
    return base64.b64decode(pair["key"]).decode(), base64.b64decode(pair.get("value", "")).decode()


def apply(events, keys):
    for event in events[:1] if MISTAKE == "first-event-only" else events:
        key, value = decoded(event["kv"])
        if event.get("type") == "DELETE" or (MISTAKE == "empty-is-deleted" and not value):
            keys.pop(key, None)
        elif MISTAKE == "parses-values":
            keys[key] = json.loads(value)
        else:
            keys[key] = value[:65536] if MISTAKE == "truncates" else value


def follow(url, keys):
    def publish():
        (FOLDER / f"new.{COPY}").write_text(json.dumps(keys))
        (FOLDER / f"new.{COPY}").replace(FOLDER / f"view.{COPY}")

    listed = next(call(url, "kv/range", 3, serializable=MISTAKE == "stale-reads", **PREFIX))
    if MISTAKE != "keeps-deleted":
        keys.clear()
    keys.update(map(decoded, listed.get("kvs", [])))
    publish()
    start = int(listed["header"]["revision"]) + 1
    for message in call(url, "watch", 30, create_request={**PREFIX, "start_revision": start}):
        if message["result"].get("canceled") and MISTAKE != "ignores-cancel":
            return
        apply(message["result"].get("events", []), keys)
        publish()


def cache():
    keys = {}
    for url in itertools.cycle(ENDPOINTS[:1] if MISTAKE == "one-member" else ENDPOINTS):
        with suppress(*ERRORS):
            follow(url, keys)
        time.sleep(0 if MISTAKE == "no-pause" else 0.2)


def campaign(url, flag):
    ttl, key = 3, PREFIX["key"]
    lease = next(call(url, "lease/grant", 1, TTL=ttl))["ID"]
    put = {"key": key} if MISTAKE == "no-lease" else {"key": key, "lease": lease}
    if not next(call(url, "kv/txn", 1, compare=[{"key": key, "target": "CREATE", "create_revision": 0}],
                     success=[{"request_put": put}])).get("succeeded"):
        return
    while int(next(call(url, "lease/keepalive", 1, ID=lease))["result"].get("TTL", 0)) > 0:
        flag.touch()
        time.sleep(0.3)


def candidate():
    flag = FOLDER / f"leads.{COPY}"
    for url in itertools.cycle(ENDPOINTS):
        if MISTAKE != "never-resigns":
            flag.unlink(missing_ok=True)
        # One that wrongly keeps its role lets the other copy win.
        time.sleep(3 if flag.exists() else 0.2)
        with suppress(*ERRORS):
            campaign(url, flag)


if __name__ == "__main__":
    {"cache": cache, "candidate": candidate}[sys.argv[1]]()
