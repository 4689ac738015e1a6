#!/usr/bin/env python3
"""suite.py: runs all comparisons with etcd, then prints their tables and a summary in Markdown.
Belongs here: the parts of `make bench`, and the summary's rows. Never here: measuring (run.sh, kubebench.py,
diskbench.py, conditionbench.py).

  node      the workloads of bench.py on a single node, with large lists and API v2
  cluster   the same on three members with TLS, and the floor
  bigdata   memory, disk and restarts with many keys; runs once
  snapshot  `etcdctl snapshot save` of many keys of 100 bytes
  A, B      Kubernetes-sized objects; they run once and need root
  C         a real kube-apiserver; needs root and --kube-bin
  D         small puts during a bulk load; needs root
  serial    CPU time of the leader's serial thread; needs root
  quiet     instructions of a follower in a quiet cluster; runs once, and needs root and valgrind
  bucket    restoring a day's archive from a distant bucket, and the cost of archiving to one; needs root

These run on modelled slow disks, and need root, /dev/fuse and libfuse3-dev:

  card, cloud      maintenance on an SD card and on a cloud volume, beside a client that sends small puts
  C-card, C-cloud  C on those disks; they need --kube-bin
  growth           a new member with ten times the data, without etcd; runs once
  cold-cache       lists and a new member's copy with a cold cache, on the cloud volume
  log-start        a start with a cold cache, on the card
  cleanup          the daily removal of overwritten values

A part with a failed run has no results in the summary, and makes the exit status 1.
"""

import argparse
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple

import conditionbench
import diskbench
import kubebench
from disks import models
from kubebench import BUILD, HERE, Line, execute, number, program, ratio, say
from summary import MAX_OTHER, other

API_SERVER_PARTS = ["C", *(f"C-{disk}" for disk in models.MODELS)]
DISK_PARTS = [*diskbench.PARTS, *API_SERVER_PARTS[1:], "cold-cache", "log-start", "cleanup"]
# These print Markdown tables, which also list what failed.
ROOT_PARTS = [*kubebench.ROWS, "serial", "quiet", "bucket", *DISK_PARTS]
PARTS = ["node", "cluster", "bigdata", "snapshot", *ROOT_PARTS]


class Row(NamedTuple):
    title: str
    part: str
    workload: str | None
    unit: str
    value: Callable[[Line], float]


def disk_rows(disk: str) -> list[Row]:
    name, transaction = models.TITLES[disk], kubebench.TRANSACTION
    fields = [("load", "max_ms"), ("load", "seconds"), ("add-member", "seconds"), ("add-member", "max_ms"),
              ("snapshot", "seconds"), ("compact", "max_ms")]
    return [
        *(Row(f"{name}, {diskbench.title(step, key)}", disk, step, diskbench.MEASURES[key][1], itemgetter(key))
          for step, key in fields),
        Row(f"{name}, kube-apiserver: {transaction.title}", f"C-{disk}", "C", transaction.unit, transaction.value),
    ]


def summary_rows(keys: int) -> list[Row]:
    cpu = itemgetter("server_cpu_us_per_op")
    one_client = {
        "put-seq": "put to a follower", "put-seq-leader": "put to the leader",
        "range-lin-1": "linearizable read from a follower", "range-lin-leader": "linearizable read from the leader"}
    measures = [("CPU", "us", cpu), ("median latency", "ms", itemgetter("p50_ms")),
                ("context switches", "per op", itemgetter("switches_per_op"))]
    return [
        *(Row(f"kube-apiserver: {row.title}", "C", "C", row.unit, row.value)
          for row in (kubebench.CPU, kubebench.PEER_BYTES, kubebench.TRANSACTION)),
        *(Row(f"one client, {title}: {measure}", "cluster", workload, unit, value)
          for measure, unit, value in measures for workload, title in one_client.items()),
        Row("maximum latency of a small put during a bulk load", "D", "D", "ms", kubebench.SMALL_PUT.value),
        Row(f"`etcdctl snapshot save` of {keys:,} keys", "snapshot", None, "s",
            lambda line: statistics.median(line["snapshot_save_s"])),
        Row("throughput of large lists (higher is better)", "node", "range-large", "lists/s", itemgetter("ops_s")),
        Row("get of API v2, against etcd 3.5: CPU", "node", "v2-get", "us", cpu),
        *(row for disk in models.MODELS for row in disk_rows(disk)),
    ]


def results(folder: Path) -> list[Line]:
    return [json.loads(line) for path in folder.glob("*.jsonl") for line in path.read_text().splitlines()]


def is_disturbed(line: Line) -> bool:
    """Only the runs of bench.py record the CPU time of other processes."""
    return "other_cpu_s" in line and other(line) > MAX_OTHER  # type: ignore[no-untyped-call]


def medians(row: Row, out: Path) -> dict[str, float]:
    """The median by server. As in compare.py, disturbed runs count only if there are no others."""
    runs: dict[str, list[Line]] = {}
    for line in results(out / row.part):
        if line.get("workload") == row.workload:
            runs.setdefault(line["label"].partition("/")[0], []).append(line)
    return {name: statistics.median(map(row.value, [line for line in lines if not is_disturbed(line)] or lines))
            for name, lines in runs.items()}


def summary(args: argparse.Namespace, failed: list[str]) -> str:
    # Each column is a server, or the ratio of two.
    columns = ["etcd", "martlet", "martlet / etcd", "floor", "etcd / floor", "martlet / floor"]
    columns += [column for name in args.others for column in (name, f"martlet / {name}")]
    rows = [["workload", *columns], ["---"] + ["---:"] * len(columns)]
    for row in summary_rows(args.keys):
        if row.part in failed:
            rows.append([row.title] + ["failed"] * len(columns))
        elif "martlet" in (values := medians(row, args.out)):
            cells = {name: f"{number(value)} {row.unit}" for name, value in values.items()}
            cells |= {f"{a} / {b}": ratio(values[a], values[b]) for a in values for b in values}
            rows.append([row.title, *(cells.get(column, "") for column in columns)])
    return "\n".join("| " + " | ".join(cells) + " |" for cells in rows)


def command(part: str, args: argparse.Namespace) -> list[object]:
    common = ["-m", args.martlet, "-d", args.out / part, *(["-e", args.peer] if args.peer else [])]
    others = [f"{name}={binary}" for name, binary in args.others.items()]
    if part in conditionbench.PARTS:
        return [HERE / "conditionbench.py", part, *others, *common, "-r", args.repeats, "-s", args.scale]
    run = [HERE / "run.sh", *common, "-r", args.repeats, "-s", args.scale, *(f"-v{server}" for server in others)]
    kube = [HERE / "kubebench.py", *common, "-w", part.partition("-")[0], *others]
    api_server = [*kube, "-r", args.repeats, "--kube-bin", args.kube_bin, "--seconds", args.seconds]
    maintenance = [HERE / "diskbench.py", part, *others, *common, "-s", args.scale]
    return {
        "node": [*run, "-k", 0, "-w", args.workloads],
        "cluster": ["env", f"PEER_FLOOR={args.out / 'floor'}", *run, "-c", "3ntls-split", "-w", args.workloads],
        "bigdata": [*run, "-w", "none", "-k", args.keys],
        "snapshot": [*run, "-w", "none", "-k", 0, "-S", args.keys],
        "A": [*kube, "-s", args.scale],
        "B": [*kube, "-s", args.scale],
        "C": api_server,
        "D": [*kube, "-r", args.repeats],
        "card": [*maintenance, "-r", args.repeats],
        "cloud": [*maintenance, "-r", args.repeats],
        "growth": maintenance,
        "C-card": [*api_server, "--disk", "card"],
        "C-cloud": [*api_server, "--disk", "cloud"],
    }[part]


def select_parts(args: argparse.Namespace) -> list[str]:
    """A part that cannot run is an error if it was requested, and is skipped otherwise."""
    parts = []
    for part in dict.fromkeys(args.parts.split(",") if args.parts else ["node"] if args.workloads else PARTS):
        if part not in PARTS:
            sys.exit(f"bench: unknown part {part}; choose from {', '.join(PARTS)}")
        if part in ROOT_PARTS and os.geteuid() != 0:
            missing = "root"
        elif part in API_SERVER_PARTS and not args.kube_bin:
            missing = "KUBE_BIN=DIR (--kube-bin)"
        elif part == "quiet" and not shutil.which("valgrind"):
            missing = "valgrind"
        elif part in DISK_PARTS and (absent := models.missing()):
            missing = absent
        else:
            parts.append(part)
            continue
        if args.parts or (part == "C" and args.kube_bin):
            sys.exit(f"bench: part {part} needs {missing}")
        say(f"skipping part {part}: it needs {missing}")
    return parts


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("servers", nargs="*", metavar="NAME=BIN", help="further servers to compare Martlet with")
    add("-e", "--peer", type=program, metavar="BIN", help="the etcd to compare with (default: install etcd 3.5)")
    add("-m", "--martlet", type=program, metavar="BIN", help="the Martlet binary (default: build it)")
    add("-p", "--parts", metavar="node,C", help="parts to run (default: all, or node if -w is given)")
    add("-w", "--workloads", default="", metavar="a,b", help="workloads of node and cluster; see bench.py --list")
    add("-r", "--repeats", type=int, default=3, help="interleaved runs per server (default: 3)")
    add("-s", "--scale", type=float, default=1,
        help="multiplies the operations or the data of every part but bigdata, snapshot, C and D")
    add("-k", "--keys", type=int, default=1_000_000, help="keys of bigdata and snapshot (default: a million)")
    add("-d", "--out", type=Path, metavar="DIR", help="new directory for results (default: under .build/bench)")
    add("--seconds", type=int, default=480, help="duration of the load of C, C-card and C-cloud (default: 480)")
    add("--kube-bin", type=Path, metavar="DIR", help="directory with kube-apiserver")
    args = parser.parse_intermixed_args()
    if min(args.repeats, args.scale, args.seconds) <= 0 or args.keys < 0:
        parser.error("--repeats, --scale and --seconds must be positive, and --keys must not be negative")
    args.others = {}
    for server in args.servers:
        name, _, binary = server.partition("=")
        if not name.isalnum() or not binary or name in ("etcd", "martlet", "floor", *args.others):
            parser.error(f"{server}: expected NAME=BIN, with a unique name of letters and digits")
        args.others[name] = program(binary)
    if args.kube_bin:
        program(args.kube_bin.absolute() / "kube-apiserver")
    args.out = (args.out or BUILD / "bench" / time.strftime("%Y%m%d-%H%M%S")).absolute()
    if args.out.exists():
        parser.error(f"{args.out} already exists")
    return args


def main() -> int:
    args = parse_arguments()
    parts = select_parts(args)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    if not args.martlet:
        subprocess.run(["make", "-C", HERE.parent, "build"], check=True, stdout=sys.stderr)
        args.martlet = BUILD / "release/martlet"
    args.out.mkdir(parents=True)
    if "cluster" in parts:
        subprocess.run(["cc", "-O2", "-o", args.out / "floor", HERE / "floor/floor.c", "-lssl", "-lcrypto"], check=True)
    text, failed = "", []
    for part in parts:
        start = time.monotonic()
        status, output = execute([str(word) for word in command(part, args)])
        if not status and part in ("node", "cluster") and not results(args.out / part):
            status, output = 1, f"bench: part {part} has none of the workloads {args.workloads}"
        say(f"part {part} {'failed after' if status else 'took'} {time.monotonic() - start:.0f} s")
        if status:
            failed.append(part)
            print(output, file=sys.stderr)
        if output and part in ROOT_PARTS:
            text += f"## {part}\n\n{output}\n"
        elif output and not status:
            text += f"## {part}\n\n```\n{output}```\n\n"
    version = execute([args.peer or kubebench.TOOLS / "etcd", "--version"])[1].partition("\n")[0]
    text += f"## Summary\n\n{summary(args, failed)}\n\nRuns per median: {args.repeats}. {version}.\n"
    if disturbed := sum(is_disturbed(line) for part in parts for line in results(args.out / part)):
        text += (f"Warning: other processes used more than {MAX_OTHER:g}% of the CPU in {disturbed} runs. "
                 "A median includes such runs only if it has no others.\n")
    if failed:
        text += f"Failed parts: {', '.join(failed)}.\n"
    (args.out / "table.md").write_text(text)
    print(text, end="", flush=True)
    say(f"results are in {args.out}")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
