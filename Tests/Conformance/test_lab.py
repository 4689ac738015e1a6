"""test_lab.py: the failover lab's world `processes`, whose relay delays the packets between sites.

Belongs here: that real members get what an experiment says. Never here: the simulated worlds (Tests/LabTests).
"""

from __future__ import annotations

import csv
import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from server import REPOSITORY, binary

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

EXPERIMENT = """
world processes
sites near/near/far
link near far latency 30ms
link near far trace extra.csv
priorities 0/0/1
clients near/far
pace 50ms
fault power site near
length 1s
trials 1
"""


def test_the_relay_delays_writes_between_sites_and_a_whole_site_fails() -> None:
    """The leader is alone in its site, 50 ms from the others. A busy host can only add to the latencies."""
    # Not tmp_path: it may be under /run, which the lab's own mount hides.
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        folder = Path(name)
        (folder / "sites.txt").write_text(EXPERIMENT)
        (folder / "extra.csv").write_text("time_s,latency_ms\n0,20\n1,20\n")
        subprocess.run([binary().with_name("martlet-lab"), folder / "sites.txt", "--out", folder], check=True,
                       cwd=REPOSITORY, env=os.environ | {"MARTLET": str(binary())}, timeout=120)
        [trial] = csv.DictReader((folder / "trials.csv").read_text().splitlines())
    assert float(trial["latency@far"]) >= 100
    assert float(trial["latency@near"]) >= 200
    assert trial["outcome"] == "never"
