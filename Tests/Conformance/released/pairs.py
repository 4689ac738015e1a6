#!/usr/bin/env python3
"""Runs a buggy and a fixed release of real etcd clients under martlet-testbed, and compares the findings.

Without names, it runs all pairs. It fails if a fixed release is accused of the rule that caught the buggy one or could
not be tested, and, in a run of all pairs, if fewer than nine are caught. The runs with copies must be named.
Documentation/clients/TestbedFindings.md has the bugs and their reports.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
BUILD = HERE.parents[2] / ".build/release"
TOOLS = Path(os.environ.get("MARTLET_TOOLS", Path.home() / ".cache/martlet-tools")).resolve()
MINIMUM_CAUGHT = 9
ETCDCTL, OLD_ETCD = ("etcd-client", "3.5.16"), ("etcd-server", "3.5.16")


class Pair(NamedTuple):
    package: str
    buggy: str
    fixed: str
    driver: str
    scenario: str
    has_view: bool = False
    needs_old_etcd: bool = False


class Copies(NamedTuple):
    package: str
    version: str
    driver: str
    leads: str
    trials: int
    expected: str


PAIRS = {
    "etcdctl-lock": Pair("etcd-client", "3.4.23", "3.5.16", "etcdctl_lock_counter", "campaign"),
    "vip-manager-compaction": Pair("vip-manager2", "3.0.0", "5.0.0", "vip_manager", "compaction"),
    # Newer servers check the token of a renewal too, so both of these releases would hit the bug of the next pair.
    "patroni-grant-token": Pair("patroni", "2.1.4", "2.1.5", "patroni_replica", "token", True, needs_old_etcd=True),
    "patroni-renewal-token": Pair("patroni", "4.1.0", "4.1.1", "patroni_replica", "token", True),
    "patroni-unresponsive": Pair("patroni", "2.1.2", "2.1.3", "patroni_replica", "freeze", True),
    "patroni-stale": Pair("patroni", "4.0.5", "4.0.6", "patroni_replica", "stale", True),
    "patroni-compaction": Pair("patroni", "4.0.6", "4.0.7", "patroni_replica", "compaction", True),
    "etcd3-error": Pair("etcd3", "0.5.2", "0.6.0", "etcd3_new_clients", "restart", True),
    "etcd3-compaction": Pair("etcd3", "0.6.2", "0.7.0", "etcd3_new_clients", "compaction", True),
    "etcd3-thread": Pair("etcd3", "0.7.0", "0.8.1", "etcd3_one_client", "restart", True),
    "etcd3-py-compaction": Pair("etcd3-py", "0.1.5", "0.1.6", "etcd3_py_watch", "compaction", True),
    "etcd3-py-renewals": Pair("etcd3-py", "0.1.5", "0.1.6", "etcd3_py_lease", "outage"),
    "etcd3gw-timeout": Pair("etcd3gw", "2.3.0", "2.4.0", "etcd3gw_lease", "blackhole"),
    "etcd3gw-large": Pair("etcd3gw", "2.4.0", "2.4.1", "etcd3gw_watch", "busy", True),
    "tooz-renewal": Pair("tooz", "1.67.0", "1.67.1", "tooz_member", "keepalive"),
    "tooz-dead-lease": Pair("tooz", "2.11.1", "3.0.0", "tooz_member", "lease"),
}
COPIES = {
    "patroni-copies": Copies(
        "patroni", "4.1.6", "patroni_postgresql",
        "PGCONNECT_TIMEOUT=2 psql -XAt -h 127.0.0.1 -p $((5431 + MARTLET_TESTBED_COPY)) -U postgres"
        " -c 'select pg_is_in_recovery()' 2>/dev/null | grep -qx f", 20, "passed"),
    "etcdctl-copies": Copies("etcd-client", "3.5.16", "etcdctl_lock_service",
                             "! flock --shared --nonblock service$MARTLET_TESTBED_COPY true", 3, "two-leaders"),
}

# The Debian suite of each release that does not come from PyPI.
SUITES = {("etcd-client", "3.4.23"): "bookworm", ETCDCTL: "trixie", OLD_ETCD: "trixie",
          ("vip-manager2", "3.0.0"): "trixie", ("vip-manager2", "5.0.0"): "forky"}
# All releases of a Python package run with the same dependencies, so that a pair differs in nothing else.
DEPENDENCIES = {
    "patroni": "python-etcd==0.4.5 urllib3<2 six PyYAML click prettytable psutil python-dateutil psycopg2-binary",
    "etcd3": "protobuf==3.20.3 grpcio==1.85.1 tenacity==6.3.1 six",
    "etcd3-py": "requests urllib3<2 aiohttp six semantic-version",
    "etcd3gw": "requests futurist pbr six setuptools<80",
    "tooz": "etcd3gw==2.4.1 tenacity==6.3.1 oslo.utils==7.4.0 oslo.serialization stevedore fasteners voluptuous six"
            " setuptools<80",
}


def from_pypi(place: Path, *requirements: str) -> None:
    subprocess.run([sys.executable, "-m", "pip", "install", "-q", "--disable-pip-version-check", "--no-warn-conflicts",
                    "--root-user-action=ignore", f"--target={place}", *requirements], check=True)


def from_debian(place: Path, suite: str, package: str, version: str) -> None:
    """Unpacks the package, without changing the machine's apt configuration."""
    archives = subprocess.check_output(
        ["apt-get", "indextargets", "--format=$(REPO_URI)", "Origin: Debian", "Label: Debian"], text=True).split()
    mirror = os.environ.get("MARTLET_MIRROR") or next(iter(archives), None)
    if not mirror:
        sys.exit("apt knows no Debian archive: run apt-get update, or name one in MARTLET_MIRROR")
    with tempfile.TemporaryDirectory() as work:
        Path(work, "sources.list").write_text(f"deb {mirror} {suite} main\n")
        Path(work, "lists").mkdir()
        apt = ["apt-get", "-qq", *(f"-o{option}" for option in (
            f"Dir::Etc::sourcelist={work}/sources.list", "Dir::Etc::sourceparts=-", f"Dir::Cache={work}",
            f"Dir::State::lists={work}/lists", "Dir::State::status=/dev/null", "APT::Sandbox::User=root"))]
        subprocess.run([*apt, "update"], check=True)
        subprocess.run([*apt, "download", f"{package}={version}-*"], cwd=work, check=True)
        subprocess.run(["dpkg-deb", "-x", next(Path(work).glob("*.deb")), place], check=True)


def install(package: str, version: str) -> list[Path]:
    """Installs a release and its dependencies, unless they are there, and returns their directories."""
    suite = SUITES.get((package, version))
    parts = {f"{package}-{version}": f"--no-deps {package}=={version}"}
    if not suite:
        parts[f"{package}-dependencies"] = DEPENDENCIES[package]
    for name, wanted in parts.items():
        place = TOOLS / "released" / name
        record = place / "installed"
        if record.exists() and record.read_text() == wanted:
            continue
        print(f"Installing {name}", file=sys.stderr)
        shutil.rmtree(place, ignore_errors=True)
        place.mkdir(parents=True)
        if suite:
            from_debian(place, suite, package, version)
        else:
            from_pypi(place, *wanted.split())
        record.write_text(wanted)
    return [TOOLS / "released" / name for name in parts]


class Result(NamedTuple):
    verdict: str
    rules: frozenset[str] = frozenset()

    def __str__(self) -> str:
        return ", ".join(sorted(self.rules)) or self.verdict


def run(options: argparse.Namespace, name: str, version: str, flags: list[str]) -> Result:
    case = PAIRS.get(name) or COPIES[name]
    places = install(case.package, version)
    out = options.out / f"{name}-{version}"
    out.mkdir(parents=True, exist_ok=True)
    (out / "report.json").unlink(missing_ok=True)
    postgresql = sorted(Path("/usr/lib/postgresql").glob("*/bin"))[-1:]
    path = [places[0] / "usr/bin", install(*ETCDCTL)[0] / "usr/bin", *postgresql, os.environ["PATH"]]
    variables = {**os.environ, "PATH": ":".join(map(str, path)), "PYTHONPATH": ":".join(map(str, places))}
    server = options.server
    if isinstance(case, Pair) and case.needs_old_etcd:
        server = install(*OLD_ETCD)[0] / "usr/bin/etcd"
    with tempfile.TemporaryDirectory() as work, open(out / "output.txt", "w") as output:
        subprocess.run([HERE.parent / "as_root.sh", options.testbed, "run", "--stop", f"--seed={options.seed}",
                        f"--server={server}", f"--out={out}", *flags,
                        "--", sys.executable, HERE / "drivers.py", case.driver],
                       cwd=work, env=variables, stdout=output, stderr=output)
    if not (out / "report.json").exists():
        return Result("incomplete")
    report = json.loads((out / "report.json").read_text())
    return Result(report["verdict"], frozenset(found["rule"] for found in report["findings"] if not found["suspicion"]))


def compare(options: argparse.Namespace, name: str) -> tuple[str, str]:
    """Runs a pair or a case with copies, and returns its outcome and the details."""
    if copies := COPIES.get(name):
        # The warmup lets a replica catch up before each trial, since it must not take over before.
        flags = ["--copies=2", "--warmup=30s", f"--leads={copies.leads}", f"--trials={options.trials or copies.trials}"]
        result = run(options, name, copies.version, flags)
        return "as expected" if copies.expected in (result.verdict, *result.rules) else "UNEXPECTED", str(result)
    pair = PAIRS[name]
    flags = [f"--scenario={pair.scenario}", "--warmup=3s", *["--view=cat view"] * pair.has_view]
    buggy, fixed = (run(options, name, version, flags) for version in (pair.buggy, pair.fixed))
    if buggy.rules & fixed.rules:
        outcome = "ACCUSED"
    elif fixed.verdict not in ("passed", "findings"):
        outcome = "UNTESTED"
    else:
        outcome = "caught" if buggy.rules else "missed"
    return outcome, f"{pair.scenario:11} {pair.buggy}: {buggy}; {pair.fixed}: {fixed}"


def main() -> int:
    def absolute(path: str) -> Path:
        return Path(path).absolute()

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join([*PAIRS, *COPIES]))
    parser.add_argument("--jobs", type=int, default=3, help="runs at a time (default: 3)")
    parser.add_argument("--server", type=absolute, default=BUILD / "martlet", help="martlet or etcd")
    parser.add_argument("--testbed", type=absolute, default=BUILD / "martlet-testbed")
    parser.add_argument("--out", type=absolute, help="directory for the reports (default: a new temporary one)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--trials", type=int, help="trials of a run with copies (default: 20 for Patroni)")
    options = parser.parse_args()
    names = list(dict.fromkeys(options.names or PAIRS))
    if unknown := [name for name in names if name not in PAIRS | COPIES]:
        parser.error(f"unknown name: {', '.join(unknown)}")
    # Installing comes first, because runs share releases, and it would slow them down.
    install(*ETCDCTL)
    install(*OLD_ETCD)
    for case in (PAIRS.get(name) or COPIES[name] for name in names):
        for version in (case.buggy, case.fixed) if isinstance(case, Pair) else (case.version,):
            install(case.package, version)
    options.out = options.out or Path(tempfile.mkdtemp(prefix="pairs-"))
    print(f"The reports are in {options.out}.", flush=True)
    outcomes = []
    with ThreadPoolExecutor(options.jobs) as pool:
        for name, (outcome, details) in zip(names, pool.map(lambda name: compare(options, name), names), strict=True):
            print(f"{name:23} {outcome:11} {details}", flush=True)
            outcomes.append(outcome)
    caught, pairs = outcomes.count("caught"), len(PAIRS.keys() & names)
    if pairs:
        print(f"Caught {caught} of {pairs}.")
    has_failure = not {"ACCUSED", "UNTESTED", "UNEXPECTED"}.isdisjoint(outcomes)
    return int(has_failure or (pairs == len(PAIRS) and caught < MINIMUM_CAUGHT))


if __name__ == "__main__":
    sys.exit(main())
