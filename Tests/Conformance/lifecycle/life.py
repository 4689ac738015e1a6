"""life.py: runs the life of one cluster, whose steps a seed chooses, and shrinks one that has failed.

Belongs here: choosing, running and dropping steps. Never here: what an action does, or what is checked.
"""

from __future__ import annotations

import tempfile
import time
import traceback
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random
from typing import NamedTuple

from managed_hosts import Site

from . import disasters, migration  # noqa: F401  They declare the last actions.
from .advice import follow_advice
from .catalog import ACTIONS, VARIANTS
from .checks import check_all
from .hurried import check_hurried
from .world import Ended, Fault, Options, World

# A life begins with about half of these, so that its other steps meet the features that they turn on.
SETUP = ["forward", "forward", "join", "issue", "issue", "enable-auth", "encrypt"]


class Step(NamedTuple):
    """Each step has a seed of its own, so it makes the same choices after earlier steps were dropped."""

    action: str
    seed: int


@dataclass
class Life:
    seed: int
    steps: list[Step]
    faults: list[Fault]
    variants: set[str]  # those that its steps have chosen
    transcript: str
    seconds: float


def next_action(world: World, goal: str, depth: int = 0) -> str | None:
    """The goal if it is possible now, else a step toward it, or None if there is none."""
    if goal in world.without or depth > 5:
        return None
    for need in ACTIONS[goal].needs:
        if not need.holds(world):
            return need.remedy and next_action(world, need.remedy, depth + 1)
    return goal


def chosen_steps(world: World, random: Random) -> Iterator[Step]:
    """Each seed prefers some actions, so that they meet each other and their own second use."""
    names = sorted(ACTIONS)
    weights = [ACTIONS[name].weight * random.choice([0.2, 1, 4]) for name in names]
    seeds = Random(random.getrandbits(32))
    yield Step("create", seeds.getrandbits(32))
    setup = [name for name in random.sample(SETUP, len(SETUP)) if random.random() < 0.5]
    for goal in setup + random.choices(names, weights, k=100 * world.options.steps):
        while world.steps < world.options.steps and (name := next_action(world, goal)):
            yield Step(name, seeds.getrandbits(32))
            if name == goal:
                break


def take(world: World, step: Step) -> None:
    world.steps += 1
    world.note(f"--- {step.action}, after {time.monotonic() - world.began:.0f} s")
    world.random = Random(step.seed)
    is_thorough = world.random.random() < 0.25
    ACTIONS[step.action].run(world)
    # The number of choices that a check makes depends on its retries, so the advice gets a generator of its own.
    check_all(world)
    check_hurried(world)
    world.random = Random(step.seed + 1)
    if follow_advice(world, is_thorough):
        check_all(world)
        check_hurried(world)


def live(seed: int, options: Options, steps: list[Step] | None = None) -> Life:
    """Without `steps`, the seed chooses them. It also leaves out half of the variants, which would hide the others."""
    random, taken = Random(seed), []
    without = {name for name in sorted(VARIANTS) if random.random() < 0.5} | options.without
    with tempfile.TemporaryDirectory(prefix="lifecycle-") as folder:
        site, world = Site(Path(folder)), None
        try:
            world = World(site, options, without, random.getrandbits(32))
            with world.store, suppress(Ended):
                try:
                    for step in steps or chosen_steps(world, random):
                        if next_action(world, step.action) == step.action:
                            taken.append(step)
                            take(world, step)
                    world.note("--- the remaining advice")
                    if follow_advice(world, is_thorough=True):
                        check_all(world)
                except Ended:
                    raise
                except Exception as error:
                    world.fail(f"0: the test runs without a {type(error).__name__}", traceback.format_exc(), True)
        finally:
            for host in site.hosts:
                host.member.kill()
            if world and world.source:
                world.source.process.kill()
            site.network.close()
    for each in [*world.applications, *world.withdrawn, *world.retired]:
        if each.connection:
            each.connection.close()
    transcript = "\n".join(world.lines).replace(f"{folder}/", "")
    variants = (world.used & set(VARIANTS)) - without
    return Life(seed, taken, world.faults, variants, transcript, time.monotonic() - world.began)


def shrink(life: Life, fault: Fault, options: Options, seconds: float) -> Fault:
    """Drops steps, and then variants, while the same promise is still broken and there is time left."""
    deadline, steps = time.monotonic() + seconds, life.steps[:fault.steps]

    def fails(candidate: list[Step], changed: Options) -> bool:
        nonlocal fault, steps, options
        if time.monotonic() > deadline:
            return False
        result = live(life.seed, changed, candidate)
        same = [each for each in result.faults if each.promise == fault.promise]
        if same:
            fault, steps, options = same[0], result.steps[:same[0].steps], changed
        return bool(same)

    size = len(steps)
    while size > 1:
        size, start = (size + 1) // 2, 1
        # The first step creates the cluster, and the last one has failed.
        while start < len(steps) - 1:
            if not fails(steps[:start] + steps[min(start + size, len(steps) - 1):], options):
                start += size
    for variant in sorted(life.variants):
        fails(steps, replace(options, without=options.without | {variant}))
    return fault
