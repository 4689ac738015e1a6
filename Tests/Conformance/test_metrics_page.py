"""test_metrics_page.py: Documentation/reference/Metrics.md lists the metrics that the binary exports.

Belongs here: that page against /metrics, and against etcd's metrics. Never here: the values of metrics (the tests of
their subjects).
"""

import fnmatch
import re
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from server import Server

pytestmark = pytest.mark.martlet

PAGES = Path(__file__).resolve().parents[2] / "Documentation/reference"


def test_the_page_is_what_a_member_exports(tmp_path: Path) -> None:
    with Server(["--enable-v2", "--metrics=extensive", f"--martlet-backup-dir={tmp_path}"]) as server:
        with urllib.request.urlopen(f"{server.url}/metrics", timeout=10) as response:
            exposition = response.read().decode()
    written = subprocess.check_output([sys.executable, PAGES / "metrics.py"], input=exposition, text=True)
    assert written == (PAGES / "Metrics.md").read_text(), "run Documentation/reference/metrics.py"


def test_every_metric_of_etcd_is_exported_or_listed_as_absent() -> None:
    """The test above shows that the page has what a member exports."""
    lines = Path(__file__).with_name("etcd_metrics.txt").read_text().splitlines()
    of_etcd = {line for line in lines if not line.startswith("#")}
    exported = set(re.findall(r"(?m)^\| `(\w+)` \|", (PAGES / "Metrics.md").read_text()))
    section = (PAGES.parent / "clients/Compatibility.md").read_text().split("## HTTP endpoints and metrics")[1]
    rows = re.findall(r"(?m)^\| (.*) \| Absent\.", section.split("\n## ")[0])
    absent = {pattern: fnmatch.filter(of_etcd, pattern) for pattern in re.findall(r"`(.+?)`", " ".join(rows))}
    assert all(absent.values()), "a pattern matches no metric of etcd"
    assert of_etcd - exported == set().union(*absent.values())
