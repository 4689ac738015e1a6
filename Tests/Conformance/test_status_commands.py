"""test_status_commands.py: every command that `martlet status` can print is accepted by a shell and by its program.

The commands come from the source, because no test provokes every finding. status.py checks those that are printed.
Belongs here: reading them. Never here: the checks (advice.py), whether a command helps (test_status_advice.py).
"""

import re

import pytest

from advice import check, check_all
from server import REPOSITORY

pytestmark = pytest.mark.martlet

# Samples for the expressions in commands. Any other one fails the test, because it may need quotes.
SAMPLES = {r".*([wW]ord|\bdirectory|\burls)": "'a b'", r".*\.idText": "8e9e05c52164694d", r"options": "-e",
           r".*(revision( \?\? 0)?|\.count)": "3"}
# What findings quote from logs.
MESSAGES = {"cannot read a database page", "memory budget", "refused a connection", "is connected already"}
INTERPOLATION = re.compile(r"\\\(((?:[^()]|\([^()]*\))*)\)")


def sample(match):
    found = [text for pattern, text in SAMPLES.items() if re.fullmatch(pattern, match[1])]
    assert found, f"add a sample for {match[1]}"
    return found[0]


def test_all_commands_in_the_source():
    count = 0
    for path in (REPOSITORY / "Sources/Diagnostics").rglob("*.swift"):
        source = re.sub(r'"\s*\+ "', "", re.sub(r"(?m)^ *//.*", "", path.read_text()))
        for quoted in re.findall(r'\\"([a-z].*?)\\"', source):
            assert set(check_all(f'"{INTERPOLATION.sub(sample, quoted)}"')) <= MESSAGES, path.name
            count += 1
    assert count > 80


@pytest.mark.parametrize("command", [
    "etcdctl member update 8e9e (n1) --peer-urls=https://a:1", "etcdctl member update 8e9e --peer-url=https://a:1",
    "martlet recover --data=x", "martlet ca turn", "df -h /a;b", "ss -ltnpY"])
def test_the_check_finds_a_wrong_command(command):
    with pytest.raises(AssertionError):
        check(command)
