"""serial.py: the CPU time of the leader's serial thread, which limits write throughput on a large host.

Three members without TLS see eight processors (serial_cores.c). 1,000 clients write through all of them, so that
batches are as large as on a saturated leader. The serial thread is the leader's busiest one. Its time for one write
gives the ceiling, which is an estimate. etcd has no such thread, and is skipped.

Before that, one client alone creates values on the leader, which shows what an isolated request pays. A host's speed
drifts by more than that cost, so the clusters of all builds exist at the same time, and take turns of under a second.
"""

import json
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

from conditions import gateway
from kubebench import PEER, TOOLS
from launch.flags import initial_cluster, member_flags
from launch.ports import HOST, free_port
from launch.processes import Failure, Process, clean_environment, wait_until

WRITES = {"small": "put of 256 bytes", "new": "new value of 7 kB", "update": "update of 7 kB"}
MEASURES = {"serial": ("the leader's serial thread", "us"), "total": ("CPU, all members", "us"),
            "ceiling": ("estimated ceiling (higher is better)", "writes/s")}
ROWS = {f"{write}_{key}": (f"{name}: {title}", unit)
        for write, name in WRITES.items() for key, (title, unit) in MEASURES.items()}
ROWS["isolated"] = ("isolated new value of 7 kB: mean latency", "ms")
ROWS["isolated_total"] = ("isolated new value of 7 kB: CPU, all members", "us")
TURNS, WRITES_PER_TURN = 15, 400

Figures = dict[str, float]


def url(port: int) -> str:
    return f"http://{HOST}:{port}"


def thread_seconds(process: Process) -> dict[Path, float]:
    files = Path(f"/proc/{process.child.pid}/task").glob("*/schedstat")
    return {file: int(file.read_text().split()[0]) / 1e9 for file in files}


def generate(tool: str, arguments: str) -> str:
    """Runs a load generator. Both report failed requests only in their output."""
    done = subprocess.run([TOOLS / tool, *arguments.split()], capture_output=True, text=True, env=clean_environment())
    if done.returncode or "error" in done.stdout.lower():
        raise Failure(f"{tool} failed: {done.stdout[-500:]} {done.stderr[-500:]}")
    return done.stdout


class Cluster:
    """Three members, by client port. The stack ends them, and removes their data."""

    def __init__(self, stack: ExitStack, name: str, binary: Path, library: Path, work: Path) -> None:
        data = stack.enter_context(tempfile.TemporaryDirectory(dir=work))
        first = free_port(count=6)
        ports = range(first, first + 6, 2)
        cluster = initial_cluster((f"m{port}", url(port + 1)) for port in ports)
        self.members: dict[int, Process] = {}
        for port in ports:
            own = member_flags(f"m{port}", f"{data}/{port}", url(port), url(port + 1), cluster=cluster)
            self.members[port] = Process([binary, *own, "--election-timeout=3000"], work / f"{name}-{port}.log",
                                         environment=clean_environment() | {"LD_PRELOAD": str(library)}).start()
            stack.callback(self.members[port].kill)
        self.leader = wait_until(self.find_leader, "a leader", alive=self.members.values(),
                                 ignoring=(OSError, KeyError, Failure))
        self.shape = f"-pids {self.members[self.leader].child.pid} -size 7000"

    def find_leader(self) -> int | None:
        statuses = {port: gateway.call(port, "maintenance/status", {}) for port in self.members}
        return next((port for port, each in statuses.items() if each["leader"] == each["header"]["member_id"]), None)

    def cpu(self) -> float:
        return sum(map(Process.cpu, self.members.values()))

    def isolated(self) -> Figures:
        one = f"-endpoints {url(self.leader)} -clients 1 {self.shape}"
        began, cpu = time.monotonic(), self.cpu()
        generate("shapes", f"{one} -keys {WRITES_PER_TURN} load")
        figures = {"isolated": (time.monotonic() - began) / WRITES_PER_TURN * 1e3,
                   "isolated_total": (self.cpu() - cpu) / WRITES_PER_TURN * 1e6}
        if json.loads(generate("shapes", f"{one} delete"))["n"] != WRITES_PER_TURN:
            raise Failure("the isolated writes did not create all keys")
        return figures

    def saturated(self, scale: float) -> Figures:
        leader = self.members[self.leader]
        puts, objects = (max(2000, round(count * scale)) for count in (50_000, 15_000))
        everyone = f"--endpoints {','.join(map(url, self.members))} --clients 1000"
        figures = {}
        for write, count, tool, arguments in [
                ("small", puts, "benchmark",
                 f"put {everyone} --conns 6 --total {puts} --val-size 256 --key-space-size {puts} --sequential-keys"),
                ("new", objects, "shapes", f"{everyone} {self.shape} -keys {objects} load"),
                ("update", objects, "shapes", f"{everyone} {self.shape} -keys {objects} -ops {objects} update")]:
            threads, total = thread_seconds(leader), self.cpu()
            generate(tool, arguments)
            figures[f"{write}_total"] = (self.cpu() - total) / count * 1e6
            serial = max(seconds - threads.get(file, 0) for file, seconds in thread_seconds(leader).items())
            figures |= {f"{write}_serial": serial / count * 1e6, f"{write}_ceiling": count / serial}
        if self.find_leader() != self.leader:
            raise Failure("the leader changed during the run")
        return figures


def measure(servers: dict[str, Path], repeats: int, scale: float, work: Path) -> Iterator[tuple[str, Figures]]:
    builds, library = {name: binary for name, binary in servers.items() if name != PEER}, work / "serial_cores.so"
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("serial_cores.c")],
                   check=True)
    for _ in range(repeats):
        with ExitStack() as stack:
            clusters = {name: Cluster(stack, name, binary, library, work) for name, binary in builds.items()}
            turns = [{name: cluster.isolated() for name, cluster in clusters.items()} for _ in range(TURNS)]
        for name, binary in builds.items():
            with ExitStack() as stack:
                figures = Cluster(stack, name, binary, library, work).saturated(scale)
            yield name, figures | {row: statistics.median(turn[name][row] for turn in turns) for row in turns[0][name]}
