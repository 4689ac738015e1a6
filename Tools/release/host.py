"""host.py: what a part of the release check may need of its host.

Belongs here: probes, each of which returns why the host falls short, or None. Never here: who needs what (parts.py).
"""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

Requirement = Callable[[], str | None]


def succeeds(*command: str) -> bool:
    return shutil.which(command[0]) is not None and subprocess.run(command, capture_output=True).returncode == 0


def root() -> str | None:
    if os.geteuid() != 0:
        return "it needs root"
    return None if succeeds("unshare", "--net", "--mount", "true") else "it needs the right to create namespaces"


def amd64() -> str | None:
    return None if platform.machine() == "x86_64" else "it needs an amd64 host"


def cgroup_v1() -> str | None:
    return None if Path("/sys/fs/cgroup/memory/tasks").exists() else "it needs cgroup v1"


def device(path: str) -> Requirement:
    return lambda: None if Path(path).exists() else f"it needs {path}"


def program(name: str) -> Requirement:
    return lambda: None if shutil.which(name) else f"{name} is not installed"


def library(module: str, package: str) -> Requirement:
    return lambda: None if succeeds("pkg-config", "--exists", module) else f"{package} is not installed"


def binary(variable: str) -> Requirement:
    return lambda: None if shutil.which(os.environ.get(variable, "")) else f"{variable} names no program"


def commit(name: str) -> Requirement:
    return lambda: None if succeeds("git", "cat-file", "-e", name) else f"the git history lacks {name}"
