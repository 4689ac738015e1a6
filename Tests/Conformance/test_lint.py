"""test_lint.py: the Python checks of `make lint` fail when they should, and skip only the exempt files.

Belongs here: Tools/lint/python.sh on small trees. Never here: the rules for Swift (TidyTests).
"""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from server import REPOSITORY

pytestmark = pytest.mark.martlet
LINT = REPOSITORY / "Tools/lint"
UNUSED_IMPORT = "import os\n"
UNTYPED = "def twice(number):\n    return 2 * number\n"
SCRIPT = "#!/usr/bin/env python3\n"


@pytest.mark.parametrize(("name", "text", "finding"), [
    ("Tools/new.py", UNUSED_IMPORT, "F401"),
    ("Tests/Conformance/test_new.py", UNUSED_IMPORT, "F401"),
    ("Tools/new.py", UNTYPED, "no-untyped-def"),
    ("Deploy/script", SCRIPT + UNUSED_IMPORT, "F401"),
    ("Deploy/script", SCRIPT + UNTYPED, "no-untyped-def"),
    ("Tests/Conformance/test_new.py", UNTYPED, None),
    ("Tools/cluster.py", UNUSED_IMPORT + UNTYPED, None),
    ("Deploy/kubectl-martlet", SCRIPT + UNUSED_IMPORT + UNTYPED, None),
], ids=["ruff", "ruff-test", "mypy", "ruff-script", "mypy-script", "untyped-test", "exempt", "exempt-script"])
def test_lint_judges_a_file_by_its_place(tmp_path: Path, name: str, text: str, finding: str | None):
    (tmp_path / name).parent.mkdir(parents=True)
    (tmp_path / name).write_text(text)
    done = subprocess.run([LINT / "python.sh", tmp_path], capture_output=True, text=True)
    assert done.returncode == (1 if finding else 0), done.stdout + done.stderr
    assert finding is None or finding in done.stdout


def test_every_exempt_file_exists():
    """Otherwise a new file of the same name would be exempt."""
    names = [line for line in (LINT / "exempt.txt").read_text().splitlines() if not line.startswith("#")]
    assert [name for name in names if not (REPOSITORY / name).is_file()] == []
