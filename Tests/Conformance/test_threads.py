"""test_threads.py: a member's threads have names, and exist and wake only for work that there is.

Belongs here: what /proc shows of them. Never here: the instructions that they use (Benchmarks).
"""

import re
import time
from pathlib import Path

import pytest

from auth import ROOT_PASSWORD, guarded
from client import Client
from cluster import Cluster, wait_until
from migration import martlet
from server import Server

pytestmark = pytest.mark.martlet

ARCHITECTURE = Path(__file__).parents[2] / "Documentation/internals/Architecture.md"


def threads(server):
    """The status of each thread but the main one, by its name without a number."""
    found = {}
    for task in Path(f"/proc/{server.pid}/task").iterdir():
        try:
            status = dict(line.split(":\t", 1) for line in (task / "status").read_text().splitlines())
        except (FileNotFoundError, ProcessLookupError):
            continue
        if task.name != str(server.pid):
            found[re.sub(r" \d+$", "", status["Name"])] = status
    return found


def documented_names():
    return set(re.findall("`([^`]+)`", ARCHITECTURE.read_text().split("## Threads")[1].split("\n## ")[0]))


def test_threads_have_the_documented_names_and_begin_and_end_with_their_feature(tmp_path):
    with guarded(f"--martlet-backup-dir={tmp_path}") as (_, server):
        at = [f"--endpoints={server.url}", f"--user=root:{ROOT_PASSWORD}"]
        assert not {"archive", "standby", "certificates", "SQL"} & set(threads(server))
        martlet("config", "set", "backup-continuous=true", *at)
        martlet("shell", *at, stdin="SELECT 1;\n")
        wait_until(lambda: {"archive", "SQL"} <= set(threads(server)), "their threads start")
        wait_until(lambda: set(threads(server)) <= documented_names(), "all threads have their names")
        martlet("config", "set", "backup-continuous=false", "--yes", *at)
        wait_until(lambda: "archive" not in threads(server), "the archive's thread ends")


def test_threads_have_the_documented_names_after_an_election():
    with Cluster(3) as cluster:
        cluster.members[cluster.leader()].kill()
        leader = cluster.members[cluster.leader()]
        wait_until(lambda: set(threads(leader)) <= documented_names(), "all threads have their names")


def test_writes_do_not_wake_the_reader_of_the_records():
    """It tries several times, because a value on the records' page changes about once per second of writes."""
    with Server() as server, Client(server.endpoint) as client:
        def sleeps():
            return int(threads(server)["records"]["voluntary_ctxt_switches"])

        def is_undisturbed():
            before = sleeps()
            for number in range(10):
                client.put(b"%d" % number, bytes(500))
            time.sleep(0.1)  # Longer than the reader's gap, so that a wake-up would have been counted.
            return sleeps() == before

        wait_until(is_undisturbed, "a series of puts wakes nothing")
        before = sleeps()
        martlet("config", "set", "quota-backend-bytes=64Mi", f"--endpoints={server.url}")
        assert sleeps() > before
