"""rig.py: the three members of a cell, with mTLS and a namespace each, and the threads and processes around them.

Belongs here: starting, restarting and removing them. Never here: faults (faults.py), or the order of a run (cell.py).
"""

from __future__ import annotations

import random
import shutil
import ssl
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import IO

import grpc

from availability.events import DEADLINE_SECONDS, Record
from cluster import Cluster, Member, wait_until
from launch.certs import make_cluster_certificates
from launch.processes import Process
from server import HOST

RESTART_SECONDS = 5  # RestartSec of the packages' units.


class Rig:
    """The member `sick` gets the fault, and `healthy` is never involved. `cleanup` removes everything."""

    def __init__(self, cleanup: ExitStack, logs: Path, fast_failover: bool) -> None:
        self.cleanup, self.logs, self.record = cleanup, logs, Record()
        cleanup.callback(self.record.save, logs / "events.jsonl")
        self.folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="martlet-availability-")))
        self.cluster = Cluster(3, network=True, start=False, fast_failover=fast_failover)
        cleanup.callback(self.cluster.close)
        assert self.cluster.network
        self.network, self.members = self.cluster.network, self.cluster.members
        self.sick, self.other, self.healthy = self.members
        # The certificates name the addresses, which are known only now; the last three are for a source.
        pairs = make_cluster_certificates(self.folder / "tls", [HOST, *map(self.network.host, range(6))])
        self.certificates = self.cluster.certificates = pairs
        for member in self.members:
            member.certificates = pairs
            member.server_pair, member.peer_pair = (pair.copy_to(member.folder) for pair in (pairs.server, pairs.peer))
        for member in self.members:
            member.initial_cluster = self.cluster.initial_cluster()
            member.log_path.touch()
            cleanup.callback(shutil.copy, member.log_path, logs / f"{member.name}.log")
        self.local_url = f"https://{HOST}:{self.sick.port}"
        self.sick.flags.append(f"--listen-client-urls={self.sick.url},{self.local_url}")
        self.tls = ssl.create_default_context(cafile=pairs.ca)
        self.tls.load_cert_chain(pairs.client.cert, pairs.client.key)
        self.closing = threading.Event()
        self._exited: dict[Member, float] = {}
        self._failures: list[Exception] = []
        self._processes: list[Process] = []

    def start(self) -> None:
        for member in self.members:
            member.start(wait=False)
        self.cluster.wait_agreed(self.members)

    def supervise(self) -> None:
        """Restarts members as systemd does. Fails if a client has died, whose silence would look like success."""
        if self._failures:
            raise self._failures[0]
        for process in self._processes:
            process.check()
        for member in self.members:
            if member.running or member.awaited:
                continue
            if member not in self._exited:
                self._exited[member] = time.time()
                self.record.add(f"{member.name} exit", time.time(), error=member.log_tail(1))
            elif time.time() > self._exited[member] + RESTART_SECONDS:
                del self._exited[member]
                member.start(wait=False)

    def wait(self, condition: Callable[[], object], what: str, seconds: float = 60) -> None:
        def holds() -> object:
            self.supervise()
            return condition()
        wait_until(holds, what, seconds)

    def in_background(self, work: Callable[[], object]) -> None:
        def run() -> None:
            try:
                work()
            except Exception as error:
                self._failures.append(error)
        threading.Thread(target=run, daemon=True).start()

    def repeat(self, work: Callable[[], object], pause: float) -> None:
        def loop() -> None:
            while not self.closing.wait(pause):
                work()
        self.cleanup.callback(self.closing.set)
        self.in_background(loop)

    def launch(self, name: str, command: list[str]) -> IO[bytes]:
        """Starts a client that must not exit, and returns its standard output."""
        process = Process(command, self.logs / f"{name}.log", environment={"PATH": "/usr/bin:/bin", "GOGC": "400"},
                          has_session=False).start(pipes_output=True)
        self.cleanup.callback(process.kill)
        self._processes.append(process)
        assert process.child.stdout
        return process.child.stdout

    def write_until(self, is_enough: Callable[[int], bool]) -> int:
        """Writes at most 20 incompressible values of 1 MiB per second, and returns their number."""
        count = 0

        def write() -> bool:
            nonlocal count
            with suppress(grpc.RpcError):  # The leader may be failing.
                client.put(b"/bulk/%d" % count, random.randbytes(1 << 20))
                count += 1
            return is_enough(count)
        with self.cluster.connect(self.healthy, DEADLINE_SECONDS) as client:
            self.wait(write, "enough is written", 240)
        return count
