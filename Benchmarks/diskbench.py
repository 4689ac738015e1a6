#!/usr/bin/env python3
"""diskbench.py: runs the maintenance steps of several servers on a modelled disk, and prints one Markdown table.
Belongs here: sizes, table rows and ratios. Never here: the steps (maintenance.py), or the disks (models.py).

  card    all steps on an SD card, with 8,000 objects of 17 kB
  cloud   all steps on a cloud volume, with 25,000
  growth  a bulk load and a new member on a cloud volume, with 25,000 and with 250,000; without etcd

Needs root, /dev/fuse and libfuse3-dev. Each run uses a new cluster, and the servers take turns.
The exit status is 1 if that of any run is; see maintenance.py.
"""

import argparse
import json
import signal
import statistics
import sys
import time
from pathlib import Path
from typing import NamedTuple

from disks import models
from kubebench import BUILD, HERE, PEER, Line, execute, find_servers, number, ratio, say


class Part(NamedTuple):
    disk: str
    keys: list[int]
    steps: list[str]


STEPS = {"load": "bulk load", "update": "updates", "snapshot": "`etcdctl snapshot save`", "compact": "compaction",
         "restart": "restart after a kill", "add-member": "new member", "delete": "deletion of all objects"}
PARTS = {
    "card": Part("card", [8_000], list(STEPS)),
    "cloud": Part("cloud", [25_000], list(STEPS)),
    "growth": Part("cloud", [25_000, 250_000], ["load", "add-member"]),
}
# The title and unit of each field of a step's line.
MEASURES = {"seconds": ("duration", "s"), "limit_seconds": ("database size / bandwidth", "s"),
            "p50_ms": ("median latency of a small put", "ms"), "max_ms": ("maximum latency of a small put", "ms"),
            "elections": ("elections in all runs", "")}
PROBLEMS = {"error": "{}", "request_error": "a request failed: {}", "failed_puts": "failed small puts: {}",
            "elections": "elections: {}"}


def title(step: str, key: str) -> str:
    return f"{STEPS.get(step, step)}: {MEASURES[key][0]}"


def value(lines: list[Line], name: str, keys: int, step: str, key: str) -> float | None:
    """The median over one server's runs, but the sum of their elections; None if no run got that far."""
    found: list[float] = [line[key] for line in lines
                          if (line["label"], line["keys"], line["step"]) == (name, keys, step) and key in line]
    return None if not found else sum(found) if key == "elections" else statistics.median(found)


def table(part: Part, names: list[str], lines: list[Line]) -> str:
    """The ratios are to the first server."""
    rows = [["step", names[0], *(cell for name in names[1:] for cell in (name, "ratio"))]]
    rows.append(["---"] + ["---:"] * (len(rows[0]) - 1))
    for keys in part.keys:
        rows.append([f"**{models.TITLES[part.disk]}, {keys:,} objects of 17 kB**"] + [""] * (len(rows[0]) - 1))
        for step, key in ((step, key) for step in ("start", *part.steps) for key in MEASURES):
            values = [value(lines, name, keys, step, key) for name in names]
            if key != "seconds" and set(values) == {None}:
                continue
            cells = [title(step, key)]
            for index, each in enumerate(values):
                cells.append("failed" if each is None else f"{number(each)} {MEASURES[key][1]}".strip())
                if index:
                    cells.append(ratio(each, values[0]))
            rows.append(cells)
    notes = [f"- {name}: {version}" for name, version in {line["label"]: line["version"] for line in lines}.items()]
    for name in names if len(part.keys) > 1 else []:
        small, large = (value(lines, name, keys, "add-member", "seconds") for keys in part.keys)
        notes.append(f"- {name}: with ten times the objects, a new member takes {ratio(large, small)} times as long")
    notes += [f"- {line['label']}, {line['keys']:,} objects, run {line['repeat']}, {line['step']}: "
              + text.format(line[key]) for line in lines for key, text in PROBLEMS.items() if line.get(key)]
    return "\n".join([*("| " + " | ".join(cells) + " |" for cells in rows), "", *notes])


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("part", choices=PARTS)
    add("servers", nargs="*", metavar="NAME=BIN", help="further servers to measure")
    add("-e", "--peer", metavar="BIN", help="the etcd to compare with (default: etcd 3.5, installed by setup.sh)")
    add("-m", "--martlet", metavar="BIN", help="the Martlet binary (default: build it)")
    add("-s", "--scale", type=float, default=1, help="multiplies the number of objects")
    add("-r", "--repeats", type=int, default=1, help="runs per server; the table shows medians")
    add("-d", "--out", type=Path, metavar="DIR", help="new directory for results (default: under .build/bench)")
    args = parser.parse_intermixed_args()
    if not 0 < args.scale < float("inf") or args.repeats < 1:
        parser.error("--scale and --repeats must be positive")
    return args


def main() -> int:
    args = parse_arguments()
    if missing := models.missing():
        sys.exit(f"bench: a modelled disk needs {missing}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    servers, part = find_servers(args), PARTS[args.part]
    if args.part == "growth":
        del servers[PEER]
    smallest = max(1, round(part.keys[0] * args.scale))
    part = part._replace(keys=[smallest * keys // part.keys[0] for keys in part.keys])
    versions = {name: execute([binary, "--version"])[1].partition("\n")[0] for name, binary in servers.items()}
    out = args.out or BUILD / "bench" / time.strftime(f"{args.part}-%Y%m%d-%H%M%S")
    out.mkdir(parents=True)
    lines: list[Line] = []
    failed = False
    for repeat in range(1, args.repeats + 1):
        for keys in part.keys:
            for name, binary in servers.items():
                say(f"{args.part}, {keys:,} objects, run {repeat} of {args.repeats}: {name}")
                status, output = execute([
                    HERE / "disks/maintenance.py", f"{name}={binary}", f"--disk={part.disk}", f"--keys={keys}",
                    f"--steps={','.join(part.steps)}", f"--logs={out}/{name}-{keys}-{repeat}"])
                new = [json.loads(line) for line in output.splitlines()]
                if status:
                    failed = True
                    new.append({"label": name, "step": "run", "error": f"maintenance.py exited with status {status}"})
                common = {"keys": keys, "repeat": repeat, "version": versions[name]}
                lines += [common | {"workload": line["step"]} | line for line in new]  # suite.py selects by workload
                (out / "results.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    text = table(part, list(servers), lines)
    (out / "table.md").write_text(text + "\n")
    print(text, flush=True)
    say(f"results are in {out}")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
