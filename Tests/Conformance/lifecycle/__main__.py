"""__main__.py: the command line of `make lifecycle`.

Belongs here: options, parallel jobs and the exit status. Never here: a cluster's life (life.py).
"""

from __future__ import annotations

import argparse
import itertools
import multiprocessing
import os
import random
import sys
import time
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from pathlib import Path

from server import binary

from . import report
from .catalog import ACTIONS, PLANTED_BUGS, VARIANTS
from .hosts import unsupported_variants
from .life import Life, live, shrink
from .world import Options


def parse() -> argparse.Namespace:
    variants = [f"  {name:24}{text}" for name, text in VARIANTS.items()]
    parser = argparse.ArgumentParser(
        prog="lifecycle", formatter_class=argparse.RawDescriptionHelpFormatter,
        description="Runs random sequences of an operator's actions, and checks the manual's promises after each.",
        epilog="\n".join(["actions:", *(f"  {name}" for name in sorted(ACTIONS)), "variants:", *variants]))
    parser.add_argument("--seeds", help="one seed, or FIRST..LAST (default: fresh ones until the time is over)")
    parser.add_argument("--minutes", type=float, help="start no seed after this time (default: 10 without --seeds)")
    parser.add_argument("--steps", type=int, default=Options.steps, help="steps of each seed")
    parser.add_argument("--jobs", type=int, default=2, help="clusters that run at the same time")
    parser.add_argument("--martlet", type=Path, default=binary(), help="the binary under test")
    parser.add_argument("--old", type=Path, help="the release to upgrade from; without it, upgrades are left out")
    parser.add_argument("--without", nargs="+", default=[], metavar="NAME", choices=[*ACTIONS, *VARIANTS],
                        help="leave these actions or variants out")
    parser.add_argument("--plant", choices=PLANTED_BUGS, default="",
                        help="turn on a bug that the run must find, in the binary that `make test-file` builds")
    parser.add_argument("--keep-going", action="store_true", help="go on after a failure, and list the distinct ones")
    parser.add_argument("--shrink", type=float, default=300, metavar="SECONDS", help="time to shrink each failure")
    parser.add_argument("--patience", type=float, default=Options.patience, metavar="SECONDS",
                        help="how long a promise may take to come true")
    parser.add_argument("--verbose", action="store_true", help="print the transcripts of seeds that pass too")
    return parser.parse_args()


def options_from(arguments: argparse.Namespace) -> Options:
    without = set(arguments.without) | unsupported_variants()
    if not arguments.old:
        without |= {"upgrade", "old-release"}
    return Options(arguments.martlet.resolve(), arguments.old and arguments.old.resolve(), frozenset(without),
                   arguments.steps, arguments.patience, arguments.keep_going, arguments.plant)


def seeds_from(arguments: argparse.Namespace) -> Iterator[int]:
    if arguments.seeds:
        first, _, last = arguments.seeds.partition("..")
        seeds = iter(range(int(first), int(last or first) + 1))
    else:
        seeds = itertools.count(random.randrange(10**6) * 1000)
    minutes = arguments.minutes or (float("inf") if arguments.seeds else 10)
    deadline = time.monotonic() + 60 * minutes
    return itertools.takewhile(lambda _: time.monotonic() < deadline, seeds)


def main() -> int:
    arguments = parse()
    options, seeds = options_from(arguments), seeds_from(arguments)
    # gRPC would log every handshake that a member refuses.
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")
    lives: list[Life] = []
    known: set[str] = set()
    running: set[Future] = set()
    with ProcessPoolExecutor(arguments.jobs, multiprocessing.get_context("spawn")) as pool:
        while True:
            if options.keeps_going or not known:
                free = max(0, arguments.jobs - len(running))
                running |= {pool.submit(live, seed, options) for seed in itertools.islice(seeds, free)}
            if not running:
                break
            finished, running = wait(running, return_when=FIRST_COMPLETED)
            for result in [future.result() for future in finished]:
                if not isinstance(result, Life):
                    print(f"\n# The shortest sequence that was found:\n{result.transcript}\n", flush=True)
                    continue
                lives.append(result)
                print(f"seed {result.seed}: {'FAILED' if result.faults else 'passed'} in {result.seconds:.0f} s:",
                      *(step.action for step in result.steps), flush=True)
                if arguments.verbose:
                    print(result.transcript, flush=True)
                for fault in [each for each in result.faults if each.promise not in known]:
                    known.add(fault.promise)
                    print(f"\n# Seed {result.seed}:\n{fault.transcript}\n", flush=True)
                    if arguments.shrink:
                        running.add(pool.submit(shrink, result, fault, options, arguments.shrink))
    print(report.pairs(lives, options.without), report.summary(lives, options.without), sep="\n")
    return 1 if known else 0


if __name__ == "__main__":
    sys.exit(main())
