"""test_make_cluster.py: the cluster that `make cluster` starts, and the commands it prints.

Belongs here: Tools/cluster.py, used as a newcomer does. Never here: what a cluster does (test_cluster_*.py).
"""

from __future__ import annotations

import json
import random
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from cluster import wait_until
from etcdctl import TOOLS
from launch.ports import PORTS, is_free
from server import REPOSITORY, binary

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]


def free_row(count: int) -> int:
    """The first of so many free ports in a row, below those that the servers of other tests take."""
    starts = random.SystemRandom().sample(range(PORTS.start - 1000, PORTS.start - count, count), 100)
    return next(first for first in starts if all(is_free(first + n) for n in range(count)))


def test_the_printed_commands_work_and_ctrl_c_ends_every_node(tmp_path: Path):
    line = [sys.executable, str(REPOSITORY / "Tools/cluster.py"), f"--binary={binary()}",
            f"--folder={tmp_path / 'nodes'}", f"--port={free_row(9)}"]
    with subprocess.Popen(line, stdout=subprocess.PIPE, text=True) as script:
        try:
            said = []
            for text in script.stdout:
                said.append(text.strip())
                if text.startswith("Ctrl-C stops all"):
                    break
            nodes = re.findall(r"process (\d+)", "\n".join(said))
            assert len(nodes) == 3, said
            exports = "\n".join(text for text in said if text.startswith("export "))

            def etcdctl(*arguments: str) -> str:
                """What it prints in a shell that the exports were pasted into."""
                return subprocess.run(
                    ["sh", "-c", f'{exports}\nexec "$@"', "sh", TOOLS / "bin" / "etcdctl-3.5", *arguments],
                    stdout=subprocess.PIPE, text=True, check=True, timeout=60).stdout
            assert etcdctl("put", "greeting", "hello") == "OK\n"
            assert len(json.loads(etcdctl("endpoint", "status", "--cluster", "-w", "json"))) == 3
            status = next(text for text in said if text.endswith(" status"))
            wait_until(lambda: subprocess.run(["sh", "-c", f"{exports}\n{status}"]).returncode == 0, "no findings")
            script.send_signal(signal.SIGINT)
            assert script.wait(90) == 0
            assert not [node for node in nodes if Path("/proc", node).exists()]
        finally:
            script.terminate()  # which stops the nodes too, if they run still
