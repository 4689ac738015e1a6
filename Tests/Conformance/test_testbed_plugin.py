"""test_testbed_plugin.py: the pytest plugin gives each test its own cluster and verdict.

Belongs here: one suite that uses the plugin. Never here: the rules (test_testbed.py).
"""

import os
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from samples import CLIENTS, TESTBED
from server import REPOSITORY

pytestmark = pytest.mark.cluster

SUITE = f"""
import os, subprocess, sys, pytest

@pytest.fixture
def fault(testbed, mistake):
    fault = testbed.inject("compact after watch")
    with subprocess.Popen([sys.executable, "{CLIENTS}", "watcher", mistake]) as process:
        yield fault
        process.kill()

@pytest.mark.parametrize("mistake", ["no-list-after-compaction", ""])
def test_watcher(fault, mistake):
    assert "".join(finding.rule for finding in fault.wait()) == mistake

@pytest.mark.testbed("--grace=1s")
def test_idle(testbed):
    assert testbed.inject("compact").wait() == []

def test_without_faults(testbed):
    assert "ETCDCTL_USER" not in os.environ

@pytest.mark.testbed("--garce=1s")
def test_typo():
    pass
"""


def test_a_finding_fails_only_its_own_test(tmp_path):
    (tmp_path / "test_suite.py").write_text(SUITE)
    environment = os.environ | {"PYTHONPATH": str(REPOSITORY / "Testbed/pytest"), "MARTLET_TESTBED": str(TESTBED),
                                "ETCDCTL_USER": "other", "TMPDIR": str(tmp_path)}
    subprocess.run([sys.executable, "-B", "-m", "pytest", "-p", "martlet_testbed", "--junitxml=junit.xml",
                    "--testbed-out=out"], cwd=tmp_path, env=environment, timeout=300, check=False)
    wrong, correct, idle, plain, typo = ("".join(part.text for part in case)
                                         for case in ElementTree.parse(tmp_path / "junit.xml").iter("testcase"))
    assert "FINDING no-list-after-compaction" in wrong
    assert (correct, plain) == ("", "")
    assert "NOT TESTED" in idle
    assert "unknown flag --garce" in typo
    assert len(list(tmp_path.glob("out/*/timeline.html"))) == 4
    assert list(tmp_path.glob("martlet-testbed-*")) == []
