#!/usr/bin/env python3
"""standby_impact.py: measures how much a standby delays a small writer on the etcd that it follows.
Belongs here: the latency of the source's clients. Never here: lag, faults and promotion (standby.py).

One etcd has 1 GB of live pods on a disk, with fsync. The writer is a process that sends 100 puts per second, one at a
time. Phases:

  copy           the first copy
  comparison     the first comparison, or its first --seconds
  reconnections  ten restarts of the standby, which also restart that comparison if it is unfinished
  catch-up       the standby returns after 100,000 revisions, and must get all of them
  full           the standby reaches its quota, and stays full for --seconds

A phase's baseline is the nearest window without a standby. It has the same length, because the longest wait grows with
the length. The exit status is 1 if a phase did not happen, or a put failed.

A standby normally has its own host. So it gets only the CPU time that etcd and the writer leave, and has its data and
TMPDIR on a tmpfs. (An etcd that is pinned to a single core delays the writer with each garbage collection.) Needs
root, ip, chrt, two cores and about 8 GB of memory, and runs in network and mount namespaces of its own.
"""
import argparse
import collections
import gc
import importlib
import itertools
import json
import multiprocessing
import os
import random
import shutil
import signal
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import kubeload
from kubeload import say, sh, wait_for
from launch.flags import member_flags
from launch.processes import Process
from standby import require, selection

# Neither has type annotations.
grpc: Any = importlib.import_module("grpc")
rpc: Any = importlib.import_module("rpc")

PHASES = ("copy", "comparison", "reconnections", "catch-up", "full")
ETCD_PORT, STANDBY_PORT = 12379, 22379
PUT_INTERVAL = 0.01
RECONNECTIONS = 10
FOLLOWING, STOPPED = 2, 3
# The limit of each wait and call, in seconds.
TIMEOUT = 300
COMPARED = "martlet_standby_compared_timestamp_seconds"
SENT = "etcd_network_client_grpc_sent_bytes_total"


def connect(port: int) -> Any:
    return grpc.insecure_channel(f"127.0.0.1:{port}", [*rpc.MAXMSG, ("grpc.enable_http_proxy", 0)])


def send(call: Any, requests: Iterable[bytes], in_flight: int) -> None:
    pending: collections.deque[Any] = collections.deque()
    for request in requests:
        pending.append(call.future(request, timeout=TIMEOUT))
        if len(pending) >= in_flight:
            pending.popleft().result()
    for future in pending:
        future.result()


def write(samples: Path, etcd_pid: int) -> None:
    """The writer; records the start and the latency of each put, and etcd's CPU time after it."""
    gc.disable()
    put, rng = connect(ETCD_PORT).unary_unary(rpc.PUT), random.Random(1)
    with samples.open("w", buffering=1) as out:
        while True:
            request = rpc.put_request(b"/writer", rng.randbytes(500))
            start = time.monotonic()
            put(request, timeout=TIMEOUT)
            latency = time.monotonic() - start
            out.write(f"{start} {latency} {time.clock_gettime((~etcd_pid << 3) | 2)}\n")  # as in Process.cpu
            time.sleep(max(0, start + PUT_INTERVAL - time.monotonic()))


class Pods:
    """Keys and values of about 2.5 kB; no two values are equal."""

    def __init__(self, megabytes: int) -> None:
        self.rng = random.Random(1)
        pods = (kubeload.pod(f"pod-{n}", n % 60) | kubeload.pod_status(f"pod-{n}", n % 60, 2) for n in range(600))
        self.bodies = [json.dumps(pod).encode() for pod in pods]
        self.count = megabytes * 10**6 * len(self.bodies) // sum(map(len, self.bodies))

    def key(self, n: int) -> bytes:
        return b"/registry/pods/team-%03d/pod-%08d" % (n // 1000, n)

    def put(self, n: int) -> Any:
        return rpc.put_request(self.key(n), self.rng.randbytes(32).hex().encode() + self.bodies[n % len(self.bodies)])

    def transactions(self) -> Iterator[bytes]:
        for first in range(0, self.count, 100):
            yield b"".join(rpc.fbytes(2, rpc.fbytes(2, self.put(n))) for n in range(first, self.count)[:100])


class Server(Process):
    def __init__(self, program: Path, port: int, is_idle: bool, data: Path, log: Path, *flags: str) -> None:
        self.port, client, peer = port, f"http://127.0.0.1:{port}", f"http://127.0.0.1:{port + 1}"
        # The scheduler weighs whole sessions first, if it groups processes by them.
        idle = ["sh", "-c", '[ ! -e "$0" ] || echo 19 >"$0"; exec chrt --idle 0 "$@"', "/proc/self/autogroup"]
        super().__init__([*(idle if is_idle else []), program,
                          *member_flags("m", data, client, peer, cluster=f"m={peer}"), *flags], log)

    def metrics(self) -> dict[str, float]:
        require(self.child.poll() is None, f"a server has exited: see {self.log}")
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://127.0.0.1:{self.port}/metrics", timeout=60) as response:
            return kubeload.parse_metrics(response.read().decode(), ("etcd_", "grpc_server_started", "martlet_"))

    def calls(self, method: str) -> int:
        return int(sum(n for name, n in self.metrics().items() if f'grpc_method="{method}"' in name))

    def call(self, method: str, request: bytes = b"") -> Any:
        with connect(self.port) as channel:
            return rpc.decode(channel.unary_unary(method)(request, timeout=TIMEOUT))

    def revision(self) -> int:
        return int(rpc.one(rpc.decode(self.call(rpc.STATUS)[1][0]), 3))

    def is_full(self) -> bool:
        return any(b"NOSPACE" in error for error in self.call(rpc.STATUS).get(8, []))

    def send(self, method: str, requests: Iterable[bytes], in_flight: int) -> None:
        with connect(self.port) as channel:
            send(channel.unary_unary(method), requests, in_flight)


@dataclass
class Window:
    phase: str
    start: float
    seconds: float
    # When the baseline starts.
    baseline: float | None = None


@dataclass
class Result:
    puts: int
    p99: float
    longest: float
    cpu: float


class Bench:
    def __init__(self, args: argparse.Namespace, work: Path, stack: ExitStack) -> None:
        self.args, self.pods = args, Pods(args.size)
        self.windows: list[Window] = []
        require(len(os.sched_getaffinity(0)) >= 2, "this needs two cores")
        require(sh("stat", "--file-system", "--format=%T", work).strip() != "tmpfs", "--directory must be on a disk")
        (memory := work / "memory").mkdir()
        sh("mount", "-t", "tmpfs", "-o", "size=90%", "tmpfs", memory)
        stack.callback(sh, "umount", "--lazy", memory)
        os.environ["TMPDIR"] = str(memory)
        self.etcd = Server(args.store, ETCD_PORT, False, work / "etcd", work / "etcd.log",
                           f"--quota-backend-bytes={8 << 30}", "--snapshot-count=10000")  # the latter as kubeadm
        self.standby = Server(args.martlet, STANDBY_PORT, True, memory / "standby", work / "standby.log",
                              f"--martlet-standby-of=http://127.0.0.1:{ETCD_PORT}")
        stack.callback(self.etcd.start().kill)
        stack.callback(self.standby.kill)
        wait_for("leader", lambda: self.etcd.metrics()["etcd_server_is_leader"], 60)
        self.etcd.send("/etcdserverpb.KV/Txn", self.pods.transactions(), 4)
        size = self.etcd.metrics()["etcd_mvcc_db_total_size_in_bytes"]
        say(f"etcd has {self.pods.count} pods of {args.size} MB in a database of {size / 1e6:.0f} MB")
        self.samples = memory / "samples"
        self.writer = multiprocessing.get_context("spawn").Process(
            target=write, args=(self.samples, self.etcd.child.pid))
        self.writer.start()
        stack.callback(self.writer.kill)
        wait_for("first put", lambda: self.samples.stat().st_size, 60)
        self.settle()

    def settle(self) -> None:
        """Keeps the aftermath of a bulk load out of the next window."""
        sh("sync", "--file-system", self.etcd.log)
        time.sleep(3)

    @contextmanager
    def window(self, phase: str) -> Iterator[None]:
        start = time.monotonic()
        yield
        if phase in self.args.only:
            self.windows.append(Window(phase, start, time.monotonic() - start))

    def rest(self) -> None:
        """Stops the standby, and takes the baselines that are missing."""
        self.stop_standby()
        time.sleep(1)
        start, pending = time.monotonic(), [w for w in self.windows if w.baseline is None]
        for window in pending:
            window.baseline = start
        time.sleep(max((window.seconds for window in pending), default=0))

    def stop_standby(self) -> None:
        self.standby.child.terminate()
        self.standby.child.wait(TIMEOUT)

    def wait_following(self, revision: int) -> None:
        def follows() -> bool:
            metrics = self.standby.metrics()
            require(metrics["martlet_standby_phase"] != STOPPED, f"the standby has stopped: see {self.standby.log}")
            return (metrics["martlet_standby_phase"] == FOLLOWING
                    and metrics["etcd_debugging_mvcc_current_revision"] >= revision)
        wait_for(f"revision {revision} on the standby", follows, TIMEOUT)

    def start_standby(self) -> None:
        """Returns when the standby has a write that etcd got after the standby began to follow."""
        revision = self.etcd.revision()
        self.standby.start()
        self.wait_following(revision)
        self.wait_following(self.etcd.revision() + 1)

    def copy(self) -> None:
        # The copy is usually shorter than this; otherwise its baseline comes later.
        seconds = 3 * self.args.seconds if "copy" in self.args.only else 0
        time.sleep(seconds)
        revision = self.etcd.revision()
        with self.window("copy"):
            self.standby.start()
            self.wait_following(revision)
        for window in self.windows:
            window.baseline = window.start - window.seconds if window.seconds <= seconds else None
        sent = self.etcd.metrics()[SENT]
        require(self.etcd.calls("Snapshot") > 0 and sent > self.args.size * 1e6, "etcd has sent no snapshot")
        say(f"copy: etcd sent {sent / 1e6:.0f} MB")

    def comparison(self) -> None:
        require(not self.standby.metrics()[COMPARED], "the comparison ended before its window: raise --size")
        before, revision = self.etcd.metrics()[SENT], self.etcd.revision()
        with self.window("comparison"):
            end = time.monotonic() + self.args.seconds
            wait_for("comparison", lambda: time.monotonic() > end or self.standby.metrics()[COMPARED],
                     self.args.seconds + 60)
        metrics, sent = self.standby.metrics(), self.etcd.metrics()[SENT] - before
        # The watch and the probes account for less than 0.1 MB/s.
        require(bool(metrics[COMPARED]) or sent > 0.5e6 * self.args.seconds, "the standby did not compare")
        require(metrics["martlet_standby_phase"] == FOLLOWING and self.standby.revision() > revision,
                "the standby did not follow during the comparison")
        say(f"comparison: etcd sent {sent / 1e6:.0f} MB; it {'has ended' if metrics[COMPARED] else 'continues'}")

    def reconnections(self) -> None:
        self.wait_following(self.etcd.revision())
        watches, snapshots = self.etcd.calls("Watch"), self.etcd.calls("Snapshot")
        with self.window("reconnections"):
            for _ in range(RECONNECTIONS):
                self.stop_standby()
                self.start_standby()
                time.sleep(1)
        watches, snapshots = self.etcd.calls("Watch") - watches, self.etcd.calls("Snapshot") - snapshots
        require(watches >= RECONNECTIONS, f"the standby opened only {watches} watches")
        say(f"reconnections: {watches} watches and {snapshots} snapshots")

    def catch_up(self) -> None:
        # A small --size must not make the backlog one that a watch can take.
        count, first = max(5000, 100 * self.args.size), self.etcd.revision()
        self.etcd.send(rpc.PUT, (self.pods.put(n % self.pods.count) for n in range(count)), 200)
        self.settle()
        last, snapshots = self.etcd.revision(), self.etcd.calls("Snapshot")
        require(last - first >= count, "the backlog is too small")
        with self.window("catch-up"):
            self.start_standby()
        metrics = self.standby.metrics()
        require(not metrics.get("martlet_standby_gap_timestamp_seconds")
                and metrics["etcd_debugging_mvcc_compact_revision"] <= 1, "the catch-up has left a gap")
        for revision in range(first, last, count // 20):
            # The pods that were being updated then, and the writer's key.
            n = (revision - first) * count // (last - first) % self.pods.count
            for keys in ((self.pods.key(max(0, n - 500)), self.pods.key(n + 500)), (b"/writer",)):
                request = rpc.range_request(*keys, serializable=True) + rpc.fint(4, revision)
                require(self.standby.call(rpc.RANGE, request)[2] == self.etcd.call(rpc.RANGE, request)[2],
                        f"revision {revision} differs after the catch-up")
        say(f"catch-up: over {last - first} revisions without a gap, with {self.etcd.calls('Snapshot') - snapshots} "
            "snapshots")

    def full(self) -> None:
        if self.standby.child.poll() is not None:
            self.start_standby()
        # The writer fills the rest within seconds.
        quota = int(self.standby.metrics()["etcd_mvcc_db_total_size_in_use_in_bytes"]) + 200_000
        self.stop_standby()
        self.standby.command.append(f"--quota-backend-bytes={quota}")
        with self.window("full"):
            self.standby.start()
            wait_for("standby", self.standby.metrics, TIMEOUT)
            wait_for("NOSPACE alarm", self.standby.is_full, TIMEOUT)
            revision = self.etcd.revision()
            time.sleep(self.args.seconds)
        lag = self.etcd.revision() - self.standby.revision()
        require(self.standby.is_full() and lag > (self.etcd.revision() - revision) / 2 > 0,
                "the standby did not stay full while etcd was written")
        say(f"full: the standby has a NOSPACE alarm, and lacks {lag} revisions")

    def run(self) -> None:
        self.copy()
        groups: list[dict[str, Callable[[], None]]] = [
            {"comparison": self.comparison, "reconnections": self.reconnections},
            {"catch-up": self.catch_up, "full": self.full}]
        for group in groups:
            for phase, action in group.items():
                if phase in self.args.only:
                    action()
            self.rest()

    def report(self) -> None:
        # A put that is under way belongs to the last window.
        size = self.samples.stat().st_size
        wait_for("next put", lambda: self.samples.stat().st_size > size or not self.writer.is_alive(), TIMEOUT)
        require(self.writer.is_alive(), "a put of the writer has failed")
        samples = [tuple(map(float, line.split())) for line in self.samples.read_text().splitlines()[:-1]]

        def result(start: float, seconds: float) -> Result:
            inside = [s for s in samples if s[0] + s[1] >= start and s[0] < start + seconds]
            waits = [1000 * s[1] for s in inside]
            cpu = sum(later[2] - earlier[2] for earlier, later in itertools.pairwise(inside))
            return Result(len(waits), kubeload.quantile(waits, 0.99) or 0, max(waits), cpu)
        print("\nEach cell has the result with a standby, and then the baseline.\n\n"
              "| phase | seconds | puts | p99, ms | longest wait, ms | etcd's CPU, s |\n" + "|---" * 6 + "|")
        for window in self.windows:
            assert window.baseline is not None
            ours, alone = result(window.start, window.seconds), result(window.baseline, window.seconds)
            print(f"| {window.phase} | {window.seconds:.0f} | {ours.puts} / {alone.puts} "
                  f"| {ours.p99:.1f} / {alone.p99:.1f} = {ours.p99 / alone.p99:.2f} "
                  f"| {ours.longest:.1f} / {alone.longest:.1f} = {ours.longest / alone.longest:.2f} "
                  f"| {ours.cpu:.2f} - {alone.cpu:.2f} = {ours.cpu - alone.cpu:+.2f} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, text in (("store", "etcd 3.5 or later"), ("martlet", "the standby")):
        parser.add_argument(f"--{name}", type=Path, required=True, help=text)
    parser.add_argument("--size", type=int, default=1000, help="MB of live data; scales the catch-up too (1000)")
    parser.add_argument("--seconds", type=int, default=30, help="length of the phases comparison and full (30)")
    parser.add_argument("--only", type=selection(PHASES), default=PHASES, help="comma-separated phases (all)")
    parser.add_argument("--directory", type=Path, default=Path("/var/tmp"), help="for etcd's data and logs (/var/tmp)")
    args = parser.parse_args()
    if min(args.size, args.seconds) < 1:
        parser.error("--size and --seconds must be at least 1")
    if not os.environ.get("KUBELOAD_INSIDE"):
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv],
                   os.environ | {"KUBELOAD_INSIDE": "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    sh("ip", "link", "set", "lo", "up")
    work = Path(tempfile.mkdtemp(prefix="martlet-standby-impact-", dir=args.directory)).resolve()
    say(f"{sh(args.store, '--version').splitlines()[0]}; after a failure, the logs stay in {work}")
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, work / "etcd", ignore_errors=True)
        bench = Bench(args, work, stack)
        bench.run()
        bench.report()
    shutil.rmtree(work)


if __name__ == "__main__":
    main()
