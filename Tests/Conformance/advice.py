"""advice.py: checks that a command in a finding of `martlet status` can be pasted.

Belongs here: parsing it with a shell, and with its program's flags. Never here: running it (test_status_advice.py).
"""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
from functools import cache

from migration import tool
from server import binary

# The arguments with which each program lists its flags.
HELP = {"martlet": "--help", "etcdctl": "--help", "systemctl": "--help", "journalctl": "--help", "df": "--help",
        "timedatectl": "--help", "ss": "--help", "nft": "--help", "ping": "-h", "iostat": "--help",
        "dmesg": "--help", "kubectl": "--help", "crictl": "--help"}


@cache
def usage(program: str, subcommand: tuple[str, ...]) -> str | None:
    """None if the program is not installed."""
    own = {"martlet": binary, "etcdctl": lambda: tool("etcdctl-3.5")}
    path = own[program]() if program in own else shutil.which(program)
    if not path:
        return None
    done = subprocess.run([path, *subcommand, HELP[program]], capture_output=True, text=True, timeout=60)
    return done.stdout + done.stderr


@cache
def check(command: str) -> None:
    parsed = subprocess.run(["bash", "-c", f"printf '%s\\0' {command}"], capture_output=True, text=True)
    program, *words = shlex.split(command)
    assert parsed.stdout.split("\0")[:-1] == [program, *words], f"a shell misreads: {command}"
    subcommand: list[str] = []
    if program in ("martlet", "etcdctl", "kubectl", "crictl"):
        subcommand = [word for word in words[:2] if re.fullmatch("[a-z][a-z-]*", word)]
    text = usage(program, tuple(subcommand))
    if text is None:
        return
    if program in ("martlet", "etcdctl"):
        assert re.search(rf"(?i)usage:\s+{program} {' '.join(subcommand)}", text), f"no such command: {command}"
    flags = [word.split("=")[0] for word in words if word.startswith("--")]
    flags += [f"-{letter}" for word in words if re.fullmatch("-[a-zA-Z]+", word) for letter in word[1:]]
    for flag in flags:
        assert re.search(rf"(?<![\w-]){flag}(?![\w-])", text), f"{program} has no flag {flag}: {command}"


def check_all(text: str) -> list[str]:
    """Checks the quoted commands, and returns the other quoted texts."""
    quoted = re.findall('"([^"]*)"', text)
    for command in quoted:
        if command.split(" ")[0] in HELP:
            check(command)
    return [other for other in quoted if other.split(" ")[0] not in HELP]
