"""status.py: runs `martlet status`, and waits for its findings.

Belongs here: the command and its JSON. Never here: provoking faults (test_status*.py).
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from advice import check_all
from cluster import Cluster, wait_until
from migration import martlet


def flags_of(cluster: Cluster) -> list[str]:
    """What a client needs to reach all members."""
    flags = [f"--endpoints={cluster.endpoints}"]
    if pairs := cluster.certificates:
        flags += [f"--cacert={pairs.ca}", f"--cert={pairs.client.cert}", f"--key={pairs.client.key}"]
    return flags


def status(*flags: str) -> dict:
    """The JSON document, with the exit status under `exit`."""
    done = martlet("status", "--format=json", *flags, status=None)
    assert done.stdout, done.stderr
    document = json.loads(done.stdout)
    for each in document.get("findings", []):
        check_all(each["fix"])
    return document | {"exit": done.returncode}


def finding(kind: str, *flags: str, saying: str = "") -> tuple[str, dict]:
    """Waits for a finding that has some words; returns its text and the whole document."""
    last: dict = {}

    def found() -> str | None:
        nonlocal last
        last = status(*flags)
        texts = ["\n".join([each["summary"], *each["evidence"], each["fix"]])
                 for each in last["findings"] if each["id"] == kind]
        return next((text for text in texts if saying in text), None)

    try:
        return wait_until(found, f"the finding {kind} with {saying!r}"), last
    except AssertionError:
        print(json.dumps(last, indent=1))
        raise


def healthy(*flags: str) -> dict:
    """Waits until there is no finding."""
    last: dict = {}

    def is_healthy() -> bool:
        nonlocal last
        last = status("--timeout=20s", *flags)
        return last["findings"] == [] and last["state"] == "healthy"

    try:
        wait_until(is_healthy, "a healthy cluster")
    except AssertionError:
        print(json.dumps(last, indent=1))
        raise
    assert last["exit"] == 0
    return last


@contextmanager
def backed_up(folder: Path, *flags: str, **more: object) -> Iterator[Cluster]:
    """Three members that make backups, so that nothing is wrong with them."""
    with Cluster(3, flags=(f"--martlet-backup-dir={folder / 'backups'}", *flags), **more) as cluster:
        yield cluster
