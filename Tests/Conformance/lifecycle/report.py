"""report.py: what a run has found, and which ordered pairs of actions it has tried.

Belongs here: text about finished lives. Never here: running them (life.py).
"""

from __future__ import annotations

from collections import Counter
from itertools import combinations, pairwise

from .catalog import ACTIONS, VARIANTS
from .life import Life


def pairs(lives: list[Life], without: frozenset[str]) -> str:
    """Nothing precedes `create`, so the table leaves it out."""
    names = [name for name in sorted(ACTIONS) if name not in without and name != "create"]
    sequences = [[step.action for step in life.steps[1:]] for life in lives]
    adjacent = {pair for sequence in sequences for pair in pairwise(sequence)}
    ordered = {pair for sequence in sequences for pair in combinations(sequence, 2)}
    counts = Counter(name for sequence in sequences for name in sequence)
    lines = ["The column's action followed the row's directly (#), later in the same life (+), or never (.).",
             " " * 29 + "".join(f"{number:3}" for number in range(1, len(names) + 1))]
    for number, first in enumerate(names, 1):
        marks = ["#" if (first, then) in adjacent else "+" if (first, then) in ordered else "." for then in names]
        lines.append(f"{number:2} {first:20}{counts[first]:5}x  " + "  ".join(marks))
    both = sum((first, then) in ordered and (then, first) in ordered for first, then in combinations(names, 2))
    lines.append(f"Tried {len(ordered)} of {len(names) ** 2} ordered pairs, {len(adjacent)} of them directly, and "
                 f"{both} of {len(names) * (len(names) - 1) // 2} pairs in both orders. Some pairs are impossible.")
    return "\n".join(lines)


def summary(lives: list[Life], without: frozenset[str]) -> str:
    seeds: dict[str, list[int]] = {}
    for life in lives:
        for fault in life.faults:
            seeds.setdefault(fault.promise, []).append(life.seed)
    untried = set(VARIANTS) - without - {variant for life in lives for variant in life.variants}
    passed = [life for life in lives if not life.faults]
    return "\n".join([
        f"Left out: {', '.join(sorted(without)) or 'nothing'}.",
        f"Variants that no seed chose: {', '.join(sorted(untried)) or 'none'}.",
        *(f"BROKEN {promise} (seeds {', '.join(map(str, found[:5]))}; {len(found)} in all)"
          for promise, found in sorted(seeds.items())),
        f"{len(passed)} of {len(lives)} seeds passed, with {sum(len(life.steps) for life in passed)} steps "
        f"in {sum(life.seconds for life in passed) / 60:.1f} minutes of cluster life."])
