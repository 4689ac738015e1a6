"""parity.py: runs seeded, well-behaved fleets against etcd and Martlet, each alone under the same memory limit.

The exit status is 0 if Martlet served every fleet that etcd served and never died, and 1 otherwise. It is also 1 if
etcd served no fleet, because nothing was compared then.
"""

from __future__ import annotations

import argparse
import random
import resource
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from etcdctl import TOOLS
from greedy.fleets import FAILURES, FLEETS, Clients, Fleet
from greedy.members import MIB, MemoryGuard, disk_directory
from greedy.run import SAMPLE_SECONDS, sequence
from launch import cgroups
from server import Certificates, Server, binary, make_certificates

ETCD = TOOLS / "bin/etcd-3.5"
LIMITS_MIB = (128, 256, 512)


@dataclass(frozen=True)
class Outcome:
    """What one server did with one fleet."""

    error: str | None = None
    has_died: bool = False
    peak: int = 0
    seconds: float = 0.0

    @property
    def is_served(self) -> bool:
        return not (self.error or self.has_died)

    def __str__(self) -> str:
        result = "died" if self.has_died else f"failed ({self.error})" if self.error else "served"
        return f"{result} after {self.seconds:.0f} s, with a peak of {self.peak // MIB} MiB"


def is_finding(etcd: Outcome, martlet: Outcome) -> bool:
    return martlet.has_died or (etcd.is_served and not martlet.is_served)


def serve(executable: Path, fleet: Fleet, limit: int, certificates: Certificates) -> Outcome:
    """Runs a fleet against a new server."""
    with ExitStack() as cleanup:
        try:
            [cgroup] = cgroups.create([limit], cleanup)
        except OSError as error:
            print(f"  NO CGROUP ({error}); using a watchdog on RssAnon")
            cgroup = None
        thread = cleanup.enter_context(ThreadPoolExecutor(1))
        server = Server(executable=executable, certificates=None if fleet.security == "plain" else certificates,
                        client_cert_auth=fleet.security == "mutual", start=False)
        cleanup.callback(server.close)
        guard = MemoryGuard(server, limit, cgroup)
        if executable == ETCD:
            server.flags.clear()  # It has no flag for a memory limit.
        server.start()
        began = time.monotonic()
        done = thread.submit(fleet.run, Clients(server, cleanup))
        while not wait([done], SAMPLE_SECONDS).done:
            guard.sample()
        guard.sample()
        try:
            error = done.result()
        except FAILURES as failure:
            error = f"{type(failure).__name__}: {failure}"
        return Outcome(error, guard.kills > 0 or not server.running, guard.peak, time.monotonic() - began)


def run(options: argparse.Namespace, certificates: Certificates) -> bool:
    """Returns whether the run passed."""
    deadline = time.monotonic() + options.seconds
    compared = findings = 0
    for number, (name, seed) in enumerate(sequence(options.seed, options.only)):
        if number >= len(options.only) and time.monotonic() >= deadline:
            break
        choose = random.Random(seed)
        limit_mib = choose.choice(LIMITS_MIB)
        fleet = FLEETS[name].draw(choose, limit_mib)
        print(f"{limit_mib} MiB: {fleet}")
        etcd, martlet = (serve(each, fleet, limit_mib * MIB, certificates) for each in (ETCD, options.binary))
        print(f"  etcd {etcd}\n  Martlet {martlet}{': FINDING' if is_finding(etcd, martlet) else ''}")
        compared += etcd.is_served
        findings += is_finding(etcd, martlet)
    passed = compared > 0 and findings == 0
    print(f"{'PASSED' if passed else 'FAILED'}: seed {options.seed}, {compared} fleets compared, {findings} findings")
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m greedy.parity", description=__doc__.partition(": ")[2])
    add = parser.add_argument
    add("--seed", type=int, default=random.SystemRandom().getrandbits(32), help="fixes the fleets (default: random)")
    add("--seconds", type=float, default=60, help="start fleets for this long, and each at least once (default: 60)")
    add("--only", nargs="+", choices=FLEETS, default=list(FLEETS), help="run only these fleets")
    add("--binary", type=lambda text: Path(text).resolve(), default=binary(), help="default: the release build")
    add("--directory", type=Path, metavar="DIR", help="where the data goes (default: a temporary directory on a disk)")
    options = parser.parse_args()
    for executable in (ETCD, options.binary):
        if not executable.is_file():
            parser.error(f"there is no binary {executable}; `make greedy-fleets` provides both")
    print(f"seed {options.seed}, {options.seconds:g} s, {options.binary}")
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    tempfile.tempdir = str(disk_directory(options.directory).resolve())
    with tempfile.TemporaryDirectory() as folder:
        return 0 if run(options, make_certificates(Path(folder))) else 1


if __name__ == "__main__":
    # Unwind on SIGTERM too, so that the cgroups and the data are removed.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    sys.stdout.reconfigure(line_buffering=True)
    sys.exit(main())
