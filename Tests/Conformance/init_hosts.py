"""init_hosts.py: hosts that run members from the files of `martlet init`.

Belongs here: what several test files share. Never here: tests (test_init.py).
"""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from launch.network import Network
from server import binary


def files(folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Machines:
    """Hosts with their own network, /etc and /var/lib, on which members run as martlet.service runs them."""

    def __init__(self, folder: Path, count: int) -> None:
        self.folder, self.out, self.network = folder, folder / "out", Network()
        self.hosts = [self.network.host(self.network.add()) for _ in range(count)]
        self.processes: dict[int, subprocess.Popen] = {}

    def copy(self, number: int) -> None:
        shutil.copytree(self.out / f"n{number}", self.folder / f"host{number}/etc/martlet", dirs_exist_ok=True)
        (self.folder / f"host{number}/lib/martlet").mkdir(parents=True, exist_ok=True)

    def line(self, number: int, script: str) -> list[str]:
        root = self.folder / f"host{number}"
        mounts = f"mount -t overlay overlay -o lowerdir={root}/etc:/etc /etc; mount --bind {root}/lib /var/lib"
        return ["setpriv", "--pdeathsig=KILL", *self.network.launcher(number), "sh", "-euc", f"{mounts}; {script}"]

    def start(self, number: int) -> None:
        with open(self.folder / f"n{number}.log", "ab") as log:
            script = f"cd /etc/martlet; set -a; . ./martlet.env; exec {binary()}"
            self.processes[number] = subprocess.Popen(self.line(number, script), stdout=log, stderr=log)

    def stop(self, number: int) -> None:
        process = self.processes.pop(number)
        process.kill()
        process.wait()

    def run(self, number: int, words: str) -> subprocess.CompletedProcess[str]:
        """Runs martlet on a host, without any variables."""
        return subprocess.run(self.line(number, f"cd /; exec {binary()} {words}"), capture_output=True, text=True,
                              timeout=120)

    def client(self, name: str, *words: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["sh", "-c", f'. {self.out}/{name}/env; exec "$@"', "sh", *map(str, words)],
                              capture_output=True, text=True, timeout=120)

    def status(self) -> dict:
        return json.loads(self.client("admin", binary(), "status", "-f", "json").stdout)


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[Machines]:
    made = Machines(tmp_path, 4)
    try:
        yield made
    finally:
        for number in list(made.processes):
            made.stop(number)
        made.network.close()
        for log in tmp_path.glob("*.log"):
            print(log.name, *log.read_text().splitlines()[-15:], sep="\n")
