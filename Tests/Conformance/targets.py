"""targets.py: a pytest plugin that selects the tests of one make target, or by default those of the gate.

Belongs here: the markers `target`, `quick` and `slow`, and skipping for a missing program. Never here: which targets
exist (Makefile).
"""

import os
from pathlib import Path

import pytest

SLOW = {line for line in Path(__file__).with_name("slow.txt").read_text().splitlines() if line and line[0] != "#"}


def needs(variable: str) -> pytest.MarkDecorator:
    """Skips a test unless the environment variable names the program, or the directory of programs, that it runs."""
    return pytest.mark.skipif(not os.environ.get(variable), reason=f"missing program: {variable} is not set")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--target", metavar="NAME", help="run the tests of `make NAME` instead of those of the gate")


def is_selected(item: pytest.Item, target: str | None) -> bool:
    marks = list(item.iter_markers("target"))
    if target:
        return any(mark.args == (target,) for mark in marks)
    return all(mark.kwargs.get("gate") for mark in marks)


def is_slow(item: pytest.Item) -> bool:
    function = item.name.partition("[")[0]
    return bool(item.get_closest_marker("timed") or SLOW & {item.path.name, f"{item.path.name}::{function}"})


# First, so that the option -m sees the markers.
@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    for item in items:
        item.add_marker("slow" if is_slow(item) else "quick")
    target = config.getoption("target")
    config.hook.pytest_deselected(items=[item for item in items if not is_selected(item, target)])
    items[:] = [item for item in items if is_selected(item, target)]


def pytest_sessionfinish(session: pytest.Session) -> None:
    """A target lists the tests that it skipped, and does not succeed if it skipped them all."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if not reporter or not session.config.getoption("target"):
        return
    if "s" not in reporter.reportchars:
        reporter.reportchars += "s"
    if session.exitstatus == pytest.ExitCode.OK and "skipped" in reporter.stats and "passed" not in reporter.stats:
        session.exitstatus = pytest.ExitCode.NO_TESTS_COLLECTED
