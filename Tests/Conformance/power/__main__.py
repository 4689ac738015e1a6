"""__main__.py: tries power failures and disk errors under real members on ext4, XFS and btrfs. It needs root.

The exit status is 0 if every scenario tried crash states on every file system, none failed, and the negative control
lost a write on each. It is 1 otherwise, 2 if the run cannot start, and 130 after an interruption.
"""

from __future__ import annotations

import argparse
import json
import math
import os
import random
import selectors
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import asdict
from pathlib import Path

from etcdctl import TOOLS
from power.host import FILE_SYSTEMS
from power.job import Order
from power.scenarios import CONTROL, SCENARIOS
from power.tally import Outcome, Tally, describe
from server import binary

CONTROL_STATES = 3
PACKAGES = {"unshare": "util-linux", "setpriv": "util-linux", "mount": "mount", "ip": "iproute2",
            "filefrag": "e2fsprogs", "xfs_io": "xfsprogs", "cc": "gcc"}
# The worker is killed with its parent, and all its processes with it.
ISOLATION = "setpriv --pdeathsig KILL unshare --mount --net --pid --fork --kill-child --mount-proc".split()


def names_among(known: dict):
    def names(text: str) -> list[str]:
        if unknown := [name for name in text.split(",") if name not in known]:
            raise argparse.ArgumentTypeError(f"unknown name {', '.join(unknown)}; --help lists them")
        return list(dict.fromkeys(text.split(",")))
    return names


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def parse_options() -> argparse.Namespace:
    listing = "\n".join(f"  {name:20}{scenario.summary}" for name, scenario in SCENARIOS.items())
    parser = argparse.ArgumentParser(
        prog="python -m power", description=__doc__.partition(": ")[2], epilog=f"scenarios:\n{listing}",
        formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--states", type=positive, default=2000, help="minimum number of crash states in the whole run (default: 2000)")
    add("--only", type=names_among(SCENARIOS), default=list(SCENARIOS), metavar="SCENARIO[,SCENARIO]",
        help="run only these scenarios, and the negative control")
    add("--case", default="", metavar="TEXT", help="of the disk errors, inject only those with this in their names")
    add("--file-systems", type=names_among(FILE_SYSTEMS), default=list(FILE_SYSTEMS), metavar="NAME[,NAME]",
        help=f"default: {','.join(FILE_SYSTEMS)}")
    add("--jobs", type=positive, default=6, help="scenarios that run at once, in up to 2 GB each (default: 6)")
    add("--seed", type=int, default=random.SystemRandom().getrandbits(32),
        help="fixes the order of the disk errors, but not the members' timing (default: random)")
    add("--binary", type=lambda text: Path(text).resolve(), default=binary(), help="default: the release build")
    add("--results", type=Path, metavar="FOLDER", help="create the folder of results here (default: TMPDIR)")
    return parser.parse_args()


def missing_requirements(options: argparse.Namespace) -> list[str]:
    programs = PACKAGES | {f"mkfs.{name}": FILE_SYSTEMS[name].package for name in options.file_systems}
    missing = [f"{name}, from the package {package}" for name, package in programs.items() if not shutil.which(name)]
    missing += [device for device in ("/dev/fuse", "/dev/loop-control") if not os.path.exists(device)]
    if os.geteuid() != 0:
        missing.append("root, to mount loop devices")
    if not options.binary.exists():
        missing.append(f"{options.binary}, from `make build`")
    if not (etcd := TOOLS / "bin/etcd-3.5").exists():
        missing.append(f"{etcd}, from `Tests/Conformance/tools.sh --etcd`")
    return missing


def plan(options: argparse.Namespace, scenarios: list[str], results: Path) -> list[Order]:
    shares = sum(SCENARIOS[name].share for name in scenarios) * len(options.file_systems)
    return [Order(name, system,
                  CONTROL_STATES if name == CONTROL else math.ceil(options.states * SCENARIOS[name].share / shares),
                  options.seed, str(results), options.case)
            for name in scenarios for system in options.file_systems]


class Worker:
    """The process of one order, which prints a line of JSON for each outcome."""

    def __init__(self, order: Order, executable: Path, tally: Tally) -> None:
        self.order, self.tally, self.began, self.partial = order, tally, time.monotonic(), b""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}
        self.process = subprocess.Popen(
            [*ISOLATION, sys.executable, "-m", "power.worker", json.dumps(asdict(order))],
            env=environment | {"MARTLET_BIN": str(executable), "GRPC_VERBOSITY": "NONE"},
            cwd=Path(__file__).parents[1], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, process_group=0)

    def count(self, phase: str, outcome: Outcome, note: str) -> None:
        self.tally.add(self.order.scenario, self.order.file_system, phase, outcome)
        if outcome is Outcome.FAILED:
            print(f"FAILED: {self.order.scenario} on {self.order.file_system}: {phase}: {note}", flush=True)

    def receive(self) -> bool:
        """Counts what has arrived; False once the output has ended."""
        data = os.read(self.process.stdout.fileno(), 1 << 16)
        *lines, self.partial = (self.partial + data).split(b"\n")
        for phase, outcome, note in map(json.loads, lines):
            self.count(phase, Outcome(outcome), note)
        return bool(data)

    def finish(self) -> None:
        if status := self.process.wait():
            self.count("the worker", Outcome.FAILED, f"exit status {status}")
        counts = self.tally.counts[self.order.scenario, self.order.file_system]
        print(f"{self.order.scenario} on {self.order.file_system}: {describe(counts)} "
              f"in {time.monotonic() - self.began:.0f} s", flush=True)


def run_orders(orders: list[Order], options: argparse.Namespace, tally: Tally) -> None:
    running = selectors.DefaultSelector()
    try:
        while orders or running.get_map():
            while orders and len(running.get_map()) < options.jobs:
                worker = Worker(orders.pop(0), options.binary, tally)
                running.register(worker.process.stdout, selectors.EVENT_READ, worker)
            for key, _ in running.select():
                if not key.data.receive():
                    running.unregister(key.fileobj)
                    key.data.finish()
    finally:
        workers = [key.data for key in running.get_map().values()]
        for worker in workers:
            worker.process.kill()
        for worker in workers:
            worker.process.communicate()  # The output ends once the worker and its disk server have exited.


def main() -> int:
    options = parse_options()
    scenarios = [name for name in SCENARIOS if name in options.only or name == CONTROL]
    if scenarios == [CONTROL]:
        print("--only must name a scenario other than the negative control.", file=sys.stderr)
        return 2
    if missing := missing_requirements(options):
        print("This test needs:", *missing, sep="\n  ", file=sys.stderr)
        return 2
    if options.results:
        options.results.mkdir(parents=True, exist_ok=True)
    results = Path(tempfile.mkdtemp(prefix="power-loss-", dir=options.results)).resolve()
    print(f"Testing {options.binary} with --seed {options.seed}; the results go to {results}.", flush=True)
    tally, is_interrupted = Tally(options.file_systems, CONTROL), False
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        run_orders(plan(options, scenarios, results), options, tally)
    except KeyboardInterrupt:
        is_interrupted = True
    (results / "phases").write_text(tally.phase_list())
    print(f"\n{tally.table(scenarios)}\n\nThe counts of each phase are in {results / 'phases'}.")
    if is_interrupted:
        print(f"INTERRUPTED: {describe(tally.total())}")
        return 130
    complaints = tally.complaints(scenarios)
    print(*complaints, f"{'FAILED' if complaints else 'PASSED'}: {describe(tally.total())}", sep="\n")
    return 1 if complaints else 0


if __name__ == "__main__":
    sys.exit(main())
