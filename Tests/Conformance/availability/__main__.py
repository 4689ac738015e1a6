"""Runs lasting and recurring faults of one member on three stores, and prints what their clients saw.

The stores are etcd, martlet, and open, which is Martlet with --martlet-close-when-sick=false.
A cell that has a result for the same binary and load is not run again. The exit status is 1 if a cell fails, or could
not be run on a selected store. A known limit (verdict.py) is reported as such, and is no failure.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatch
from functools import cache
from pathlib import Path

from availability.cell import CELLS, FAULTS, Load, is_recurring
from availability.recurring import PERIOD_SECONDS
from availability.report import OPEN_FLAG, STORES, load, report
from availability.standby.faults import FAULTS as STANDBY_FAULTS
from availability.verdict import ACCEPTED

CONFORMANCE = Path(__file__).resolve().parents[1]
ENVIRONMENT = {name: value for name, value in os.environ.items()
               if not name.startswith("ETCD") and not name.lower().endswith("_proxy")}
CORES = len(os.sched_getaffinity(0))
# A cell needs much of its CPU time before its fault begins, so only so many prepare at once.
_preparing = threading.Semaphore(CORES)


def parse() -> argparse.Namespace:
    def path(text: str) -> Path:
        return Path(text).resolve()
    parser = argparse.ArgumentParser(prog="availability", description=__doc__, epilog=f"Faults: {', '.join(FAULTS)}.")
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="CELL",
                        help="FAULT, FAULT.leader, FAULT.follower, lasting, recurring, standby, or a pattern like "
                             "'*-disk' (default: all)")
    parser.add_argument("--results", type=path, required=True, help="directory for results and logs")
    parser.add_argument("--martlet", type=path, required=True, help="Martlet's binary")
    parser.add_argument("--etcd", type=path, required=True, help="etcd's binary")
    parser.add_argument("--go-clients", type=path, required=True, help="availability-clients of Benchmarks/setup.sh")
    parser.add_argument("--kube-bin", type=path, help="directory with kube-apiserver, which is otherwise left out")
    parser.add_argument("--one-api-server", action="store_true",
                        help="save CPU time: run only the API server that has one endpoint")
    parser.add_argument("--store", choices=STORES, action="append",
                        help="run only this store, and use the kept results of the others; can be repeated")
    parser.add_argument("--seconds", type=int, default=30, help="duration of a lasting fault, 20 to 60 (default: 30)")
    parser.add_argument("--episodes", type=int, default=6,
                        help=f"duration of a recurring fault, in periods of {PERIOD_SECONDS} s (default: 6)")
    # With more cells than cores, a store's figures depend on which cells happen to run beside it.
    parser.add_argument("--jobs", type=int, default=min(CORES, 4),
                        help="cells to run at once (default: one for each core, at most 4)")
    parser.add_argument("--again", action="store_true", help="run cells that have a result too")
    parser.add_argument("--report", action="store_true", help="only print the kept results")
    options = parser.parse_args()
    known = [*CELLS, *STANDBY_FAULTS]
    groups = {"lasting": [cell for cell in CELLS if not is_recurring(cell)],
              "recurring": [cell for cell in CELLS if is_recurring(cell)]}
    matches = {pattern: groups.get(pattern)
               or [cell for cell in known if fnmatch(cell, pattern) or fnmatch(cell, f"{pattern}.*")]
               for pattern in options.patterns}
    if unknown := [pattern for pattern, cells in matches.items() if not cells]:
        parser.error(f"no cell matches {unknown[0]}")
    # A shorter fault could lose no lease, and a longer one would outlast the snapshot's transfer.
    if not 20 <= options.seconds <= 60:
        parser.error("--seconds must be between 20 and 60")
    if options.episodes < 1 or options.jobs < 1:
        parser.error("--episodes and --jobs must be at least 1")
    options.cells, options.standby_cells = (
        [cell for cell in kind if any(cell in cells for cells in matches.values())] for kind in (CELLS, STANDBY_FAULTS))
    options.stores = [store for store in STORES if store in (options.store or STORES)]
    programs = [options.go_clients, *(binary_of(options, store) for store in options.stores)]
    for program in programs + ([options.kube_bin / "kube-apiserver"] if options.kube_bin else []):
        if not options.report and not program.is_file():
            parser.error(f"there is no {program}")
    return options


def binary_of(options: argparse.Namespace, store: str) -> Path:
    return options.etcd if store == "etcd" else options.martlet


@cache
def digest_of(binary: Path) -> str:
    return hashlib.sha256(binary.read_bytes()).hexdigest()


def run_cell(options: argparse.Namespace, store: str, cell: str) -> None:
    folder, binary = options.results / store / cell, binary_of(options, store)
    seconds = options.episodes * PERIOD_SECONDS if is_recurring(cell) else options.seconds
    cell_load = vars(Load(seconds, str(options.kube_bin or ""), not options.one_api_server))
    inputs = json.dumps({"binary": digest_of(binary), "load": cell_load})
    if not options.again and (folder / "run.json").exists() and (folder / "inputs.json").read_text() == inputs:
        return
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    (folder / "inputs.json").write_text(inputs)
    with _preparing, open(folder / "cell.log", "wb") as log:
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "--", "./as_root.sh", sys.executable, "-m", "availability.cell", cell,
             folder, options.go_clients, json.dumps(cell_load), *([OPEN_FLAG] if store == "open" else [])],
            cwd=CONFORMANCE, env=ENVIRONMENT | {"ETCD_BIN" if store == "etcd" else "MARTLET_BIN": str(binary)},
            # The scheduler may group by session, which keeps a busy cell from starving the others.
            stdout=log, stderr=log, start_new_session=True)
        began = time.monotonic()
        # WNOWAIT leaves the process's resource usage to wait4.
        while not (folder / "prepared").exists() and not os.waitid(
                os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            time.sleep(0.2)
    _, process.returncode, usage = os.wait4(process.pid, 0)
    result = load(folder)
    text = f"not run: {result}" if isinstance(result, str) else json.loads((folder / "run.json").read_text())["proof"]
    cost = f"{time.monotonic() - began:.0f} s, {usage.ru_utime + usage.ru_stime:.0f} s of CPU"
    print(f"{store} {cell} ({cost}): {text}", file=sys.stderr)


def run_standby(options: argparse.Namespace) -> int:
    """Runs the cells that need both stores at once."""
    digest = hashlib.sha256(options.martlet.read_bytes() + options.etcd.read_bytes()
                            + f"{options.seconds} {options.kube_bin}".encode()).hexdigest()
    folder = options.results / f"standby-{digest[:12]}"
    rows = {cell: folder / f"{cell}.row" for cell in options.standby_cells}
    if not options.report and (due := [cell for cell, row in rows.items() if options.again or not row.exists()]):
        folder.mkdir(parents=True, exist_ok=True)
        for cell in due:
            rows[cell].unlink(missing_ok=True)
        subprocess.run(["setpriv", "--pdeathsig", "KILL", "--", "./as_root.sh", sys.executable, "-m",
                        "availability.standby", folder, str(options.seconds), options.etcd, options.go_clients,
                        options.kube_bin or "", *due],
                       cwd=CONFORMANCE, env=ENVIRONMENT | {"MARTLET_BIN": str(options.martlet)}, check=False)
    lines = [row.read_text() if row.exists() else f"| {cell} | | | | | not run |" for cell, row in rows.items()]
    print("\n| On etcd; through the standby | Failed | Outage, s | No success, s | Lost leases | Verdict |",
          "|---" * 6 + "|", *lines, sep="\n")
    return int(not all(line.split("|")[-2].strip() in ACCEPTED for line in lines))


def run_members(options: argparse.Namespace) -> int:
    # The long cells come first. Then all leaders do, which keeps the two cells of an expensive fault apart.
    order = sorted(options.cells, key=lambda cell: cell.endswith("follower"))
    jobs = sorted(((store, cell) for store in options.stores for cell in order),
                  key=lambda job: not is_recurring(job[1]))
    if not options.report:
        # A crash loop measures how long a start takes. That is eight times as long beside a cell that fills a disk.
        restarts = [job for job in jobs if job[1].startswith("crash-loop")]
        with ThreadPoolExecutor(options.jobs) as pool:
            for group in ([job for job in jobs if job not in restarts], restarts):
                list(pool.map(lambda job: run_cell(options, *job), group))
    text, verdicts = report(options.results, options.cells)
    print(text, end="")
    if not options.store:
        return int(not set(verdicts) <= ACCEPTED)
    return int("FAIL" in verdicts or not all(Path(options.results, *job, "run.json").exists() for job in jobs))


def main() -> int:
    options = parse()
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C does not reach the cells, but they end with this process.
    status = run_members(options) if options.cells else 0
    return status | (run_standby(options) if options.standby_cells and "martlet" in options.stores else 0)


if __name__ == "__main__":
    sys.exit(main())
