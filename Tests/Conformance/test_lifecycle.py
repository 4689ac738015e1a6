"""test_lifecycle.py: two short seeds of `make lifecycle`, and its shrinking.

Belongs here: that the package lifecycle works. Never here: a fault that it has found, which gets a test of its own.
"""

import pytest

from lifecycle import life
from lifecycle.life import Life, Step
from lifecycle.world import Fault, Options
from server import binary

pytestmark = pytest.mark.martlet


@pytest.mark.cluster
@pytest.mark.netns
@pytest.mark.parametrize("actions", [
    "create join issue begin-rotation finish-rotation leak remove",
    "create rollback promote enable-auth encrypt bucket lose-all months"])
def test_a_short_life_keeps_the_promises(actions):
    # A NAT needs nft, and an IPv6 address would change how the clients of concurrent tests resolve names.
    # Whether a power cut happens depends on the machine's speed. A member that is down would change the steps.
    without = frozenset({"nat", "ipv6", "power-cut", "old-release", "from-etcd", "member-down"})
    steps = [Step(name, seed) for seed, name in enumerate(actions.split(), 2)]
    result = life.live(2, Options(binary(), without=without, patience=90), steps)
    assert not result.faults, result.faults[0].transcript
    assert result.steps == steps


def test_a_failure_is_shrunk_to_the_steps_and_variants_that_cause_it(monkeypatch):
    def live(seed, options, steps):
        names = [step.action for step in steps]
        promise = "broken" if {"issue", "join"} <= set(names) and "nat" not in options.without else "another"
        fault = Fault(promise, " ".join([*names, "without", *options.without]), len(steps))
        return Life(seed, steps, [fault], {"nat", "san"}, "", 0)

    monkeypatch.setattr(life, "live", live)
    options = Options(binary())
    failed = live(0, options, [Step(name, 0) for name in "create kill issue months kill image join renew".split()])
    assert life.shrink(failed, failed.faults[0], options, 60).transcript == "create issue join renew without san"
