"""test_testbed_plugin.py: the pytest plugin gives each test its own cluster and verdict.

Belongs here: suites that use the plugin. Never here: the rules (test_testbed.py).
"""

import os
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from samples import CLIENTS, SERVICES, TESTBED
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

SERVICE_SUITE = f"""
import json, os, pathlib, subprocess, sys, pytest

pytestmark = pytest.mark.testbed("--grace=5s")

@pytest.fixture
def start(testbed):
    processes = []
    def start(*words, **variables):
        processes.append(subprocess.Popen([sys.executable, "{SERVICES}", *words], env=os.environ | variables))
    yield start
    for process in processes:
        process.kill()

def test_view(testbed, start, tmp_path):
    start("cache", tmp_path, "keeps-deleted")
    file = tmp_path / "view."
    testbed.view(lambda: json.loads(file.read_text()) if file.exists() else None)
    testbed.inject("compact")

@pytest.mark.testbed("--copies=2")
def test_own_copies(testbed, start, tmp_path):
    for copy, endpoints in testbed.copy_endpoints.items():
        start("candidate", tmp_path, "never-resigns", ETCD_ENDPOINTS=",".join(endpoints),
              MARTLET_TESTBED_COPY=str(copy))
        testbed.leads(copy, (tmp_path / f"leads.{{copy}}").exists)
    testbed.inject("isolate")

@pytest.mark.testbed("--grace=15s", "--copies=2", "--leads=test -e leads.$MARTLET_TESTBED_COPY", "--",
                     sys.executable, "{SERVICES}", "candidate", ".")
def test_started_copies(testbed):
    testbed.inject("crash")
"""


def run_suite(text, tmp_path):
    """The failure of each test."""
    (tmp_path / "test_suite.py").write_text(text)
    environment = os.environ | {"PYTHONPATH": str(REPOSITORY / "Testbed/pytest"), "MARTLET_TESTBED": str(TESTBED),
                                "ETCDCTL_USER": "other", "TMPDIR": str(tmp_path)}
    subprocess.run([sys.executable, "-B", "-m", "pytest", "-p", "martlet_testbed", "--junitxml=junit.xml",
                    "--testbed-out=out"], cwd=tmp_path, env=environment, timeout=300, check=False)
    return ["".join(part.text for part in case) for case in ElementTree.parse(tmp_path / "junit.xml").iter("testcase")]


def test_a_test_has_views_and_copies(tmp_path):
    view, own_copies, started_copies = run_suite(SERVICE_SUITE, tmp_path)
    assert "FINDING stale-view" in view
    assert "FINDING two-leaders" in own_copies
    assert started_copies == ""


def test_a_finding_fails_only_its_own_test(tmp_path):
    wrong, correct, idle, plain, typo = run_suite(SUITE, tmp_path)
    assert "FINDING no-list-after-compaction" in wrong
    assert (correct, plain) == ("", "")
    assert "NOT TESTED" in idle
    assert "unknown flag --garce" in typo
    assert len(list(tmp_path.glob("out/*/timeline.html"))) == 4
    assert list(tmp_path.glob("martlet-testbed-*")) == []
