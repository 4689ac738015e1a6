"""test_events.py: `martlet events` after a series of faults.

Belongs here: what it says about each. Never here: the timeline in a browser (test_status_page.py).
"""

import json
import time
from contextlib import contextmanager
from datetime import datetime

import pytest

from cluster import Cluster, wait_until
from migration import martlet, refused
from server import Server
from status import finding, flags_of

pytestmark = pytest.mark.martlet

SECONDS = 6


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
