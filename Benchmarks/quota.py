#!/usr/bin/env python3
"""quota.py: what quota rules cost one member: instructions per put, and other writes while a new rule is counted.

Instructions are counted by callgrind in all threads, because the differences are below the noise of CPU times.
"""
import argparse
import importlib
import json
import random
import re
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from launch.flags import member_flags
from launch.ports import HOST, free_port
from launch.processes import Process, wait_until

# Neither has type annotations.
grpc: Any = importlib.import_module("grpc")
rpc: Any = importlib.import_module("rpc")

PREFIXES = [f"/registry/resource{number}/" for number in range(100)]
RULES = {
    "no rule": [],
    "100 rules": [[prefix] for prefix in PREFIXES],
    "1 rule, 100 children": [["/registry/", "--each-child"]],
}
VALUE = random.Random(1).randbytes(256)


class Node:
    def __init__(self, program: str, url: str, pid: int, channel: Any) -> None:
        self.program, self.url, self.pid = program, url, pid
        self.put, self.txn = channel.unary_unary(rpc.PUT), channel.unary_unary("/etcdserverpb.KV/Txn")

    def quota(self, *arguments: str) -> str:
        return subprocess.check_output([self.program, "quota", *arguments, f"--endpoints={self.url}"], text=True)

    def wait_counted(self) -> None:
        while any(rule["counting"] for rule in json.loads(self.quota("list", "--format=json"))["rules"]):
            time.sleep(0.1)


@contextmanager
def running(program: str, work: str, *wrapper: str) -> Iterator[Node]:
    url, peer = (f"http://{HOST}:{free_port()}" for _ in range(2))
    process = Process([*wrapper, program, *member_flags("m", f"{work}/data", url, peer), "--log-level=error"],
                      Path(work, "member.log"), has_session=False).start()
    try:
        with grpc.insecure_channel(url.removeprefix("http://")) as channel:
            wait_until(grpc.channel_ready_future(channel).done, "the member serves", 120, alive=[process])
            yield Node(program, url, process.child.pid, channel)
    finally:
        process.kill()


def random_puts(rng: random.Random, count: int, keys: int) -> list[bytes]:
    return [rpc.put_request(f"{rng.choice(PREFIXES)}default/object-{rng.randrange(keys // 100)}".encode(), VALUE)
            for _ in range(count)]


def instructions(program: str, rules: list[list[str]], puts: int) -> list[float]:
    """Instructions per put, with one put at a time and with 64."""
    with ExitStack() as stack:
        name = stack.enter_context(tempfile.TemporaryDirectory())
        # Debian 12's valgrind cannot read Swift's debug information.
        subprocess.run(["strip", "--strip-debug", "-o", f"{name}/martlet", program], check=True)
        callgrind = ["valgrind", "-q", "--tool=callgrind", f"--callgrind-out-file={name}/out"]
        node = stack.enter_context(running(f"{name}/martlet", name, *callgrind))
        for rule in rules:
            node.quota("set", *rule, "--bytes=1GB", "--keys=1000000")
        if rules:
            node.wait_counted()
        rng, results = random.Random(2), []
        # The first round warms up.
        for part, width in enumerate((64, 1, 64), start=1):
            subprocess.run(["callgrind_control", "-z", str(node.pid)], check=True, capture_output=True)
            for _ in range(puts // width):
                for call in [node.put.future(request) for request in random_puts(rng, width, 10_000)]:
                    call.result()
            subprocess.run(["callgrind_control", "-d", str(node.pid)], check=True, capture_output=True)
            total = re.findall(r"(?m)^totals: (\d+)", Path(name, f"out.{part}").read_text())[0]
            results.append(int(total) / puts)
        return results[1:]


def latencies(node: Node, done: threading.Event) -> str:
    times = []
    while not done.is_set():
        began = time.monotonic()
        node.put(rpc.put_request(b"/other", VALUE))
        times.append(1000 * (time.monotonic() - began))
    percentiles = statistics.quantiles(times, n=100)
    return f"p50 {percentiles[49]:.1f} ms, p99 {percentiles[98]:.1f} ms, maximum {max(times):.0f} ms"


def counting(program: str, changes: int) -> None:
    with tempfile.TemporaryDirectory() as name, running(program, name) as node:
        rng = random.Random(3)
        for _ in range(changes // 100):
            # One key of each prefix, because a transaction may not put a key twice.
            keys = [f"{prefix}default/object-{rng.randrange(changes // 200)}".encode() for prefix in PREFIXES]
            node.txn(b"".join(rpc.fbytes(2, rpc.fbytes(2, rpc.put_request(key, VALUE))) for key in keys))
        time.sleep(5)
        done = threading.Event()
        threading.Timer(5, done.set).start()
        print(f"puts before the rule: {latencies(node, done)}")
        done.clear()

        def count() -> None:
            try:
                node.quota("set", "/registry/", "--each-child", "--bytes=25%")
                node.wait_counted()
            finally:
                done.set()
        began = time.monotonic()
        threading.Thread(target=count).start()
        print(f"puts during the count: {latencies(node, done)}")
        print(f"{changes} changes were counted in {time.monotonic() - began:.1f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("martlet")
    parser.add_argument("--old", help="an older release to compare with")
    parser.add_argument("--puts", type=int, default=4096, help="puts per count of instructions, a multiple of 64")
    parser.add_argument("--changes", type=int, default=2_000_000, help="the history for the new rule; 0 skips it")
    args = parser.parse_args()
    print(f"{'instructions per put':24}{'1 at a time':>14}{'64 at a time':>14}")
    cases = [("older release", args.old, RULES["no rule"])] if args.old else []
    for label, program, rules in cases + [(label, args.martlet, rules) for label, rules in RULES.items()]:
        counts = instructions(program, rules, args.puts)
        print(f"{label:24}" + "".join(f"{count:14,.0f}" for count in counts), flush=True)
    if args.changes:
        counting(args.martlet, args.changes)


if __name__ == "__main__":
    main()
