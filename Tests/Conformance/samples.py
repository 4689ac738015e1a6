#!/usr/bin/env python3
"""samples.py: runs the sample clients under martlet-testbed; as a program, runs the correct ones with many seeds.

    samples.py [--seeds 50] [--jobs 8] [--server BINARY] [--wrong]

Belongs here: which scenario finds which mistake. Never here: the clients (sample_clients.py, sample_services.py).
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
SERVICES = Path(__file__).with_name("sample_services.py")
# The rule; the program of sample_services.py; a scenario; the mistake.
SERVICE_SAMPLES = [
    ("stale-view", "cache", "busy", "first-event-only"),
    ("stale-view", "cache", "busy", "truncates"),
    ("stale-view", "cache", "compaction", "keeps-deleted"),
    ("stale-view", "cache", "busy", "empty-is-deleted"),
    ("view-regressed", "cache", "stale", "stale-reads"),
    ("no-list-after-compaction", "cache", "compaction", "ignores-cancel"),
    ("no-failover", "cache", "failover", "one-member"),
    ("retry-storm", "cache", "outage", "no-pause"),
    ("two-leaders", "candidate", "leaders", "never-resigns"),
    ("two-leaders", "candidate", "lease", "never-resigns"),
    ("no-leader", "candidate", "leaders", "no-lease"),
]
CORRECT_SERVICES = sorted({(program, scenario) for _, program, scenario, _ in SERVICE_SAMPLES} | {("cache", "mixed")})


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
    if client in ("cache", "candidate"):
        return run_service(client, scenario, seed, mistake, flags)
    wrong = ["--grace=5s", "--", sys.executable, CLIENTS, client, mistake]
    return run("--scenario", scenario, "--seed", str(seed), "--stop", "--strict", *flags,
               *(wrong if mistake else ["--", sys.executable, CLIENTS, client]))


def run_service(program, scenario, seed, mistake=None, flags=()):
    with tempfile.TemporaryDirectory() as folder:
        judged = (["--view", f"cat {folder}/view."] if program == "cache"
                  else ["--copies=2", "--leads", f"test -e {folder}/leads.$MARTLET_TESTBED_COPY"])
        return run("--scenario", scenario, "--seed", str(seed), "--stop", "--strict", *judged,
                   *(["--grace=5s"] if mistake else []), *flags, "--", sys.executable, SERVICES, program, folder,
                   mistake or "")


def rules(done):
    return sorted({finding["rule"] for finding in done.report["findings"]})


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=50)
    parser.add_argument("--jobs", type=int, default=8)
    parser.add_argument("--server", default=binary())
    parser.add_argument("--wrong", action="store_true", help="run the wrong clients instead")
    options = parser.parse_args()
    cases = ([(*sample, sample[0]) for sample in SAMPLES] + SERVICE_SAMPLES if options.wrong
             else [(None, *pair, None) for pair in CORRECT + MIXED + CORRECT_SERVICES])

    def as_expected(rule, client, scenario, mistake, seed):
        done = run_sample(client, scenario, seed, mistake, ["--server", options.server])
        if (done.returncode == 1 and rule in rules(done)) if mistake else done.returncode == 0:
            return True
        print(done.stderr, flush=True)
        return False

    with ThreadPoolExecutor(options.jobs) as pool:
        runs = {case: [pool.submit(as_expected, *case, seed) for seed in range(1, options.seeds + 1)] for case in cases}
        for (_, client, scenario, mistake), results in runs.items():
            count = sum(result.result() for result in results)
            print(f"{client}, {mistake or 'correct'}, {scenario}: {count} of {options.seeds} as expected", flush=True)
        return 0 if all(result.result() for results in runs.values() for result in results) else 1


if __name__ == "__main__":
    sys.exit(main())
