"""__main__.py: runs greedy but legal clients against three members in memory cgroups.

The exit status is 0 if every action ran and there was no finding, and 1 otherwise. A finding is a member that was
killed or exited, an election that was not requested, a bystander that waited 2 s or lost its lease, a call without a
byte or an error for 60 s, a wrong result, or (without --busy-host) a member that turned clients away.
"""

from __future__ import annotations

import argparse
import random
import signal
import sys
from pathlib import Path

from greedy.actions import ACTIONS
from greedy.run import Options, run
from server import binary


def action_names(text: str) -> list[str]:
    names = text.split(",")
    if unknown := [name for name in names if name not in ACTIONS]:
        raise argparse.ArgumentTypeError(f"unknown action {', '.join(unknown)}; --help lists them")
    return names


def memory_limits(text: str) -> list[int]:
    limits = [int(part) for part in text.split(",")]
    if len(limits) != 3 or min(limits) < 64:
        raise argparse.ArgumentTypeError("three limits of at least 64 MiB are needed")
    return limits


def parse_options() -> Options:
    listing = "\n".join(f"  {name:24}{action.__doc__}" for name, action in ACTIONS.items())
    parser = argparse.ArgumentParser(
        prog="python -m greedy", description=__doc__.partition(": ")[2], epilog=f"actions:\n{listing}",
        formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--seed", type=int, default=random.SystemRandom().getrandbits(32),
        help="fixes the sequence of actions and their parameters (default: random)")
    add("--seconds", type=float, default=60, help="start actions for this long, and each at least once (default: 60)")
    add("--only", type=action_names, default=list(ACTIONS), metavar="ACTION[,ACTION]", help="run only these actions")
    add("--binary", type=lambda text: Path(text).resolve(), default=binary(), help="default: the release build")
    add("--limits", type=memory_limits, default=[128, 256, 512], metavar="MIB,MIB,MIB",
        help="the members' memory limits (default: 128,256,512)")
    add("--concurrency", type=int, default=4, help="actions that run at once (default: 4)")
    add("--hold", type=float, metavar="SECONDS",
        help="maximum time for which a client stalls (default: a twentieth of --seconds, from 3 to 75)")
    add("--light", action="store_true", help="at most 20,000 keys or 140 MB per action, for a short run")
    add("--busy-host", action="store_true",
        help="for a host that may starve the members: an election timeout of 2 s, and the bystander may wait 5 s")
    add("--restart", action="store_true", help="restart dead members and continue, to list all findings in one run")
    add("--keep", type=Path, metavar="DIR", help="copy the members' logs and the timeline of actions to DIR")
    add("--directory", type=Path, metavar="DIR", help="where the data goes (default: a temporary directory on a disk)")
    add("--no-cgroups", action="store_true", help="use --martlet-memory-limit and a watchdog instead of cgroups")
    arguments = parser.parse_args()
    if not arguments.binary.is_file():
        parser.error(f"there is no binary {arguments.binary}")
    if arguments.hold is None:
        arguments.hold = min(max(arguments.seconds / 20, 3), 75)
    return Options(**vars(arguments))


if __name__ == "__main__":
    # Unwind on SIGTERM too, so that the cgroups and the data are removed.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    sys.stdout.reconfigure(line_buffering=True)
    sys.exit(0 if run(parse_options()) else 1)
