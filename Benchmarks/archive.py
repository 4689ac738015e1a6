#!/usr/bin/env python3
"""archive.py: what continuous backup and its encryption cost, and how fast restore and undo are.

Belongs here: these measurements. Never here: the load (shapes/shapes.go), the clusters (cluster.sh).

    Benchmarks/archive.py MARTLET [--bucket s3://BUCKET/PREFIX]

For the cost, a cluster with the archive and one without run at the same time under the same fixed rate, so that both
meet the same noise. It needs `shapes` and `etcdctl` from setup.sh.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shlex
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOOLS = Path(os.environ.get("PEER_PREFIX", Path.home() / ".cache/etcd-peer")) / "bin"
# The size of a value, and the requests per second.
LOADS = ((256, 5000), (4700, 2000))
SECONDS = 20


def run(*command: object) -> str:
    """What a command prints on both streams."""
    return subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True).stdout


@contextmanager
def cluster(martlet: str, folder: Path, members: int, port: int, *flags: str) -> Iterator[dict[str, str]]:
    """The variables of a running cluster."""
    script = HERE / "cluster.sh"
    run(script, "start", "-d", folder, "-b", martlet, "-n", members, "-p", port, "--", *flags)
    try:
        yield dict(word.split("=", 1) for word in shlex.split(run(script, "env", "-d", folder)) if "=" in word)
    finally:
        run(script, "wipe", "-d", folder)


def archiving(folder: Path) -> tuple[str, ...]:
    return f"--martlet-backup-dir={folder}", "--martlet-backup-continuous"


def shapes(variables: dict[str, str], *arguments: object) -> subprocess.Popen[str]:
    command = [TOOLS / "shapes", "-endpoints", variables["ENDPOINTS"], "-pids", variables["PIDS"], *arguments]
    return subprocess.Popen([str(word) for word in command], stdout=subprocess.PIPE, text=True)


def result(load: subprocess.Popen[str]) -> dict[str, float]:
    last: dict[str, float] = json.loads(load.communicate()[0].splitlines()[-1])
    if load.returncode or "error" in last:
        raise SystemExit(f"archive: the load failed: {last}")
    return last


def cost(martlet: str, top: Path, bucket: str, repeats: int) -> None:
    for size, rate in LOADS:
        pairs = []
        for repeat in range(repeats):
            flags = (f"--martlet-backup-s3={bucket}", "--martlet-backup-continuous")
            sides: list[tuple[str, ...]] = [(), flags if bucket else archiving(top / "backups")]
            order = -1 if repeat % 2 else 1
            first, second = sides[::order]
            with (cluster(martlet, top / "a", 3, 24790, *first) as one,
                  cluster(martlet, top / "b", 3, 24810, *second) as other):
                arguments = ("-keys", 10_000, "-size", size, "-rate", rate, "-ops", rate * SECONDS, "load", "update")
                pairs.append([result(load) for load in [shapes(one, *arguments), shapes(other, *arguments)]][::order])
        for name in ("cpu_us", "p50_ms", "p99_ms"):
            without, archived = (statistics.median(pair[side][name] for pair in pairs) for side in (0, 1))
            ratios = sorted(round(pair[1][name] / pair[0][name], 3) for pair in pairs)
            print(f"{size} bytes at {rate}/s, {name}: {without:.1f} without, {archived:.1f} with; ratios {ratios}")


def encryption(martlet: str, top: Path, repeats: int) -> None:
    """Compares two single members, so that all CPU time is the leader's, and then restores their archives."""
    key = top / "backup.key"
    key.write_text(run(martlet, "backup", "keygen"))
    writing, reading = ((), (f"--martlet-backup-key-file={key}",)), ((), (f"--recovery-key-file={key}",))
    for size, rate in LOADS:
        ratios: dict[str, list[float]] = {"CPU": [], "restore": []}
        for repeat in range(repeats):
            first, second = order = (0, 1) if repeat % 2 else (1, 0)
            places = [top / f"encryption-{side}" for side in (0, 1)]
            with (cluster(martlet, top / "a", 1, 24790, *archiving(places[first]), *writing[first]) as one,
                  cluster(martlet, top / "b", 1, 24810, *archiving(places[second]), *writing[second]) as other):
                arguments = ("-keys", 10_000, "-size", size, "-kind", "random", "-rate", rate, "-ops", rate * SECONDS)
                loads = [shapes(side, *arguments, "load", "update") for side in (one, other)]
                cpu = {side: result(load)["cpu_us"] for side, load in zip(order, loads, strict=True)}
            seconds = {}
            for side in order:
                began = time.monotonic()
                run(martlet, "snapshot", "restore", f"--from={places[side]}", f"--data-dir={places[side]}/restored",
                    *reading[side])
                seconds[side] = time.monotonic() - began
                shutil.rmtree(places[side])
            ratios["CPU"].append(round(cpu[1] / cpu[0], 3))
            ratios["restore"].append(round(seconds[1] / seconds[0], 3))
        for name, found in ratios.items():
            print(f"{size} bytes at {rate}/s, {name} with encryption: median ratio {statistics.median(found):.3f} "
                  f"of {sorted(found)}")


def replay(martlet: str, top: Path) -> None:
    for size, kind, operations in ((256, "object", 200_000), (4700, "random", 40_000)):
        folder = top / f"replay-{size}"
        with cluster(martlet, top / "a", 1, 24790, *archiving(folder)) as one:
            time.sleep(3)
            result(shapes(one, "-keys", 10_000, "-size", size, "-kind", kind, "-ops", operations, "load", "update"))
        began = time.monotonic()
        output = run(martlet, "snapshot", "restore", f"--from={folder}", f"--data-dir={folder / 'restored'}")
        [step] = re.findall(r"replaying the log: .*", output)[-1:]
        print(f"{size} bytes, {step}; whole restore {time.monotonic() - began:.1f} s")


def undo(martlet: str, top: Path, keys: int) -> None:
    with cluster(martlet, top / "a", 3, 24790, *archiving(top / "undo")) as one:
        endpoints = f"--endpoints={one['ENDPOINTS']}"
        result(shapes(one, "-keys", keys, "-size", 256, "load"))
        etcdctl = (TOOLS / "etcdctl", endpoints, "--command-timeout=60s")
        deletion = json.loads(run(*etcdctl, "del", "--prefix", "/", "-w", "json"))
        revision = deletion["header"]["revision"]
        run(*etcdctl, "compact", revision, "--physical")
        began = time.monotonic()
        process = subprocess.Popen([martlet, "undo", "/", f"--to={revision - 1}", "--yes", endpoints],
                                   stdout=subprocess.DEVNULL, env=os.environ | {"TMPDIR": str(top)})
        _, status, usage = os.wait4(process.pid, 0)
        seconds = time.monotonic() - began
        count = json.loads(run(*etcdctl, "get", "--prefix", "/", "--limit=1", "-w", "json"))["count"]
        print(f"undo from the archive: {count} of {deletion['deleted']} keys in {seconds:.1f} s, "
              f"{usage.ru_maxrss >> 10} MiB of memory, exit status {status}")
        if status or count != deletion["deleted"]:
            raise SystemExit("archive: the undo failed")


def main() -> None:
    parser = argparse.ArgumentParser(description="Measures continuous backup, restore and undo.")
    parser.add_argument("martlet")
    parser.add_argument("--parts", default="cost,encryption,replay,undo")
    parser.add_argument("--bucket", default="", help="measure the cost with this bucket instead of a directory")
    parser.add_argument("--repeats", type=int, default=4)
    parser.add_argument("--keys", type=int, default=1_000_000)
    given = parser.parse_args()
    martlet, parts = str(Path(given.martlet).resolve()), given.parts.split(",")
    with tempfile.TemporaryDirectory() as top:
        if "cost" in parts:
            cost(martlet, Path(top), given.bucket, given.repeats)
        if "encryption" in parts:
            encryption(martlet, Path(top), given.repeats)
        if "replay" in parts:
            replay(martlet, Path(top))
        if "undo" in parts:
            undo(martlet, Path(top), given.keys)


if __name__ == "__main__":
    main()
