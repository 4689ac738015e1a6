"""test_events.py: `martlet events` after a series of faults.

Belongs here: what it says about each. Never here: the timeline in a browser (test_status_page.py).
"""

import json
import os
import time
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

import pytest

import shims
from client import Client
from cluster import Cluster, wait_until
from migration import martlet, refused
from resource_limits import fill, small_disk  # noqa: F401
from server import Server
from status import finding, flags_of

pytestmark = pytest.mark.martlet

SECONDS = 6
DAY = 86400


def events(*flags):
    return json.loads(martlet("events", "--format=json", *flags).stdout)


def start(event):
    return datetime.fromisoformat(event["time"].replace("Z", "+00:00")).timestamp()


@pytest.mark.cluster
@pytest.mark.netns
@pytest.mark.timed
def test_eight_faults_each_have_their_member_time_and_length(shim):
    with Cluster(3, network=True, shim=shim) as cluster:
        flags, expected = flags_of(cluster), []
        n0, n1, n2 = cluster.members

        @contextmanager
        def fault(kind, *members):
            """The body causes it; the lines after the block end it."""
            time.sleep(3)
            began = time.time()
            yield
            time.sleep(SECONDS)
            expected.extend((kind, member and member.name, began) for member in members)

        def recover(*members):
            for member in members:
                member.start(wait=False)
            cluster.wait_agreed()

        cluster.hand_over(n0)
        with fault("crashed", n1):
            n1.kill()
        recover(n1)
        with fault("stopped", n2):
            n2.stop()
        recover(n2)
        with fault("paused", n1):
            n1.pause()
        n1.resume()
        with fault("unreachable", n2):
            cluster.network.isolate(n2.number)
        cluster.network.heal()
        recover()
        with fault("alarm", None):
            cluster.client(n0).alarm("ACTIVATE", cluster.member_id(n0), "NOSPACE")
        cluster.client(n0).alarm("DEACTIVATE", cluster.member_id(n0), "NOSPACE")
        with fault("disk", n1):
            n1.slow_disk(SECONDS * 1000)
            cluster.client(n0).put(b"k")
        n1.slow_disk(0)
        with fault("crashed", n0):
            n0.kill()
        recover(n0)
        with fault("crashed", n0, n1, n2):
            for member in cluster.members:
                member.kill()
        recover(n0, n1, n2)

        found = events(*flags)
        print(martlet("events", *flags).stdout)
        assert found["gaps"] == []
        for kind, member, began in expected:
            own = [each for each in found["events"] if kind in each["kind"] and each["member"] == member
                   and -3 <= start(each) - began <= SECONDS]
            assert own and abs(start(own[0]) - began) <= 3, (kind, member, began)
            assert abs(sum(each["duration_seconds"] for each in own) - SECONDS) <= 4, own
        assert any("became the leader" in each["description"] and "n0 crashed" in each["description"]
                   for each in found["events"])


@pytest.mark.cluster
def test_it_needs_no_quorum_and_findings_say_since_when():
    with Cluster(3) as cluster:
        flags, began = flags_of(cluster), time.time()
        for member in cluster.members[1:]:
            member.kill()
        wait_until(lambda: {"n1", "n2"} <= {each["member"] for each in events(*flags)["events"] if each["ongoing"]},
                   "both are unreachable")
        assert len(events(*flags)["gaps"]) == 2
        _, document = finding("member-down", *flags)
        since = [start({"time": each["since"]}) for each in document["findings"] if each["id"] == "member-down"]
        assert since and all(began - 3 <= each <= time.time() for each in since)
        assert "  Since: " in martlet("status", *flags, status=2).stdout


def test_a_corrupt_file_costs_only_the_events():
    with Server() as server:
        at = f"--endpoints={server.url}"
        server.restart()
        assert [each["kind"] for each in events(at)["events"]][-1] == "stopped"
        server.stop()
        next(server.data_dir.rglob("events")).write_bytes(b"\xff" * 100)
        server.start()
        assert [each["kind"] for each in events(at)["events"]] == ["started"]
        refused("events", "--since=17", at, saying="an age such as 12h", status=2)


def kinds(server):
    return [each["kind"] for each in events(f"--endpoints={server.url}")["events"]]


def test_a_torn_file_keeps_the_events_before_the_tear():
    with Server() as server:
        server.restart()
        server.stop()
        file = next(server.data_dir.rglob("events"))
        os.truncate(file, file.read_bytes().index(b"was stopped"))
        server.start()
        assert kinds(server) == ["started", "crashed"]


def test_the_file_of_0_11_0_is_read():
    with Server() as server:
        server.stop()
        # An alarm from 1 ms after 1970 that has not ended, and the reason for the stop.
        next(server.data_dir.rglob("events")).write_bytes(b"\x0a\x09\x08\x01\x1a\x05alarm\x22\x0bwas stopped")
        server.start()
        assert kinds(server) == ["alarm", "stopped"]


def test_a_full_disk_keeps_its_events_and_a_clean_stop(small_disk):  # noqa: F811
    with Server(data_dir=small_disk / "data") as server, Client(server.endpoint) as client:
        wait_until(lambda: any(server.data_dir.rglob("events")), "the first save")
        client.alarm("ACTIVATE", 1, "NOSPACE")
        ballast = fill(small_disk, 0)
        wait_until(lambda: "alarm" in kinds(server), "the alarm is an event")
        before = kinds(server)
        assert os.statvfs(small_disk).f_bavail == 0
        server.stop()
        ballast.unlink()
        server.start()
        assert kinds(server)[:len(before)] == before
        assert "stopped" in kinds(server) and "crashed" not in kinds(server)


@pytest.fixture
def clock(tmp_path):
    """A server, the file with the error of its clock, and a check that its events have true times and this order."""
    file, began = tmp_path / "clock", time.time()

    def check(*expected):
        found = [each for each in events(f"--endpoints={server.url}")["events"] if each["kind"] in expected]
        assert [each["kind"] for each in found] == list(expected)
        assert all(began - 2 <= start(each) <= time.time() + 1 for each in found), found
        assert all(0 <= (each["duration_seconds"] or 0) <= time.time() - began + 1 for each in found), found

    with Server(environment={"LD_PRELOAD": str(shims.shim("wrong_clock", tmp_path)),
                             "WRONG_CLOCK": str(file)}) as server:
        yield server, file, check


@pytest.mark.parametrize("step", [3 * DAY, -3 * DAY])
def test_the_clock_steps_during_an_alarm_and_during_an_outage(clock, step):
    server, error, check = clock
    with Client(server.endpoint) as client:
        client.alarm("ACTIVATE", 1, "NOSPACE")
        wait_until(lambda: "alarm" in kinds(server), "the alarm is an event")
        error.write_text(str(step))
        check("started", "alarm", "clock")
        client.alarm("DEACTIVATE", 1, "NOSPACE")
    file = next(server.data_dir.rglob("events"))
    wait_until(lambda: abs(file.stat().st_mtime - time.time() - step) < 60, "the step is saved")
    server.kill()
    error.write_text("0")
    server.start()
    check("started", "alarm", "clock", "crashed", "clock")


@pytest.mark.parametrize("step", [3 * DAY, -3 * DAY])
def test_a_clock_that_is_wrong_after_a_boot_moves_no_earlier_event(clock, step):
    server, error, check = clock
    server.stop()
    file, boot = next(server.data_dir.rglob("events")), Path("/proc/sys/kernel/random/boot_id").read_bytes()
    file.write_bytes(file.read_bytes().replace(boot[:36], b"0" * 36))
    error.write_text(str(step))
    server.start()
    check("started", "stopped")
    error.write_text("0")
    check("started", "stopped", "clock")
