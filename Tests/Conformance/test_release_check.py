"""test_release_check.py: `make release-check` covers every long target, and claims only what has run.

Belongs here: its runner, with parts that take no time. Never here: the real parts' suites.
"""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from cluster import wait_until

pytestmark = pytest.mark.martlet
ROOT = Path(__file__).resolve().parents[2]
ENVIRONMENT = {**os.environ, "SEED": "7", "PYTHONPATH": str(ROOT / "Tools")}
# Targets that check nothing, that are stages of the gate, or that a part runs by another name.
NO_PART = """help setup setup-python build unoptimized run cluster format clean release-check test-module test-file
    test test-slow lint unit unit-run conformance-ready conformance-parallel conformance-timed
    demo-kubernetes greedy-fleets test-arm64 deb tarball image""".split()


def test_every_target_is_a_part_or_listed_as_none():
    listing = subprocess.check_output([sys.executable, "-m", "release", "--list"], env=ENVIRONMENT, text=True)
    in_parts = " ".join(re.findall(r"\bmake ((?:[a-z0-9-]+ ?)+)", listing)).split()
    targets = " ".join(re.findall(r"(?m)^([a-z][a-z0-9 -]*):", (ROOT / "Makefile").read_text())).split()
    assert set(targets) == {*in_parts, *NO_PART}


@pytest.fixture
def start(tmp_path):
    (tmp_path / ".gitignore").write_text("out\n")
    subprocess.run("git init -q && git add . && git -c user.name=a -c user.email=a@a commit -qm a", shell=True,
                   cwd=tmp_path, check=True)

    def start(parts, *arguments):
        program = ("import sys, pathlib\nfrom release import host\nfrom release.__main__ import main\n"
                   f"from release.runner import Part\nsys.exit(main(sys.argv[1:], [{parts}], pathlib.Path('out')))")
        return subprocess.Popen([sys.executable, "-c", program, *arguments], env=ENVIRONMENT, cwd=tmp_path,
                                stdout=subprocess.PIPE, text=True)
    return start


def outcome(process):
    lines = [line for line in process.communicate(timeout=60)[0].splitlines() if line.startswith("|")]
    rows = [[cell.strip() for cell in line.split("|")] for line in lines[2:]]
    return process.returncode, {row[1]: f"{row[2]} {row[4]}".strip() for row in rows}


def test_it_resumes_after_a_failure_and_forgets_results_of_other_sources(start, tmp_path):
    parts = "Part('a', 'echo ${SEED:-} >>out/runs'), Part('b', 'test -e out/fixed'), Part('c', 'true', ('b',))"
    assert outcome(start(parts)) == (
        1, {"a": "passed", "b": "FAILED see out/logs/b.log", "c": "not run it needs the part b"})
    (tmp_path / "out/fixed").touch()
    assert outcome(start(parts)) == (0, dict.fromkeys("abc", "passed"))
    assert (tmp_path / "out/runs").read_text() == "\n"
    (tmp_path / "new").touch()
    status, rows = outcome(start(parts, "c"))
    assert (status, rows["b"]) == (0, "passed") and rows["a"].startswith("not run passed on ")
    assert outcome(start(parts, "--report"))[0] == 3


@pytest.mark.parametrize(("part", "reason"), [
    ("'true', requires=(host.program('no-such'),)", "no-such is not installed"),
    ("'echo SKIPPED [1] test_a.py:7: no helm'", "a test was skipped: no helm"),
    ("'touch new'", "the sources changed during the run"),
])
def test_a_part_that_proves_nothing_has_not_run(start, part, reason):
    assert outcome(start(f"Part('a', {part})")) == (3, {"a": f"not run {reason}"})


def test_an_interruption_stops_the_part(start, tmp_path):
    process = start("Part('a', 'echo $$ >out/new; mv out/new out/pid; exec sleep 600')")
    wait_until((tmp_path / "out/pid").exists, "the start of the part")
    assert outcome(start("Part('a', 'true')")) == (2, {})
    process.send_signal(signal.SIGTERM)
    assert outcome(process) == (3, {"a": "not run interrupted"})
    assert not Path("/proc", (tmp_path / "out/pid").read_text().strip()).exists()
