"""test_targets.py: every test runs in the gate or in a make target.

Belongs here: that the markers and the Makefile agree, and the selection of targets.py. Never here: what a target tests.
"""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from server import REPOSITORY
from targets import SLOW

pytestmark = pytest.mark.martlet
HERE = Path(__file__).parent
SAMPLE = """
import pytest
from targets import needs

def test_plain(): pass

@pytest.mark.timed
def test_timed(): pass

@pytest.mark.target("long")
def test_long(): pass

@pytest.mark.target("long", gate=True)
def test_both(): pass

@pytest.mark.target("other")
@needs("NO_SUCH_PROGRAM")
def test_other(): pass
"""


def recipes() -> dict[str, str]:
    rules = re.findall(r"(?m)^([\w -]+):.*\n((?:\t.*\n)+)", (REPOSITORY / "Makefile").read_text())
    return {target: recipe for targets, recipe in rules for target in targets.split()}


def selects_its_tests(target: str, recipe: str) -> bool:
    """The recipe passes the target's name to pytest, or runs a script that does."""
    scripts = [(REPOSITORY / name).read_text() for name in re.findall(r"Tests/\S+\.sh", recipe)]
    return "--target $@" in recipe or any(f"--target {target} " in script for script in scripts)


def test_the_markers_name_exactly_the_targets_that_select_tests():
    texts = [path.read_text() for path in HERE.rglob("*.py") if path != Path(__file__)]
    # A name that is no literal is found as an empty one.
    marked = {name for text in texts for name in re.findall(r'mark\.target\b(?:\("([^"]*)")?', text)}
    assert marked == {target for target, recipe in recipes().items() if selects_its_tests(target, recipe)}


def test_the_list_of_slow_tests_names_only_tests_that_exist():
    names = set()
    for path in HERE.glob("test_*.py"):
        names |= {path.name, *(f"{path.name}::{name}" for name in re.findall(r"(?m)^def (test_\w+)", path.read_text()))}
    assert SLOW and not SLOW - names


def test_no_recipe_names_a_test_file():
    assert {target for target, recipe in recipes().items() if re.search(r"test_\w+\.py", recipe)} <= {"help"}


@pytest.mark.parametrize(("options", "passed", "status"), [
    ([], ["plain", "timed", "both"], 0), (["-m", "quick"], ["plain", "both"], 0), (["-m", "slow"], ["timed"], 0),
    (["--target=long"], ["long", "both"], 0), (["--target=other"], [], 5),
], ids=["gate", "quick", "slow", "target", "all-skipped"])
def test_a_run_has_the_tests_of_its_target(tmp_path, options, passed, status):
    (sample := tmp_path / "test_sample.py").write_text(SAMPLE)
    done = subprocess.run([sys.executable, "-m", "pytest", "-v", "-p", "targets", *options, sample], cwd=HERE,
                          env={"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}, capture_output=True, text=True)
    assert (re.findall(r"::test_(\w+) PASSED", done.stdout), done.returncode) == (passed, status), done
    assert bool(re.search(r"(?m)^SKIPPED .*: missing program: NO_SUCH_PROGRAM ", done.stdout)) == (not passed)
