#!/usr/bin/env python3
"""conditionbench.py: runs one benchmark of conditions/ on etcd, Martlet and further servers, and prints its table.
Belongs here: namespaces, medians and ratios. Never here: measuring (conditions/).

Needs root. It runs in its own network and mount namespaces. If it fails, it keeps the servers' logs and data.
"""

import argparse
import importlib
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path

from kubebench import BUILD, Line, find_servers, number, ratio, say

PARTS = ["cold-cache", "log-start", "bucket", "cleanup", "serial", "quiet"]


def table(titles: dict[str, tuple[str, str]], lines: list[Line]) -> str:
    names = list(dict.fromkeys(line["label"] for line in lines))
    others = [name for name in names if name != "martlet"]
    rows = [["measure", *names, *(f"martlet / {name}" for name in others)]]
    rows.append(["---"] + ["---:"] * (len(rows[0]) - 1))
    for key, (title, unit) in titles.items():
        runs = {name: [line[key] for line in lines if line["label"] == name and key in line] for name in names}
        medians = {name: statistics.median(values) for name, values in runs.items() if values}
        rows.append([title, *(f"{number(medians[name])} {unit}".strip() if name in medians else "-" for name in names),
                     *(ratio(medians.get("martlet"), medians.get(name)) for name in others)])
    return "\n".join("| " + " | ".join(cells) + " |" for cells in rows)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("part", choices=PARTS)
    add("servers", nargs="*", metavar="NAME=BIN", help="further builds of Martlet to measure")
    add("-e", "--peer", metavar="BIN", help="the etcd to compare with (default: etcd 3.5, installed by setup.sh)")
    add("-m", "--martlet", metavar="BIN", help="the Martlet binary (default: build it)")
    add("-s", "--scale", type=float, default=1, help="multiplies the amount of data")
    add("-r", "--repeats", type=int, default=3, help="interleaved runs per server (default: 3)")
    add("-d", "--out", type=Path, metavar="DIR", help="new directory for results (default: under .build/bench)")
    add("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_intermixed_args()
    if not 0 < args.scale < float("inf") or args.repeats < 1:
        parser.error("--scale and --repeats must be positive")
    if os.geteuid() != 0:
        parser.error("it needs root, for loop devices and namespaces")
    return args


def main() -> None:
    args = parse_arguments()
    servers = find_servers(args)
    if not args.inside:
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv, "--inside",
                              f"--martlet={servers.get('martlet', 'none')}"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    out = (args.out or BUILD / "bench" / time.strftime(f"{args.part}-%Y%m%d-%H%M%S")).absolute()
    (work := out / "work").mkdir(parents=True)
    part = importlib.import_module(f"conditions.{args.part.replace('-', '_')}")
    lines: list[Line] = []
    for name, figures in part.measure(servers, args.repeats, args.scale, work):
        say(f"part {args.part}: a run of {name} is done")
        lines.append({"label": name} | figures)
        (out / "results.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    print(table(part.ROWS, lines), flush=True)
    shutil.rmtree(work)


if __name__ == "__main__":
    main()
