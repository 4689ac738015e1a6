"""test_log_lines.py: what real members log when the membership changes, and the names of the bootstrap command.

Belongs here: messages, fields and levels. Never here: how members join and leave (test_members.py).
"""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from automatic_members import Town, voters
from cluster import Cluster, Member, wait_until
from server import binary

pytestmark = pytest.mark.cluster


def lines(member: Member) -> list[dict[str, str]]:
    """Return the member's complete log lines."""
    return [json.loads(line) for line in member.log().splitlines() if line.startswith("{") and line.endswith("}")]


def output(*words: str) -> str:
    """Return what a successful command prints."""
    return subprocess.run([str(binary()), *words], capture_output=True, text=True, timeout=30, check=True).stdout


def test_bootstrap_is_listed_and_found_is_its_alias() -> None:
    listing = output("--help")
    assert "martlet bootstrap [--members" in listing
    assert "martlet found" not in listing
    own = output("bootstrap", "--help")
    assert own.startswith("usage: martlet bootstrap")
    assert output("found", "--help") == own


def test_scaling_is_logged_by_name_and_is_not_fatal(tmp_path: Path) -> None:
    with Cluster(0, start=False) as cluster:
        town = Town(cluster, tmp_path, places=3)
        first, _, last = town.members
        town.start(0)
        done = town.run("bootstrap", f"--members={first.host}:{first.peer_port}")
        assert done.returncode == 0, done.stderr
        cluster.wait_agreed([first])
        town.start(1, 2)
        town.wait_roles(**voters(0, 1, 2))
        last.wait_ready()
        assert town.run("scale", "1").returncode == 0
        wait_until(lambda: '"removed n2"' in first.log(), "the removal is logged")
        wait_until(lambda: "waiting to rejoin" in last.log(), "the removed member keeps running")

        messages = [line["msg"] for line in lines(first)]
        assert [text for text in messages if text.startswith("cluster members: ")] == ["cluster members: n0"]
        changes = ["added n2 as a learner", "promoted n2 to voter", "removed n2"]
        assert [text for text in messages if text in changes] == changes
        removal = next(line for line in lines(first) if line["msg"] == "removed n2")
        assert removal["member-name"] == "n2"
        assert removal["member"] not in removal["members"].split(",")
        assert "n0" in [line.get("leader-name") for line in lines(last)]
        assert {line["level"] for line in lines(last) if "this member was removed" in line["msg"]} == {"info"}
        assert "fatal" not in [line["level"] for line in lines(last)]
        assert last.running
