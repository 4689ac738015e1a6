"""test_metrics_page.py: Documentation/reference/Metrics.md lists the metrics that the binary exports.

Belongs here: that page against /metrics. Never here: the values of metrics (the tests of their subjects).
"""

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
