#!/usr/bin/env python3
"""kubebench.py: runs the Kubernetes workloads on etcd, Martlet and further servers, and prints one Markdown table.
Belongs here: workload sizes, table rows and ratios. Never here: generating load (shapes.sh, kubeload.py).

  A  3 members, 20,000 objects of 16 kB: load, update, watch, get, list
  B  1 member, 500,000 values of 475 bytes: load, update, compact, delete
  C  3 members with TLS under a real kube-apiserver, 200 nodes, 8 minutes; needs --kube-bin
  D  3 members, 15,000 new objects of 21 kB, beside a client that sends small puts

Needs root. Each run uses a new cluster, and the servers take turns. Compare results only within one invocation.
The exit status is 1 if a run or a request failed. The environment variable SERVER_FLAGS adds flags to all servers.
"""

import argparse
import json
import math
import os
import shutil
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from disks import models

HERE = Path(__file__).resolve().parent
BUILD = HERE.parent / ".build"
TOOLS = Path(os.environ.get("PEER_PREFIX") or Path.home() / ".cache/etcd-peer") / "bin"
PEER = "etcd"

# One JSON line: the results of one phase of one run.
Line = dict[str, Any]


class Row(NamedTuple):
    title: str
    phase: str
    unit: str
    value: Callable[[Line], float]


def field(title: str, phase: str, unit: str, key: str, divisor: float = 1) -> Row:
    return Row(title, phase, unit, lambda line: line[key] / divisor)


def leader(line: Line) -> Line:
    member: Line = max(line["members"], key=lambda member: member["leader"])
    return member


def transaction_ms(line: Line) -> float:
    """The mean latency of successful write transactions; NaN if the server lacks the metric, as etcd 3.5.16 does."""
    def total(series: str) -> float:
        name = f'etcd_server_request_duration_seconds_{series}{{success="true",type="Txn"}}'
        return float(sum(member["metrics"].get(name, 0) for member in line["members"]))
    return total("sum") / total("count") * 1000 if total("count") else math.nan


def periodic_mb(line: Line) -> float:
    """What the load has left for later, as kubeload.py defines it; results of 0.10.0's benchmarks lack it."""
    return float(sum(line.get("periodic", {}).values())) / 1e6


PEER_BYTES = Row("bytes between members", "load", "MB", lambda line: line["traffic"]["peer_bytes"] / 1e6)
CPU = Row("CPU, all members", "load", "s", lambda line: sum(m["cpu_s"] for m in line["members"]))
TRANSACTION = Row("mean latency of a transaction in the store", "load", "ms", transaction_ms)
SMALL_PUT = field("maximum latency of a concurrent small put", "load", "ms", "bystander_ms")
ROWS = {
    "A": [
        field("bytes to disk per update, all members", "update", "kB", "disk_bytes", 1e3),
        field("bytes between members per update", "update", "kB", "peer_bytes", 1e3),
        field("CPU per update", "update", "us", "cpu_us"),
        field("database after load, update and watch", "watch", "MB", "database_mb"),
        field("maximum latency of a concurrent small put, during updates", "update", "ms", "bystander_ms"),
        field("maximum latency of a concurrent small put, during watched updates", "watch", "ms", "bystander_ms"),
        field("CPU per watched update", "watch", "us", "cpu_us"),
        field("CPU per get", "get", "us", "cpu_us"),
        field("CPU per listed object", "list", "us", "cpu_us"),
    ],
    "B": [
        field("bytes to disk per update", "update", "B", "disk_bytes"),
        field("compaction: CPU", "compact", "s", "cpu_us", 1e6),
        field("compaction: bytes to disk", "compact", "MB", "disk_bytes", 1e6),
        field("`del --prefix` of all keys", "delete", "s", "seconds"),
    ],
    "C": [
        Row("resident memory of the leader", "load", "MB", lambda line: leader(line)["rss_steady"] / 1e6),
        PEER_BYTES,
        CPU,
        TRANSACTION,
        Row("bytes to disk, all members", "load", "MB",
            lambda line: sum(m.get("device_bytes", 0) for m in line["members"]) / 1e6 + periodic_mb(line)),
        Row("of those, for the last compaction and checkpoint, and the cleanup's share", "load", "MB", periodic_mb),
        Row("database of the leader", "load", "MB", lambda line: leader(line)["db_bytes"] / 1e6),
    ],
    "D": [
        SMALL_PUT,
        field("time to write all objects", "load", "s", "seconds"),
        field("CPU per new object", "load", "us", "cpu_us"),
    ],
}


class Workload(NamedTuple):
    title: str
    # The arguments of shapes.sh, or of kubeload.py for C.
    arguments: str


def workloads(scale: float, kind: str, duration: int | None, disk: models.Disk | None) -> dict[str, Workload]:
    def scaled(count: int, minimum: int = 1) -> int:
        return max(minimum, round(count * scale))

    def shapes(members: int, keys: int, size: int, ops: int, phases: str) -> Workload:
        return Workload(
            f"{members} member{'s' * (members > 1)}, {keys:,} {'random values' if kind == 'random' else 'objects'}"
            f" of {size:,} bytes" + (f", {ops:,} updates" if ops else ""),
            f"{members} -keys {keys} -size {size} -ops {ops} -kind {kind} {phases}")

    nodes, seconds = scaled(200, 3), duration or scaled(480, 3)
    return {
        "A": shapes(3, scaled(20_000), 16384, scaled(50_000), "load update watch get list"),
        "B": shapes(1, scaled(500_000), 475, scaled(200_000), "load update compact delete"),
        "C": Workload(f"kube-apiserver, {nodes:,} nodes, {seconds:,} s" + (f", disk {disk}" if disk else ""),
                      f"--idle 0 --nodes {nodes} --resident {scaled(500)} --load {seconds} --disk {disk or 'none'}"),
        "D": shapes(3, scaled(15_000), 21_000, 0, "load"),
    }


def say(text: str) -> None:
    print(f"bench: {text}", file=sys.stderr, flush=True)


def execute(command: list[str | Path]) -> tuple[int, str]:
    """Returns the exit status and output. If interrupted, it lets the command stop its servers and unmount."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, start_new_session=True) as child:
        try:
            output = child.communicate()[0]
        except BaseException:
            os.killpg(child.pid, signal.SIGTERM)
            child.wait()
            raise
    return child.returncode, output


def run_shapes(workload: Workload, name: str, binary: Path) -> list[Line]:
    status, output = execute([HERE / "shapes.sh", f"{name}={binary}", *workload.arguments.split()])
    lines: list[Line] = [json.loads(line) for line in output.splitlines()]
    return lines + ([{"phase": "run", "error": f"shapes.sh exited with status {status}"}] if status else [])


def run_kubeload(workload: Workload, binary: Path, kube_bin: Path, out: Path) -> list[Line]:
    flags = [f"--store-flag={flag}" for flag in os.environ.get("SERVER_FLAGS", "").split()]
    status, _ = execute([HERE / "kubeload.py", "run", "--store", binary, "--kube-bin", kube_bin, "--out", out,
                         "--images", out, "--periodic", *flags, *workload.arguments.split()])
    if status:
        return [{"phase": "run", "error": f"kubeload.py exited with status {status}; see the logs in {out}"}]
    result = json.loads((out / "result.json").read_text())
    line: Line = {"phase": "load", "periodic": result["periodic"]} | result["load"]
    del line["series"]  # per-second samples; they stay in the run's own directory
    if failed := result["fill"]["failed"] + line["requests"]["failed"]:
        line["warning"] = f"{failed} API requests failed"
    return [line]


def number(value: float) -> str:
    if math.isnan(value):
        return "n/a"
    return f"{value:,.0f}" if value >= 99.95 else f"{value:.3g}"


def ratio(value: float | None, base: float | None) -> str:
    return "-" if value is None or not base or math.isnan(value / base) else f"{value / base:.2f}"


def median(row: Row, lines: list[Line]) -> float | None:
    """The median over one server's runs; None if any of them failed, or if the phase never ran."""
    own = [line for line in lines if line["phase"] == row.phase]
    if not own or problems(lines):
        return None
    return statistics.median(row.value(line) for line in own)


def problems(lines: list[Line]) -> list[str]:
    return [f"- {line['label']}, {line['workload']}, {line['phase']}: {line[key]}"
            for line in lines for key in ("error", "warning") if key in line]


def table(lines: list[Line]) -> str:
    names = list(dict.fromkeys([PEER, *(line["label"] for line in lines)]))
    rows = [["workload", PEER, *(cell for name in names[1:] for cell in (name, "ratio"))]]
    rows.append(["---"] + ["---:"] * (len(rows[0]) - 1))
    for key, title in {line["workload"]: line["title"] for line in lines}.items():
        rows.append([f"**{key}.** {title}"] + [""] * (len(rows[0]) - 1))
        for row in ROWS[key]:
            values = [median(row, [x for x in lines if (x["workload"], x["label"]) == (key, name)]) for name in names]
            cells = [row.title]
            for index, value in enumerate(values):
                cells.append("failed" if value is None else f"{number(value)} {row.unit}")
                if index:
                    cells.append(ratio(value, values[0]))
            rows.append(cells)
    versions = {line["label"]: line["version"] for line in lines}
    notes = [f"- {name}: {version}" for name, version in versions.items()] + problems(lines)
    return "\n".join([*("| " + " | ".join(cells) + " |" for cells in rows), "", *notes])


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("servers", nargs="*", metavar="NAME=BIN", help="further servers to measure")
    add("-e", "--peer", metavar="BIN", help="the etcd to compare with (default: etcd 3.5, installed by setup.sh)")
    add("-m", "--martlet", metavar="BIN", help="the Martlet binary (default: build it); 'none' leaves it out")
    add("-w", "--workloads", default="A,B,C,D", metavar="A,B", help="workloads to run (default: all)")
    add("-s", "--scale", type=float, default=1, help="multiplies keys and operations, and C's nodes, pods and duration")
    add("-r", "--repeats", type=int, default=1, help="runs per server and workload; the table shows medians")
    add("-d", "--out", type=Path, metavar="DIR", help="new directory for results (default: under .build/bench)")
    add("--seconds", type=int, help="duration of C's load (default: 480, multiplied by --scale)")
    add("--disk", type=models.parse, help=f"modelled disk of C's members: {models.CHOICES}")
    add("--kind", choices=("object", "random"), default="object", help="values, except in C; random is incompressible")
    add("--kube-bin", type=Path, metavar="DIR", help="directory with kube-apiserver; without it, C is skipped")
    add("--table", type=Path, metavar="FILE", help="run nothing; print the table of an earlier results.jsonl")
    args = parser.parse_intermixed_args()
    args.workloads = list(dict.fromkeys(args.workloads.upper().split(",")))
    if not set(args.workloads) <= set(ROWS):
        parser.error("the workloads are A, B, C and D")
    if args.disk and args.workloads != ["C"]:
        parser.error("--disk applies only to workload C; add -w C")
    if not 0 < args.scale < float("inf") or args.repeats < 1 or (args.seconds is not None and args.seconds < 1):
        parser.error("--scale, --repeats and --seconds must be positive")
    return args


def program(path: str | Path) -> Path:
    if not (found := shutil.which(path)):
        sys.exit(f"bench: cannot execute {path}")
    return Path(found).absolute()


def prepare(args: argparse.Namespace) -> dict[str, Path]:
    """Checks what the workloads need, then returns the servers."""
    if os.geteuid() != 0:
        sys.exit("bench: the Kubernetes workloads need root, for loop devices and network namespaces")
    if args.disk and (missing := models.missing()):
        sys.exit(f"bench: a modelled disk needs {missing}")
    if "C" in args.workloads and not args.kube_bin:
        say("skipping workload C: it needs KUBE_BIN=DIR (--kube-bin), a directory with kube-apiserver")
        args.workloads.remove("C")
    if not args.workloads:
        sys.exit(0)
    needed = ["mkfs.ext4", "losetup"]
    if "C" in args.workloads:
        needed += ["ip", "nft", "unshare", "openssl", str(args.kube_bin.absolute() / "kube-apiserver")]
    for path in needed:
        program(path)
    return find_servers(args)


def find_servers(args: argparse.Namespace) -> dict[str, Path]:
    """Checks the arguments, then installs and builds what is missing. Returns the servers by name, etcd first."""
    servers = {PEER: program(args.peer) if args.peer else TOOLS / "etcd"}
    if args.martlet != "none":
        servers["martlet"] = program(args.martlet) if args.martlet else BUILD / "release/martlet"
    for server in args.servers:
        name, _, binary = server.partition("=")
        if not name or not binary or "/" in name or name in servers:
            sys.exit(f"bench: {server}: expected NAME=BIN, with a name that no other server has")
        servers[name] = program(binary)
    if args.out and args.out.exists():
        sys.exit(f"bench: {args.out} already exists")
    if not all(os.access(TOOLS / tool, os.X_OK) for tool in ("etcd", "etcdctl", "shapes")):
        say(f"installing etcd and the load generators into {TOOLS}")
        subprocess.run([HERE / "setup.sh"], check=True, stdout=sys.stderr)
    if not args.martlet:
        say("building Martlet in release mode")
        subprocess.run(["make", "-C", HERE.parent, "build"], check=True, stdout=sys.stderr)
    return servers


def main() -> int:
    args = parse_arguments()
    if args.table:
        print(table([json.loads(line) for line in args.table.read_text().splitlines()]))
        return 0
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    servers, sized = prepare(args), workloads(args.scale, args.kind, args.seconds, args.disk)
    versions = {name: execute([binary, "--version"])[1].partition("\n")[0] for name, binary in servers.items()}
    out = args.out or BUILD / "bench" / time.strftime("kubernetes-%Y%m%d-%H%M%S")
    out.mkdir(parents=True)
    lines: list[Line] = []
    for key in args.workloads:
        for repeat in range(1, args.repeats + 1):
            for name, binary in servers.items():
                say(f"workload {key}, run {repeat} of {args.repeats}: {name}")
                if key == "C":
                    new = run_kubeload(sized[key], binary, args.kube_bin.absolute(), out / f"C-{name}-{repeat}")
                else:
                    new = run_shapes(sized[key], name, binary)
                common = {"workload": key, "title": sized[key].title, "repeat": repeat, "label": name,
                          "version": versions[name]}
                lines += [common | line for line in new]
                (out / "results.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    text = table(lines)
    (out / "table.md").write_text(text + "\n")
    print(text, flush=True)
    say(f"results are in {out}")
    return 1 if problems(lines) else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
