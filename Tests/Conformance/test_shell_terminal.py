"""test_shell_terminal.py: `martlet shell` and `martlet top` as a person uses them, and scripts of several lines.

Belongs here: prompts, keys, and tables for people. Never here: formats for programs (test_shell.py).
"""

from __future__ import annotations

import json
import signal
import subprocess
from collections.abc import Iterator

import pytest

from auth import ROOT_PASSWORD, guarded
from client import Client
from cluster import Cluster, wait_until
from migration import martlet
from server import Server, binary
from terminal import Terminal

pytestmark = pytest.mark.martlet


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with Server() as server, Client(server.endpoint) as client:
        client.put(b"/pods/a", b"\x00" + b"x" * 500)
        yield server


def ask(terminal: Terminal, line: str) -> str:
    terminal.type(line + "\n")
    return terminal.expect("martlet> ")


def test_a_session(server):
    with Terminal("shell", f"--endpoints={server.endpoint}") as terminal:
        terminal.expect("martlet> ")
        assert ".schema" in ask(terminal, "help")
        assert "the current state of every key" in ask(terminal, ".tables")
        assert "CREATE TABLE leases(id, hex, ttl, keys);" in ask(terminal, ".schema leases")
        assert "unknown command .tabels" in ask(terminal, ".tabels")
        assert "default  " in ask(terminal, ".cluster")
        assert "default at 127.0.0.1" in ask(terminal, ".leader")
        assert "|0|0" in ask(terminal, ".describe default")

        # A line that is typed before libedit has turned off the terminal's echo appears twice.
        *echoes, titles, row = ask(terminal, "SELECT * FROM keys;").splitlines()
        assert set(echoes) == {"SELECT * FROM keys;"}
        assert titles.split() == ["key", "value", "create_revision", "mod_revision", "version", "lease", "size"]
        assert len(row) <= 120 and "\\x00xxx" in row and "NULL" in row
        assert "x" * 500 in ask(terminal, "SELECT value FROM keys;")

        terminal.type("SELECT 40 +\n")
        terminal.expect("...> ")
        assert "\n42\n" in ask(terminal, "2;")
        terminal.type("SELECT nonsense\n")
        terminal.expect("...> ")
        terminal.type("more")
        terminal.expect("more")
        terminal.type("\x03")
        terminal.expect("martlet> ")
        assert "\n7\n" in ask(terminal, "SELECT 3 + 4;")
        terminal.type("exit\n")
        assert terminal.process.wait(60) == 0


def test_as_dqlite_it_stays_as_it_was(server, tmp_path):
    (tmp_path / "dqlite").symlink_to(binary())
    with Terminal("-s", server.endpoint, "k8s", program=tmp_path / "dqlite") as terminal:
        terminal.expect("dqlite> ")
        terminal.type("SELECT lease, key_bytes FROM keys\n")
        assert "<nil>\t[47 112 111 100 115 47 97]" in terminal.expect("dqlite> ")
        terminal.process.send_signal(signal.SIGINT)
        assert terminal.process.wait(60) == -signal.SIGINT


def test_a_script_has_statements_of_one_line_or_of_several(server):
    script = ("-- a comment\nSELECT 1 AS a\nSELECT key\n  FROM keys\nWITH t AS (\nSELECT 2 AS b)\nSELECT b FROM t\n"
              "UNION\nSELECT 3;\n.tables x\nexit\nSELECT 4")
    done = martlet("shell", f"--endpoints={server.endpoint}", "-f", "csv", stdin=script, status=1)
    assert done.stdout.replace('"', "").split() == ["a", "1", "key", "/pods/a", "b", "2", "3"]
    assert done.stderr == "Error: bad command format, should be: .tables\n"


def test_ctrl_c_cancels_a_query(server):
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n;"
    with Terminal("shell", f"--endpoints={server.endpoint}", "--timeout=60000") as terminal:
        terminal.expect("martlet> ")
        terminal.type(endless + "\n")
        wait_until(lambda: subprocess.run(["pgrep", "-P", str(server.pid)], capture_output=True).stdout, "its worker")
        terminal.type("\x03")
        assert "canceled" in terminal.expect("martlet> ")
        assert "\n7\n" in ask(terminal, "SELECT 3 + 4;")


def test_ctrl_c_ends_the_password_prompt(server):
    with Terminal("status", f"--endpoints={server.endpoint}", "--user=root") as terminal:
        terminal.expect("Password of root: ")
        terminal.type("half\x03")
        assert terminal.process.wait(60) == 130


def test_the_password_is_prompted_for():
    with guarded() as (_, server), Terminal("shell", f"--endpoints={server.endpoint}", "--user=root") as terminal:
        terminal.expect("Password of root: ")
        assert ROOT_PASSWORD not in ask(terminal, ROOT_PASSWORD)
        assert "\n7\n" in ask(terminal, "SELECT 3 + 4;")


@pytest.mark.cluster
def test_top_adds_up_all_members_and_outlives_the_one_that_it_was_given():
    with Cluster(3) as cluster:
        first = f"--endpoints={cluster.members[0].endpoint}"
        cluster.client(2).put(b"/registry/pods/a", bytes(1_000_000))

        def received() -> float:
            document = json.loads(martlet("top", first, "--format=json").stdout)
            assert [row["prefix"] for row in document["prefixes"]] == ["/registry/pods/"]
            return document["clients"][0]["received"]

        wait_until(lambda: received() > 10_000, "a client of another member is counted")
        with Terminal("top", first, "--interval=1") as terminal:
            screen = terminal.expect("Press q to quit.")
            assert "Clients of 3 of 3 members" in screen and "1.0 MB" in screen and "LATENCY" in screen
            cluster.members[0].kill()
            terminal.expect("Clients of 2 of 3 members; no response from n0")
            terminal.type("q")
            assert terminal.process.wait(60) == 0
