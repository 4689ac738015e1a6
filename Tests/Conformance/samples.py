#!/usr/bin/env python3
"""samples.py: runs the sample clients under martlet-testbed; as a program, runs the correct ones with many seeds.

    samples.py [--seeds 50] [--jobs 8] [--server BINARY] [--wrong]

Belongs here: which scenario finds which mistake. Never here: the clients (sample_clients.py).
"""

import argparse
import json
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from server import REPOSITORY, binary, is_etcd

TESTBED = (REPOSITORY / ".build/release" if is_etcd() else binary().parent) / "martlet-testbed"
CLIENTS = Path(__file__).with_name("sample_clients.py")
# The rule, which is also the mistake; the client; a scenario that exposes it.
SAMPLES = [
    ("watch-not-resumed", "watcher", "restart"),
    ("watch-not-resumed", "watcher", "quorum"),
    ("watch-gap", "watcher", "restart"),
    ("no-list-after-compaction", "watcher", "compaction"),
    ("future-revision", "watcher", "restore"),
    ("stale-watch", "watcher", "partition"),
    ("dead-connection", "watcher", "blackhole"),
    ("dead-connection", "watcher", "freeze"),
    ("renewal-stopped", "registrant", "keepalive"),
    ("renewal-stopped", "registrant", "lease"),
    ("dead-lease-used", "registrant", "lease"),
    ("lease-not-replaced", "registrant", "lease"),
    ("write-without-lock", "holder", "lock"),
    ("write-without-lock", "holder", "campaign"),
    ("write-repeated", "counter", "lost-response"),
    ("no-new-login", "reader", "token"),
    ("watch-gap", "watcher", "race"),
    ("lost-update", "counter", "conflict"),
    ("no-progress", "counter", "lost-response"),
    ("rival-evicted", "mutex", "lock"),
]
CORRECT = sorted({(client, scenario) for _, client, scenario in SAMPLES}
                 | {("watcher", "stall"), ("watcher", "slow"), ("registrant", "quorum")})
# These take too long for the gate.
MIXED = [(client, "mixed") for client in ("counter", "holder", "mutex", "registrant", "watcher")]


def run(*arguments, **options):
    """The finished process, and its report if it wrote one."""
    with tempfile.TemporaryDirectory() as out:
        done = subprocess.run([TESTBED, "run", "--server", binary(), "--out", out, *arguments], text=True,
                              capture_output=True, timeout=300, **options)
        done.files = {file.name: file.read_text() for file in Path(out).iterdir()}
        done.report = json.loads(done.files.get("report.json", "null"))
        return done


def run_sample(client, scenario, seed, mistake=None, flags=()):
    """A wrong client never recovers, so it gets a short grace period."""
    wrong = ["--grace=5s", "--", sys.executable, CLIENTS, client, mistake]
    return run("--scenario", scenario, "--seed", str(seed), "--stop", "--strict", *flags,
               *(wrong if mistake else ["--", sys.executable, CLIENTS, client]))


def rules(done):
    return sorted({finding["rule"] for finding in done.report["findings"]})


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=50)
    parser.add_argument("--jobs", type=int, default=8)
    parser.add_argument("--server", default=binary())
    parser.add_argument("--wrong", action="store_true", help="run the wrong clients instead")
    options = parser.parse_args()
    cases = SAMPLES if options.wrong else [(None, *pair) for pair in CORRECT + MIXED]

    def as_expected(mistake, client, scenario, seed):
        done = run_sample(client, scenario, seed, mistake, ["--server", options.server])
        if done.returncode == (1 if mistake else 0) and rules(done) == ([mistake] if mistake else []):
            return True
        print(done.stderr, flush=True)
        return False

    with ThreadPoolExecutor(options.jobs) as pool:
        runs = {case: [pool.submit(as_expected, *case, seed) for seed in range(1, options.seeds + 1)] for case in cases}
        for (mistake, client, scenario), results in runs.items():
            count = sum(result.result() for result in results)
            print(f"{client}, {mistake or 'correct'}, {scenario}: {count} of {options.seeds} as expected", flush=True)
        return 0 if all(result.result() for results in runs.values() for result in results) else 1


if __name__ == "__main__":
    sys.exit(main())
