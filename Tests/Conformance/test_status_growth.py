"""test_status_growth.py: what `martlet status` says about a store that grows and a disk that fills.

Belongs here: real samples, and who may see the prefix. Never here: shapes of growth (SpaceTests.swift).
"""

from __future__ import annotations

import os
import time
from pathlib import Path

import pytest
import requests

from auth import ROOT_PASSWORD, guarded
from client import Client
from cluster import wait_until
from resource_limits import fill, small_disk  # noqa: F401
from server import Server
from status import finding

pytestmark = pytest.mark.martlet


def test_a_growing_store_on_a_filling_disk(small_disk: Path) -> None:  # noqa: F811
    with Server(["--quota-backend-bytes=10000000"], data_dir=small_disk / "data") as server:
        with Client(server.endpoint) as client:
            for number in range(8):
                client.put(b"/registry/old/%d" % number, os.urandom(1_000_000))
        # The restart discards the samples of that burst.
        server.stop()
        server.start()
        fill(small_disk, 40 << 20)
        began, written = time.monotonic(), 0

        def grow() -> bool:
            nonlocal written
            # Writes follow the clock, so that the rate is steady however slow the polls are.
            while written < 4 * (time.monotonic() - began):
                client.put(b"/registry/events/%d" % written, os.urandom(4000))
                written += 1
            return "the quota is reached in about" in requests.get(f"{server.url}/status.json", timeout=30).text

        def forecast() -> str:
            text = grow() and finding("quota", f"--endpoints={server.endpoint}", "--timeout=20s")[0] or ""
            return text if "reached in about" in text else ""

        with Client(server.endpoint) as client:
            text = wait_until(forecast, "an expected time", 90)
        assert "/registry/old/ grows" not in text
        text, document = finding("disk-filling", f"--endpoints={server.endpoint}", "--timeout=20s", saying="% full")
        assert str(small_disk) in text
        assert (document["state"], document["exit"]) == ("healthy", 1)


def test_only_root_sees_which_prefix_grows() -> None:
    with guarded("--quota-backend-bytes=5000000", f"--martlet-memory-limit={256 << 20}") as (guard, server):
        flags = (f"--endpoints={server.endpoint}", "--timeout=20s")
        guard.root.put(b"/registry/large/a", os.urandom(1_400_000))
        guard.root.compact(guard.root.revision(), physical=True)
        for number in range(2):
            guard.root.put(b"/registry/private\x1b\xff/%d" % number, os.urandom(500_000))
        for _ in range(4):
            guard.root.put(b"/registry/large/a", os.urandom(450_000))
        text = finding("quota", *flags, f"--user=root:{ROOT_PASSWORD}")[0]
        assert r"The prefix /registry/private\x1b\xff/ grows: it gained 2 keys, about 1.0 MB" in text
        assert "Updates of the prefix /registry/large/ wrote 1.8 MB in the last 6 changes" in text
        assert "whose current values take" in text and "not available" not in text
        text = finding("quota", *flags)[0]
        assert "/registry" not in text and text.count("Details are not available") == 1
