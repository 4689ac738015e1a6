"""test_greedy.py: a short run of the generator of greedy clients, and checks that it notices what it must.

Belongs here: the run that is part of the gate; MARTLET_GREEDY_SEED chooses another one. Never here: an action.
"""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from greedy.actions import ACTIONS
from greedy.fields import Abridger, Fields
from greedy.job import WrongResult
from greedy.keys import KeySet, Shape
from greedy.parity import Outcome, is_finding
from greedy.report import MASS_DELETION, Report, Span
from greedy.run import sequence
from greedy.watchers import Watchers
from schema import mvcc, pb

pytestmark = pytest.mark.martlet


@pytest.mark.cluster
@pytest.mark.timed
def test_greedy_clients_harm_no_member_and_no_bystander():
    seed = os.environ.get("MARTLET_GREEDY_SEED", "1")
    command = [sys.executable, "-m", "greedy", f"--seed={seed}", "--seconds=45", "--light", "--busy-host"]
    assert subprocess.run(command, cwd=Path(__file__).parent).returncode == 0


def test_the_seed_fixes_the_sequence_and_each_round_has_every_action():
    def first_round(seed):
        return list(itertools.islice(sequence(seed, list(ACTIONS)), len(ACTIONS)))

    assert first_round(1) == first_round(1) != first_round(2)
    assert {name for name, _ in first_round(1)} == set(ACTIONS)


@pytest.mark.parametrize("deletions, passes", [
    ([], False), ([(10, 15)], True), ([(10, 10.5)], False), ([(10, 12.5), (12.5, 15)], False)])
def test_only_a_single_mass_deletion_excuses_a_wait(deletions, passes):
    report = Report()
    report.spans = [Span(MASS_DELETION, start, end) for start, end in deletions]
    report.bystander_wait("put", 10, 15)
    assert report.conclude([], []) == passes


@pytest.mark.parametrize("step", [7, 16_384])
def test_an_abridged_message_keeps_its_counts(step):
    kvs = [mvcc.KeyValue(key=b"k", mod_revision=9, value=b"v" * size) for size in (1, 100_000, 0, 40_000)]
    whole = pb.RangeResponse(kvs=kvs, count=400).SerializeToString()
    abridger, pending = Abridger(len(whole)), bytearray()
    for offset in range(0, len(whole), step):
        pending += whole[offset:offset + step]
        abridger.consume(pending)
    fields = Fields(memoryview(abridger.message))
    assert (abridger.missing, fields.counts[2], fields.integers[4], fields.message(2).integers[3]) == (0, 4, 400, 9)


@pytest.mark.parametrize("etcd, martlet, expected", [
    (Outcome(), Outcome(), False), (Outcome(), Outcome("refused"), True), (Outcome("refused"), Outcome(), False),
    (Outcome(has_died=True), Outcome("refused"), False), (Outcome(has_died=True), Outcome(has_died=True), True)])
def test_martlet_may_refuse_only_a_fleet_that_etcd_does_not_serve(etcd, martlet, expected):
    assert is_finding(etcd, martlet) == expected


def test_an_action_that_never_ran_fails_the_run():
    assert not Report().conclude(["sql"], [])


@pytest.mark.parametrize("revisions", [[2, 4], [2, 2, 4]], ids=["skipped", "repeated"])
def test_a_watch_with_wrong_events_is_a_finding(revisions):
    class Replay:
        def start(self, path, body, on_message, half_close):
            self.on_message = on_message
            return SimpleNamespace(is_done=False, error=None)

        def pump(self, until):
            for revision in revisions:
                event = mvcc.Event(kv=mvcc.KeyValue(mod_revision=revision))
                self.on_message(memoryview(pb.WatchResponse(watch_id=1, events=[event]).SerializeToString()))

    with pytest.raises(WrongResult):
        Watchers(None, Replay(), KeySet(b"/k/", Shape(1, 1))).follow(revision=4, events=3)
