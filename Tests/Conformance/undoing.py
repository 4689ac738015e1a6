"""undoing.py: keys to delete, and runs of `martlet undo` that restore them.

Belongs here: what several test files share. Never here: tests (test_undo.py).
"""

from __future__ import annotations

import re
import shlex
import subprocess

import pytest

from client import op_put, prefix_end
from migration import martlet
from server import binary

ORIGINAL = {b"/app/%02d" % number: b"v%d" % number for number in range(12)}


@pytest.fixture(autouse=True)
def private_plans(tmp_path, monkeypatch):
    (tmp_path / "tmp").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))
    monkeypatch.setenv("TZ", "UTC")


def fill(client, keys=None):
    items = list((keys or ORIGINAL).items())
    for start in range(0, len(items), 100):
        revision = client.txn([], [op_put(*item) for item in items[start:start + 100]]).header.revision
    return revision


def wipe(client, prefix=b"/app/"):
    return client.delete(prefix, prefix_end(prefix)).header.revision


def run(server, *arguments, **more):
    return martlet(*arguments, f"--endpoints={server.endpoint}", **more)


def printed(text, label):
    """The arguments of the command that follows a label."""
    return shlex.split(re.search(rf"{label}:\s+martlet (.*)", text)[1])


def asking(endpoints, *arguments):
    """An undo that has made its plan, and waits for the answer."""
    process = subprocess.Popen([binary(), "undo", *arguments, f"--endpoints={endpoints}"], text=True,
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert any(line.startswith("Plan:") for line in process.stdout)
    return process
