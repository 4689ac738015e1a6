"""releases.py: the older release that the upgrade tests run against.

Belongs here: finding its binary, and what it supports. Never here: tests.
"""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest


def older_release() -> Path:
    assert os.environ.get("MARTLET_OLD"), "MARTLET_OLD has to name the binary of an older release"
    return Path(os.environ["MARTLET_OLD"]).resolve()


def reads_version_2(release: Path) -> bool:
    """Whether it reads storage format 2 and layout 2, which were released together with `martlet format`."""
    result = subprocess.run([release, "format", "--help"], capture_output=True, text=True, check=False)
    return "usage: martlet format" in result.stdout


def has_health_reports(release: Path) -> bool:
    return subprocess.run([release, "status", "--help"], capture_output=True, check=False).returncode == 0


def has_restart_checks(release: Path) -> bool:
    result = subprocess.run([release, "status", "--help"], capture_output=True, text=True, check=False)
    return "--can-stop" in result.stdout


def moves_votes(release: Path) -> bool:
    result = subprocess.run([release, "--help"], capture_output=True, text=True, check=False)
    return "--martlet-voter-replacement-timeout" in result.stdout + result.stderr


def version_of(release: Path) -> tuple[int, ...]:
    said = subprocess.run([release, "--version"], capture_output=True, text=True, check=True).stdout
    return tuple(map(int, said.split()[2].split(".")))


def quota_help(release: Path) -> str:
    """The help of `martlet quota set`, which names the kinds of limits that the release has."""
    return subprocess.run([release, "quota", "set", "--help"], capture_output=True, text=True, check=False).stdout


def skip_unless_lacks_only_cluster_settings(release: Path) -> None:
    """Encrypted backups were released together with `martlet config`."""
    if not reads_version_2(release):
        pytest.skip("the older release needs another layout")
    result = subprocess.run([release, "config", "--help"], capture_output=True, text=True, check=False)
    if result.returncode == 0 and "martlet config set" in result.stdout:
        pytest.skip("the older release has cluster settings and encryption")


def skip_if_reads_version_2(release: Path) -> None:
    if reads_version_2(release):
        pytest.skip("the older release reads storage format 2 and layout 2")
