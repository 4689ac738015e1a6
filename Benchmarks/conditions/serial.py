"""serial.py: the CPU time of the leader's serial thread, which limits write throughput on a large host.

Three members without TLS have the seven event loops of a host with eight cores. 1,000 clients write through all of
them, so that batches are as large as on a saturated leader. The serial thread is the leader's busiest one. Its time
for one write gives the ceiling, which is an estimate. etcd has no such thread, and is skipped.
One client alone then creates values on the leader, which shows what an isolated request pays.
0.10.0 and earlier cannot be given more event loops, so on a small host they run with fewer.
"""

import http.client
import json
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

from kubebench import PEER, TOOLS
from launch.flags import initial_cluster, member_flags
from launch.processes import Failure, Process, clean_environment, wait_until

WRITES = {"small": "put of 256 bytes", "new": "new value of 7 kB", "update": "update of 7 kB"}
MEASURES = {"serial": ("the leader's serial thread", "us"), "total": ("CPU, all members", "us"),
            "ceiling": ("estimated ceiling (higher is better)", "writes/s")}
ROWS = {f"{write}_{key}": (f"{name}: {title}", unit)
        for write, name in WRITES.items() for key, (title, unit) in MEASURES.items()}
ROWS["isolated"] = ("isolated new value of 7 kB: mean latency", "ms")
MEMBERS = (1, 2, 3)
ISOLATED = 2000


def url(n: int, port: int = 2379) -> str:
    return f"http://127.0.0.{n}:{port}"


def find_leader() -> int | None:
    leader = None
    for n in MEMBERS:
        with closing(http.client.HTTPConnection(f"127.0.0.{n}", 2379, timeout=5)) as connection:
            connection.request("POST", "/v3/maintenance/status", "{}")
            status = json.load(connection.getresponse())
        if status["leader"] == status["header"]["member_id"]:
            leader = n
    return leader


def thread_seconds(process: Process) -> dict[Path, float]:
    files = Path(f"/proc/{process.child.pid}/task").glob("*/schedstat")
    return {file: int(file.read_text().split()[0]) / 1e9 for file in files}


def generate(tool: str, arguments: str) -> None:
    """Runs a load generator. Both report failed requests only in their output."""
    done = subprocess.run([TOOLS / tool, *arguments.split()], capture_output=True, text=True, env=clean_environment())
    if done.returncode or "error" in done.stdout.lower():
        raise Failure(f"{tool} failed: {done.stdout[-500:]} {done.stderr[-500:]}")


def load(members: dict[int, Process], scale: float) -> dict[str, float]:
    leader = wait_until(find_leader, "a leader", alive=members.values(), ignoring=(OSError, KeyError))
    puts, objects = (max(2000, round(count * scale)) for count in (50_000, 15_000))
    everyone = f"--endpoints {','.join(map(url, MEMBERS))} --clients 1000"
    shape = f"-pids {members[leader].child.pid} -size 7000"
    figures = {}
    for write, count, tool, arguments in [
            ("small", puts, "benchmark",
             f"put {everyone} --conns 6 --total {puts} --val-size 256 --key-space-size {puts} --sequential-keys"),
            ("new", objects, "shapes", f"{everyone} {shape} -keys {objects} load"),
            ("update", objects, "shapes", f"{everyone} {shape} -keys {objects} -ops {objects} update")]:
        threads, total = thread_seconds(members[leader]), sum(map(Process.cpu, members.values()))
        generate(tool, arguments)
        figures[f"{write}_total"] = (sum(map(Process.cpu, members.values())) - total) / count * 1e6
        serial = max(seconds - threads.get(file, 0) for file, seconds in thread_seconds(members[leader]).items())
        figures |= {f"{write}_serial": serial / count * 1e6, f"{write}_ceiling": count / serial}
    generate("shapes", f"-endpoints {url(leader)} {shape} delete")
    began = time.monotonic()
    generate("shapes", f"-endpoints {url(leader)} -clients 1 {shape} -keys {ISOLATED} load")
    figures["isolated"] = (time.monotonic() - began) / ISOLATED * 1000
    if find_leader() != leader:
        raise Failure("the leader changed during the run")
    return figures


def measure(servers: dict[str, Path], repeats: int, scale: float, work: Path) -> Iterator[tuple[str, dict[str, float]]]:
    cluster = initial_cluster((f"m{n}", url(n, 2380)) for n in MEMBERS)
    # A variable, which servers without this setting ignore.
    variables = clean_environment() | {"ETCD_MARTLET_CLIENT_LOOPS": "7"}
    for name, binary in [server for server in servers.items() if server[0] != PEER] * repeats:
        with tempfile.TemporaryDirectory(dir=work) as data, ExitStack() as running:
            members = {}
            for n in MEMBERS:
                own = member_flags(f"m{n}", f"{data}/m{n}", url(n), url(n, 2380), cluster=cluster)
                members[n] = Process([binary, *own, "--election-timeout=3000"], work / f"{name}-{n}.log",
                                     environment=variables).start()
                running.callback(members[n].kill)
            yield name, load(members, scale)
