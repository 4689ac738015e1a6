"""test_format_upgrade.py: the format version between this release and an older one.

Belongs here: mixed clusters, raising the format after an upgrade, and what the older release does with format 2. It
needs that release's binary in MARTLET_OLD, so it is no part of the gate. Never here: layouts (test_rolling_upgrade.py).
"""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from client import Client
from cluster import Cluster, Member, wait_until
from migration import martlet, refused
from objects import ObjectLoad, check, fill, format_of
from releases import older_release, skip_if_reads_version_2
from server import Server, binary

pytestmark = [pytest.mark.martlet, pytest.mark.target("upgrade")]


@pytest.fixture
def old() -> Path:
    skip_if_reads_version_2(older_release())
    return older_release()


def switch(cluster: Cluster, member: Member, release: Path) -> None:
    member.stop()
    if release != binary():
        martlet("downgrade", f"--data-dir={member.data_dir}")
    member.executable = release
    member.start()
    cluster.wait_agreed(cluster.members)


def start(cluster: Cluster, releases: list[Path]) -> None:
    for member, release in zip(cluster.members, releases, strict=True):
        member.executable = release
        member.start(wait=False)
    cluster.wait_agreed(cluster.members)


@pytest.mark.cluster
def test_the_format_is_raised_after_an_upgrade_and_lowered_for_a_downgrade(old):
    with Cluster(3, start=False) as cluster:
        start(cluster, [old] * 3)
        first, second, last = cluster.members
        with ObjectLoad(cluster) as load:
            for member in (first, second):
                switch(cluster, member, binary())
                load.advance()
            cluster.hand_over(last)
            refused("format", 2, f"--endpoints={first.endpoint}", saying="upgrade all members first")
            cluster.hand_over(first)
            refused("format", 2, f"--endpoints={second.endpoint}", saying=f"{last.name} runs an older release")
            switch(cluster, last, binary())
            load.advance()
            assert format_of(first.endpoint).startswith("format 1\n")
            assert format_of(second.endpoint, 2).startswith("format 2")
            first.kill()
            first.start()
            cluster.wait_agreed(cluster.members)
            load.advance()
            wait_until(lambda: format_of(first.endpoint) == "format 2", "old values are compressed")
            assert format_of(last.endpoint, 1).startswith("format 1")
            for member in cluster.members:
                switch(cluster, member, old)
                load.advance()


@pytest.mark.cluster
def test_a_new_cluster_with_an_older_member_keeps_format_1(old):
    with Cluster(3, start=False) as cluster:
        start(cluster, [binary(), binary(), old])
        cluster.hand_over(cluster.members[0])
        fill(cluster.client(0), 5, 3)
        cluster.check_same()
        check(cluster.client(2), 5, 2)
        assert format_of(cluster.members[0].endpoint).startswith("format 1\n")


@pytest.mark.cluster
def test_an_older_release_cannot_join_format_2(old):
    with Cluster(3) as cluster:
        wait_until(lambda: format_of(cluster.members[0].endpoint) == "format 2", "format 2")
        fill(cluster.client(0), 5, 3)
        member = cluster.new_member()
        cluster.change(lambda client: client.member_add(member.peer_url))
        member.executable = old
        cluster.members.append(member)
        member.initial_cluster = cluster.initial_cluster()
        member.start(wait=False)
        wait_until(lambda: "cannot read this cluster's format 2" in member.log(), "it is told why")
        fill(cluster.client(0), 5, 3)
        assert "ready to serve" not in member.log()


@pytest.mark.parametrize("kill", [False, True])
def test_the_older_release_refuses_the_store(old, kill):
    with Server() as server:
        with Client(server.endpoint) as client:
            fill(client, 5, 3)
        server.end(signal.SIGKILL if kill else signal.SIGTERM)
        with Server(data_dir=server.data_dir / "member" / "martlet", executable=old, start=False) as older:
            older.start(wait=False)
            assert older.wait_exit() == 1
            assert ("is of kind" if kill else "format 2") in older.log()
        with server.start(), Client(server.endpoint) as client:
            check(client, 5, 2)


def test_an_older_endpoint_does_not_answer_for_the_others(old):
    with Server(executable=old) as older, Server() as server:
        assert format_of(older.endpoint).startswith("format 1: ")
        wait_until(lambda: format_of(server.endpoint) == "format 2", "format 2")
        assert format_of(f"{older.endpoint},{server.endpoint}") == "format 2"


@pytest.mark.cluster
def test_revisions_of_an_older_leader_have_no_time(old):
    with Cluster(3, start=False) as cluster:
        start(cluster, [old] * 3)
        first, second, _ = cluster.members
        cluster.hand_over(second)
        switch(cluster, first, binary())
        for leader, timed in [(second, "0"), (first, "1"), (second, "1")]:
            cluster.hand_over(leader)
            cluster.client(leader).put(b"/key")
            rows = martlet("shell", f"--endpoints={first.endpoint}", "--format=csv", "SELECT count(time) FROM history")
            assert rows.stdout.split()[-1] == timed
        refused("undo", "/key", "--to=now", f"--endpoints={first.endpoint}", saying="no times for revisions 4 to 4")
