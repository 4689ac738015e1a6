#!/usr/bin/env python3
"""counts.py: counts thread wakeups, system calls and peer messages per isolated request.
Belongs here: the counters and their table. Never here: times, which the tracing distorts (bench.py).

One client sends requests to a follower of three members with TLS. Counts are summed over the members, and those
of the idle cluster are subtracted. It needs root, perf, ss and the tools of setup.sh.
"""

import argparse
import json
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from kubebench import BUILD, HERE, TOOLS, program

COUNTERS = ["wakeups", "system calls", "messages"]
SYSTEM_CALL = "raw_syscalls:sys_enter"


def output(*command: object) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"counts: {command[0]} failed: {done.stderr or done.stdout}")
    return done.stdout


def total(pattern: str, text: str) -> int:
    if not (found := re.findall(pattern, text, re.MULTILINE)):
        sys.exit(f"counts: nothing matches {pattern} in: {text}")
    return sum(map(int, found))


class Cluster:
    """The running members of cluster.sh."""

    def __init__(self, directory: str) -> None:
        self.directory = Path(directory)
        settings = dict(re.findall(r"^(\w+)=(.*)", output(HERE / "cluster.sh", "env", "-d", directory), re.MULTILINE))
        self.endpoints, self.pids = settings["ENDPOINTS"], settings["PIDS"]
        self.tls = [f"--{flag}={directory}/tls/{name}"
                    for flag, name in (("cacert", "ca.pem"), ("cert", "client.pem"), ("key", "client.key"))]

    def followers(self) -> list[str]:
        status = output(TOOLS / "etcdctl", f"--endpoints={self.endpoints}", *self.tls, "endpoint", "status", "-wjson")
        return [member["Endpoint"] for member in json.loads(status)
                if member["Status"]["leader"] != member["Status"]["header"]["member_id"]]

    def wakeups(self) -> int:
        """Every voluntary context switch is a sleep, which ends with a wakeup."""
        threads = [path for pid in self.pids.split(",") for path in Path(f"/proc/{pid}/task").glob("*/status")]
        return total(r"^voluntary_ctxt_switches:\s+(\d+)", "".join(path.read_text() for path in threads))

    def messages(self) -> int:
        """TCP segments with data, in both directions. A peer port is the client port plus one."""
        ports = [int(endpoint.rpartition(":")[2]) + 1 for endpoint in self.endpoints.split(",")]
        return total(r"data_segs_(?:in|out):(\d+)", output("ss", "-tin", " or ".join(f"sport = :{p}" for p in ports)))

    def count(self, *command: object) -> tuple[list[int], float, str]:
        """The increase of COUNTERS while a command runs, its duration and its output."""
        calls = self.directory / "perf.csv"
        wakeups, messages, start = self.wakeups(), self.messages(), time.monotonic()
        text = output("perf", "stat", "-x,", "-e", SYSTEM_CALL, "-p", self.pids, "-o", calls, "--", *command)
        counts = [self.wakeups() - wakeups, total(rf"^(\d+),,{SYSTEM_CALL}", calls.read_text()),
                  self.messages() - messages]
        return counts, time.monotonic() - start, text


def measure(cluster: Cluster, requests: int, rate: int) -> dict[str, list[float]]:
    loads: dict[str, list[object]] = {
        "put": [TOOLS / "benchmark", "put", "--key-size=8", "--val-size=256"],
        "linearizable read": [TOOLS / "benchmark", "range", "k", "--consistency=l"],
        "watched update": [TOOLS / "loadgen", "watch-fanout", "--streams=1", "--watchers=1", "--putters=1", "--keys=1"],
    }
    followers = cluster.followers()
    client = [f"--endpoints={followers[0]}", *cluster.tls]
    output(TOOLS / "etcdctl", *client, "put", "k", "v" * 256)
    # A new leader broadcasts its first requests, and a new member fills a log segment in the background.
    output(*loads["put"], *client, "--total=100", "--rate=50")
    idle, idle_seconds, _ = cluster.count("sleep", 5)
    results = {}
    for name, load in loads.items():
        counts, seconds, text = cluster.count(
            *load, *client, "--conns=1", "--clients=1", f"--total={requests}", f"--rate={rate}")
        # perf does not return the load generator's exit status, and failed requests do not change that status.
        failed = re.search(r'Error distribution|"(errors|missing_events)":[1-9]', text)
        if failed or not re.search(r'Requests/sec|"ops"', text):
            sys.exit(f"counts: the workload '{name}' failed: {text}")
        results[name] = [(count - base * seconds / idle_seconds) / requests
                         for count, base in zip(counts, idle, strict=True)]
    if cluster.followers() != followers:
        sys.exit("counts: the leader changed")
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("servers", nargs="+", metavar="NAME=BIN", help="the servers to compare")
    parser.add_argument("-r", "--repeats", type=int, default=3, help="interleaved runs per median (default: 3)")
    parser.add_argument("-n", "--requests", type=int, default=250, help="requests per workload (default: 250)")
    parser.add_argument("--rate", type=int, default=50, help="maximum requests per second (default: 50)")
    args = parser.parse_intermixed_args()
    if min(args.repeats, args.requests, args.rate) <= 0:
        parser.error("--repeats, --requests and --rate must be positive")
    servers = {}
    for server in args.servers:
        name, _, binary = server.partition("=")
        if not name.isalnum() or not binary or name in servers:
            parser.error(f"{server}: expected NAME=BIN, with a unique name of letters and digits")
        servers[name] = program(binary)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    BUILD.mkdir(exist_ok=True)
    runs: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for name in list(servers) * args.repeats:
        with tempfile.TemporaryDirectory(dir=BUILD) as directory:
            try:
                output(HERE / "cluster.sh", "start", "-d", directory, "-n", 3, "-t", "-s", "-b", servers[name])
                for workload, counts in measure(Cluster(directory), args.requests, args.rate).items():
                    for counter, count in zip(COUNTERS, counts, strict=True):
                        runs[f"{workload}: {counter}"][name].append(count)
            finally:
                output(HERE / "cluster.sh", "wipe", "-d", directory)
    rows = [["per request", *servers], ["---"] * (1 + len(servers))]
    rows += [[title, *(f"{statistics.median(row[name]):.1f}" for name in servers)] for title, row in runs.items()]
    print("\n".join(f"| {' | '.join(row)} |" for row in rows))


if __name__ == "__main__":
    try:
        main()
    except OSError as error:
        sys.exit(f"counts: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
