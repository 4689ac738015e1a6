"""bystander.py: a modest client in its own process, with small puts and a lease on each member.

Belongs here: that client, and reading what it observed. Never here: which waits are excused (report.py).
It prints one line of JSON per observation, and exits when its standard input closes.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

import grpc

from client import Client, KeepAliveStream
from cluster import OPTIONS
from greedy.report import Report

LEASE_SECONDS = 10
PUT_INTERVAL, KEEPALIVE_INTERVAL = 0.05, 0.5


class Bystander:
    """The generator's end of the process."""

    def __init__(self, endpoints: dict[str, str], report: Report) -> None:
        self.report = report
        self.process = subprocess.Popen(
            [sys.executable, "-m", "greedy.bystander", json.dumps(endpoints)], cwd=Path(__file__).parents[1],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0)
        if not self.process.stdout.readline():
            raise SystemExit("the bystander did not start")
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self) -> None:
        for line in self.process.stdout:
            kind, what, start, end = json.loads(line)
            if kind == "wait":
                self.report.bystander_wait(what, start, end)
            else:
                self.report.finding("lease lost", what, start, end)

    def close(self) -> None:
        self.process.stdin.close()
        if status := self.process.wait():
            self.report.finding("generator", f"the bystander exited with status {status}")
        self.reader.join()


def _emit(kind: str, what: str, start: float) -> None:
    # One write, so that the lines of threads do not mix. All processes share the monotonic clock.
    os.write(1, json.dumps([kind, what, start, time.monotonic()]).encode() + b"\n")


class _Session:
    """The calls through one member. A wait lasts from the first attempt until one succeeds."""

    def __init__(self, name: str, endpoint: str) -> None:
        self.name = name
        self.client = Client(endpoint, options=OPTIONS)
        self.lease = self.client.grant(LEASE_SECONDS).ID
        self.renewed = time.monotonic()
        self.stream: KeepAliveStream | None = None
        self.waiting: dict[str, float] = {}

    def put(self) -> None:
        self.client.put(f"/bystander/{self.name}".encode(), b"%f" % time.monotonic())

    def keepalive(self) -> None:
        self.lease = self.lease or self.client.grant(LEASE_SECONDS).ID
        stream, self.stream = self.stream or self.client.keepalive(), None
        try:
            ttl = stream.ping(self.lease).TTL
        except BaseException:
            stream.close()
            raise
        if ttl <= 0:
            _emit("lost", f"the bystander's lease on {self.name}", self.renewed)
            self.lease = 0
        self.stream, self.renewed = stream, time.monotonic()

    def repeat(self, call: Callable[[], None], interval: float) -> None:
        what = f"{call.__name__} through {self.name}"
        while True:
            self.waiting.setdefault(what, time.monotonic())
            try:
                call()
                _emit("wait", what, self.waiting.pop(what))
            except (grpc.RpcError, EOFError, TimeoutError):
                pass
            time.sleep(interval if what not in self.waiting else 0.05)


def _main() -> None:
    threading.excepthook = lambda failure: (sys.excepthook(*failure[:3]), os._exit(1))
    sessions = [_Session(name, endpoint) for name, endpoint in json.loads(sys.argv[1]).items()]
    print("ready", flush=True)
    for session in sessions:
        for work in ((session.put, PUT_INTERVAL), (session.keepalive, KEEPALIVE_INTERVAL)):
            threading.Thread(target=session.repeat, args=work, daemon=True).start()
    sys.stdin.read()
    for session in sessions:
        for what, start in list(session.waiting.items()):
            _emit("wait", what, start)
    os._exit(0)


if __name__ == "__main__":
    _main()
