"""quiet.py: the instructions per second of a follower in a quiet cluster.

One follower of three members without TLS runs under callgrind, which counts the user-space instructions of all its
threads. The cluster is idle for a minute. Then one client puts 256 bytes 20 times per second for half a minute, which
is about the write rate of a Kubernetes cluster of 120 nodes. The counts hardly depend on the host's load, so each
build runs once. etcd is skipped.
"""

import base64
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

from conditions import gateway
from kubebench import PEER
from launch.flags import initial_cluster, member_flags
from launch.ports import HOST, free_port
from launch.processes import Failure, Process, clean_environment, wait_until

ROWS = {"idle": ("idle follower", "thousand instructions/s"),
        "busy": ("follower at 20 puts per second", "thousand instructions/s")}
SETTLING_SECONDS, IDLE_SECONDS, BUSY_SECONDS = 15, 60, 30
PUTS_PER_SECOND, KEYS = 20, 120


def url(port: int) -> str:
    return f"http://{HOST}:{port}"


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def start(stack: ExitStack, binary: Path, work: Path) -> tuple[int, Process]:
    """Returns the client port of an ordinary member, and the follower whose instructions are counted."""
    # Debian 12's valgrind cannot read Swift's debug information.
    subprocess.run(["strip", "--strip-debug", "-o", work / "martlet", binary], check=True)
    first = free_port(count=6)
    cluster = initial_cluster((f"m{port}", url(port + 1)) for port in range(first, first + 6, 2))

    def member(port: int, *wrapper: str) -> Process:
        flags = member_flags(f"m{port}", f"{work}/{port}", url(port), url(port + 1), cluster=cluster)
        process = Process([*wrapper, work / "martlet", *flags, "--election-timeout=5000"], work / f"{port}.log",
                          environment=clean_environment()).start()
        stack.callback(process.kill)
        return process

    def wait_serving(port: int, alive: list[Process]) -> None:
        wait_until(lambda: gateway.call(port, "kv/range", {"key": encoded("k")}), "a member that serves", 120,
                   alive=alive, ignoring=(OSError, Failure))

    # These two elect a leader before the third starts.
    wait_serving(first, [member(first), member(first + 2)])
    follower = member(first + 4, "valgrind", "--tool=callgrind", "--fair-sched=yes",
                      f"--callgrind-out-file={work}/counts")
    wait_serving(first + 4, [follower])
    return first, follower


def write(port: int, seconds: float) -> None:
    began = time.monotonic()
    for number in range(round(seconds * PUTS_PER_SECOND)):
        gateway.call(port, "kv/put", {"key": encoded(f"k{number % KEYS}"), "value": encoded(f"{number:256}")})
        time.sleep(max(0, began + (number + 1) / PUTS_PER_SECOND - time.monotonic()))


def count(follower: Process, counts: Path, seconds: float, phase: Callable[[float], None]) -> float:
    """Thousands of instructions per second during the phase; callgrind writes them to `counts`."""
    pid = str(follower.child.pid)
    subprocess.run(["callgrind_control", "--zero", pid], check=True, capture_output=True)
    phase(seconds)
    subprocess.run(["callgrind_control", "--dump", pid], check=True, capture_output=True)
    return int(re.findall(r"(?m)^totals: (\d+)", counts.read_text(errors="replace"))[0]) / seconds / 1000


def run(binary: Path, scale: float, work: Path) -> dict[str, float]:
    work.mkdir()
    with ExitStack() as stack:
        port, follower = start(stack, binary, work)
        time.sleep(SETTLING_SECONDS)
        return {"idle": count(follower, work / "counts.1", IDLE_SECONDS * scale, time.sleep),
                "busy": count(follower, work / "counts.2", BUSY_SECONDS * scale, lambda seconds: write(port, seconds))}


def measure(servers: dict[str, Path], repeats: int, scale: float, work: Path) -> Iterator[tuple[str, dict[str, float]]]:
    for name, binary in servers.items():
        if name != PEER:
            yield name, run(binary, scale, work / name)
