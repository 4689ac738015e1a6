"""test_spellings.py: the help's one spelling of each command and flag, and the released spellings that it hides.

Belongs here: the overview, suggestions, aliases and flags that all commands share. Never here: what a command does.
"""

import json
import re
import subprocess
import time
from pathlib import Path

import pytest

from client import Client
from managed_hosts import openssl
from migration import martlet, refused
from server import Server, binary
from terminal import Terminal

pytestmark = pytest.mark.martlet


def released() -> dict[str, list[str]]:
    text = (Path(__file__).parent / "released_spellings.txt").read_text().replace("\n    ", " ")
    entries = (line.partition(":") for line in text.splitlines() if not line.startswith("#"))
    return {command.strip("-"): flags.split() for command, _, flags in entries}


def commands() -> list[str]:
    return re.findall(r"^  martlet ([a-z]+(?: [a-z][a-z-]+)?)", martlet("help", "commands").stdout, re.M)


def test_every_released_command_takes_its_released_flags():
    assert len(released()) == 60
    for command, flags in released().items():
        # A flag that stopped taking a value would leave an unknown flag behind. One that began to take a value would
        # consume the next flag, and leave the unknown one behind too.
        valued = [word for flag in flags if flag.endswith("=") for word in (flag[:-1], "--unknown")]
        switches = [flag for flag in flags if not flag.endswith("=")]
        plain = [word for flag in switches for word in (flag, *valued[:2])]
        assert martlet(*command.split(), "--help", *valued, *plain).stdout.lower().startswith("usage: martlet"), command


@pytest.fixture
def server():
    """The shared server has other tests' keys and compactions."""
    with Server() as own:
        yield own


def test_the_released_spellings_mean_what_the_current_ones_do(server, tmp_path):
    endpoints, saved = f"--endpoints={server.endpoint}", tmp_path / "saved"
    with Client(server.endpoint) as client:
        client.put(b"/a", b"1")
        martlet("snapshot", "save", saved, endpoints)
        client.put(b"/b", b"2")

    def same(*lines: list[object]) -> str:
        [output] = {martlet(*line).stdout for line in lines}
        return output

    diff = ["diff", "/", endpoints, "--format=json"]
    assert json.loads(same([*diff, "--since=1"], [*diff, "--from=1"]))["created"] == 2
    assert json.loads(same([*diff, "--from", saved], [*diff, "--source", saved]))["created"] == 1
    lines = ["--since=1", "--from", saved], ["--from=1", "--source", saved], ["--since=1", "--source", saved]
    assert json.loads(same(*([*diff, *line] for line in lines)))["created"] == 2
    assert "10m ago" in refused(*diff, "--from=yesterday", saying="yesterday", status=2)
    history = ["history", "/", "--since=1", "--format=json"]
    assert same([*history, "--from", server.url], [*history, "--source", server.url], [*history, endpoints])

    status = ["snapshot", "status", saved]
    assert json.loads(same(*([*status, flag, "json"] for flag in ("--format", "-f", "--write-out", "-w"))))["totalKey"]
    for flag in "--out", "--output":
        martlet("export", saved, flag, tmp_path / flag)
        assert json.loads(martlet("snapshot", "status", tmp_path / flag, "--format=json").stdout)["revision"] == 2
    assert "42" in same(*(["shell", "SELECT 6 * 7", *flags] for flags in (
        [endpoints, "--format=table", "--timeout=5s"], ["--servers", server.endpoint, "-f=tabular", "--timeout=5000"])))
    for flag in "--ttl=3d", "--days=3":
        martlet("init", "--members=n1=127.0.0.1", flag, "--out", tmp_path / flag)
        end = openssl("x509", "-in", tmp_path / flag / "admin/client.pem", "-noout", "-enddate", "-dateopt", "iso_8601")
        assert end.startswith(tuple(f"notAfter={time.strftime('%F', time.gmtime(time.time() + 3 * 86_400 - slack))}"
                                    for slack in (0, 600)))


def test_the_help_shows_one_spelling():
    texts = {command: martlet(*command.split(), "--help").stdout for command in commands()}
    assert len(texts) == len(commands()) == 60 and "cluster join" in texts
    hidden = r"--(source|output|write-out|days|servers)(?![\w-])|martlet (join|found)\b|tabular"
    assert [command for command, text in texts.items() if re.search(hidden, text)] == []
    assert not re.search(hidden, martlet("--help").stdout)
    for flag, partner in ("--endpoints", "--timeout"), ("--yes", "-y, --yes"):
        having = [command for command, text in texts.items() if re.search(rf"^  (-\w, )?{flag}\b", text, re.M)]
        assert having and [command for command in having if f"  {partner}" not in texts[command]] == []


def test_a_terminal_gets_one_screen_of_help_and_a_program_gets_every_flag(tmp_path):
    with Terminal("--help") as terminal:
        lines = (terminal.expect("which include etcd's") + "which include etcd's").splitlines()
        assert terminal.process.wait(30) == 0
    assert len(lines) <= 60 and max(map(len, lines)) <= 100
    listed = [match[1] for line in lines if (match := re.match(r"  (?!martlet)(\w+(?: \w+)?)  ", line))]
    assert len(listed) == 30 and set(listed) <= set(commands())

    whole = martlet("--help").stdout
    assert martlet("help", "commands").stdout in whole and martlet("help", "flags").stdout in whole
    assert "--unsafe-no-fsync" in whole
    (tmp_path / "etcd").symlink_to(binary())
    with Terminal("--help", program=tmp_path / "etcd") as terminal:
        terminal.expect("--unsafe-no-fsync")


@pytest.mark.parametrize(("typed", "meant"), [
    ("stauts", '"martlet status"'), ("tpo", '"martlet top"'), ("cluster jion", '"martlet cluster join"'),
    ("clustr create", '"martlet cluster create"'), ("help bakup", '"martlet backup"'),
    ("restore --from=x", '"martlet cluster restore" or "martlet snapshot restore"'),
    ("status --fromat=json", "--format"), ("export --outptu=x", "--out"), ("recover --datadir=x", "--data-dir")])
def test_a_mistyped_word_suggests_the_nearest(typed, meant):
    done = martlet(*typed.split(), status=None)
    assert done.returncode == (3 if typed.startswith("status") else 2)
    assert done.stderr.endswith(f"did you mean {meant}?\n")


@pytest.mark.parametrize("typed", ["serve", "get a", "config get", "backup everything", "snapshot status f --x"])
def test_an_unrelated_word_gets_no_suggestion(typed):
    done = martlet(*typed.split(), status=None)
    assert done.returncode >= 2 and "did you mean" not in done.stderr


@pytest.mark.parametrize(("typed", "status"), [
    ("status --can-stop n1 --can-stop n2", 3), ("undo /registry/ --to=2 --namespace a -n b", 2),
    ("history / --user=a:secret --user=b:secret", 2)])
def test_a_second_value_of_a_flag_is_refused(typed, status):
    done = martlet(*typed.split(), status=status)
    assert "is given more than once" in done.stderr and "secret" not in done.stderr


def test_repeated_endpoints_add_up(server, tmp_path):
    own, dead = f"--endpoints={server.url}", f"--endpoints=unix://{tmp_path}/none"
    for endpoints in (own, dead), (dead, own), (own, own):
        martlet("history", "/", "--since=1", "--since=1", *endpoints)


def test_a_command_of_etcdctl_is_named_as_such():
    refused("put", "a", "b", saying='"put" is a command of etcdctl', status=2)


def test_timeout_ends_the_wait_for_a_member_that_hangs(tmp_path):
    lines = ["quota list", "config list", "token list", "ca status", "format", "backup check", "history /", "scale 3",
             "forward off --yes", f"snapshot save {tmp_path / 'saved'}"]
    with Server() as server:
        server.pause()
        started = {
            line: subprocess.Popen([binary(), *line.split(), f"--endpoints={server.endpoint}", "--timeout=300ms",
                                    *["--wait=1s"] * line.startswith("scale")], stderr=subprocess.PIPE, text=True)
            for line in lines}
        # Without the flag, no command gives up on an open connection within 15 s.
        deadline = time.monotonic() + 14
        for line, process in started.items():
            said = process.communicate(timeout=deadline - time.monotonic())[1]
            assert process.returncode == 1 and "respon" in said, f"{line}: {said}"
        server.resume()
        martlet("quota", "list", f"--endpoints={server.endpoint}", "--timeout=30s")
    refused("quota", "list", "--timeout=5", saying="expected a duration", status=2)
    refused("quota", "list", "--timeout=0s", saying="between 100ms and 10m", status=2)
