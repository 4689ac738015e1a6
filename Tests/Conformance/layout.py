"""layout.py: what the tests of data directories share: starts that serve or refuse, mounts, and listings.

Belongs here: running a server on a directory and looking at files. Never here: expectations.
"""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from client import Client
from migration import tool
from server import Server, binary

STORE = Path("member/martlet")


def write(server: Server, value: bytes, *, etcd: bool = False, kill: bool = False) -> None:
    """Starts Martlet or etcd, puts the key k, and ends the process."""
    server.executable = tool("etcd-3.5") if etcd else binary()
    server.start()
    with Client(server.endpoint) as client:
        client.put(b"k", value)
    server.kill() if kill else server.stop()


def served(server: Server, *, etcd: bool = False) -> bytes | None:
    """The value of k that a start serves."""
    server.executable = tool("etcd-3.5") if etcd else binary()
    server.start()
    with Client(server.endpoint) as client:
        found = client.get(b"k")
    server.stop()
    return bytes(found.value) if found else None


def refusal(server: Server) -> str:
    """The last log line of a start that has to exit with status 1 and leave the data directory as it was."""
    before = listing(server.data_dir)
    server.executable = binary()
    server.start(wait=False)
    assert server.wait_exit() == 1, server.log()
    assert listing(server.data_dir) == before
    return str(server.log_tail(1))


def etcd_refuses(server: Server, release: str = "3.5") -> bool:
    """Whether etcd exits on the server's directory without changing it."""
    before = listing(server.data_dir)
    server.executable = tool(f"etcd-{release}")
    server.start(wait=False)
    return bool(server.wait_exit() != 0) and listing(server.data_dir) == before


def roll_back(server: Server) -> None:
    """Runs the rollback command that the last start has logged."""
    lines = [json.loads(line) for line in server.log().splitlines() if "this command rolls back" in line]
    subprocess.run(lines[-1]["command"], shell=True, check=True, cwd=server.folder)


def listing(folder: Path) -> dict[str, str]:
    """Every name below a folder with its link target, or its size and a digest of its first bytes."""
    found = {}
    for path in folder.rglob("*"):
        if path.is_symlink():
            found[str(path)] = os.readlink(path)
        elif path.is_file() and path.name != "LOCK":
            with path.open("rb") as file:
                found[str(path)] = f"{path.stat().st_size} {hashlib.sha256(file.read(1 << 20)).hexdigest()}"
        else:
            found[str(path)] = ""
    return found


@contextmanager
def mounted(source: Path, target: Path, *, read_only: bool = False) -> Iterator[None]:
    """A bind mount, in the mount namespace that as_root.sh makes."""
    source.mkdir(parents=True, exist_ok=True)
    target.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mount", "--bind", *(["-o", "ro"] if read_only else []), source, target], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", target], check=True)
