"""Runs every long suite that has not yet passed on these sources, and prints one table; `make release-check`.

The exit status is 0 if all chosen parts have passed, 1 if one has failed, and 3 if none has failed but one has not run.
"""

from __future__ import annotations

import argparse
import fcntl
import signal
import sys
from contextlib import suppress
from pathlib import Path

from .parts import FOLDER, PARTS
from .results import FAILED, NOT_RUN, PASSED, Results
from .runner import Part, run


def main(arguments: list[str], parts: list[Part], folder: Path) -> int:
    parser = argparse.ArgumentParser(prog="release-check", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help="run only these, and what they need (PARTS=)")
    parser.add_argument("--without", nargs="*", default=[], metavar="PART", help="leave these out (WITHOUT=)")
    parser.add_argument("--again", action="store_true", help="also run chosen parts that have passed")
    parser.add_argument("--list", action="store_true", help="only print the parts and their commands")
    parser.add_argument("--report", action="store_true", help="only print the table")
    options = parser.parse_args(arguments)
    names = [part.name for part in parts]
    if unknown := [name for name in options.parts + options.without if name not in names]:
        parser.error(f"there is no part {unknown[0]}; the parts are: {' '.join(names)}")
    if options.list:
        print("\n".join(f"{part.name}: {part.command}" for part in parts))
        return 0
    chosen = set(options.parts or names) - set(options.without)
    if not chosen:
        parser.error("no part is left to run")

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if (number, signal.getsignal(number)) != (signal.SIGHUP, signal.SIG_IGN):  # nohup
            signal.signal(number, signal.default_int_handler)
    results = Results(folder)
    needed = set(chosen)
    for part in reversed(parts):
        if part.name in needed:
            needed |= set(part.after) - set(options.without)
    due = {name for name in needed if results.outcome(name) != PASSED} | (chosen if options.again else set())
    if not options.report:
        with (folder / "lock").open("w") as lock, suppress(KeyboardInterrupt):
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                parser.error(f"another release check is running in {folder}")
            run([part for part in parts if part.name in due], results)

    outcomes = [results.outcome(name) for name in names]
    report = (f"{results.table(names)}\nOf {len(names)} parts on {results.sources}, {outcomes.count(PASSED)} passed, "
              f"{outcomes.count(FAILED)} failed and {outcomes.count(NOT_RUN)} did not run.\n")
    (folder / "table.md").write_text(report)
    print(f"\n{report}", end="")
    outcomes = [results.outcome(name) for name in needed]
    return 1 if FAILED in outcomes else 3 if NOT_RUN in outcomes else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], PARTS, FOLDER))
