#!/usr/bin/env python3
"""maintenance.py: times the maintenance of one server's cluster, and what it costs another client.
Belongs here: the cluster, the steps and their checks. Never here: medians and ratios between servers (diskbench.py).

    maintenance.py martlet=path/to/martlet --disk card --keys 8000 --steps load,add-member

The server is any program that takes etcd's flags. Three members run, each on its own disk. Steps, in this order:

  load        64 clients write the objects, of 17 kB each
  update      as many updates as there are objects
  snapshot    `etcdctl snapshot save` from a follower, to the host's disk
  compact     a physical compaction of the whole history
  restart     a follower is killed and restarted, until it serves
  add-member  a fourth member is added, until it serves; its HashKV is then compared with the others'
  delete      one request deletes all objects

It prints one JSON line for the start of the cluster, and one per step. During a step, and until the disks are quiet
after it, another client sends a small put every 50 ms to a follower; p50_ms and max_ms are their latencies.

The exit status is 1 if the run cannot finish or the hashes differ. Unless the server is etcd, a failed request or an
election also makes it 1. Needs root and setup.sh. It runs in its own network and mount namespaces, and keeps the disk
images in $TMPDIR. The environment variable SERVER_FLAGS adds flags to all members.
"""

import argparse
import http.client
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import models
from launch.flags import initial_cluster, member_flags
from launch.processes import Failure, Process, wait_until

TOOLS = Path(os.environ.get("PEER_PREFIX") or Path.home() / ".cache/etcd-peer") / "bin"
INITIAL, ARBITER, NEW = (1, 2, 3), 3, 4
OBJECT_BYTES = 17_000
# A disk is quiet if it takes fewer bytes than this, which allows for the small puts. The interval exceeds the second
# after which Martlet starts a checkpoint that is due.
QUIET_BYTES, QUIET_SECONDS = 3_000_000, 1.5
# A member can be added only after all have been connected for 5 s.
CONNECTED_SECONDS = 5.5

Line = dict[str, Any]


def sh(*words: object) -> str:
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True)
    if done.returncode:
        last = done.stderr.strip().rpartition("\n")[2]
        raise Failure(f"{Path(str(words[0])).name} exited with status {done.returncode}: {last}")
    return done.stdout


def url(n: int, port: int = 2379) -> str:
    return f"http://127.0.0.{n}:{port}"


def etcdctl(n: int, *words: object) -> str:
    return sh(TOOLS / "etcdctl", f"--endpoints={url(n)}", "--command-timeout=30m", *words)


def call(n: int, path: str, body: Line, timeout: float = 30) -> Line:
    """A request to the JSON gateway. The response has a header only if it succeeded."""
    connection = http.client.HTTPConnection(f"127.0.0.{n}", 2379, timeout=timeout)
    try:
        connection.request("POST", f"/v3/{path}", json.dumps(body))
        response: Line = json.load(connection.getresponse())
        return response
    except (OSError, ValueError, http.client.HTTPException):
        return {}
    finally:
        connection.close()


def serves(n: int) -> bool:
    """Whether a linearizable read succeeds. The timeout is short, because one sent too early may be dropped."""
    return "header" in call(n, "kv/range", {"key": "eA=="}, timeout=1)


class Roles(NamedTuple):
    leader: int
    # Gets the small puts.
    follower: int
    # The other follower of the initial members.
    spare: int


class Cluster:
    def __init__(self, args: argparse.Namespace, work: Path) -> None:
        self.args, self.work = args, work
        self.is_etcd = sh(args.binary, "--version").startswith("etcd")
        # The members to which clients connect.
        self.servers = [n for n in INITIAL if not (args.arbiter and n == ARBITER)]
        self.members: dict[int, Process] = {}
        self.connected_at = 0.0

    def home(self, n: int) -> Path:
        return self.work / f"m{n}"

    def make_disk(self, n: int) -> None:
        self.home(n).mkdir()
        disk = models.MODELS["card"] if self.args.arbiter and n == ARBITER else self.args.disk
        with tempfile.NamedTemporaryFile(dir=self.work) as image:
            image.truncate(100 << 30)
            sh("mkfs.ext4", "-q", "-E", "lazy_itable_init=1,lazy_journal_init=1", "-N", 10_000, image.name)
            models.mount(image.name, self.home(n), disk, "loop,noinit_itable")

    def launch(self, n: int) -> None:
        flags = os.environ.get("SERVER_FLAGS", "").split()
        if self.args.arbiter and not self.is_etcd and n in INITIAL:
            flags.append(f"--martlet-leader-priority={-1 if n == ARBITER else 2}")
        own = member_flags(f"m{n}", self.home(n) / "data", url(n), url(n, 2380),
                           cluster=initial_cluster((f"m{i}", url(i, 2380)) for i in sorted({*INITIAL, n})),
                           state="existing" if n == NEW else "new")
        self.members[n] = Process([self.args.binary, *own, f"--quota-backend-bytes={64 << 30}", *flags],
                                  self.args.logs / f"m{n}.log").start()

    def start(self, *members: int) -> None:
        """Returns when they serve."""
        for n in members:
            self.launch(n)
        self.wait_for("the members to serve", lambda: all(map(serves, members)), 1800)
        self.connected_at = time.monotonic()

    def kill(self, n: int) -> None:
        self.members[n].kill()

    def close(self) -> None:
        for n in self.members:
            self.kill(n)
        for n in (*INITIAL, NEW):
            if self.home(n).is_mount():
                sh("umount", self.home(n))

    def wait_for(self, what: str, test: Callable[[], bool], seconds: float) -> None:
        wait_until(test, f"waiting for {what}", seconds, interval=0.02, alive=self.members.values())

    def written(self, n: int) -> int:
        device = self.home(n).stat().st_dev
        return int(Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6]) * 512

    def wait_until_quiet(self) -> None:
        def is_quiet() -> bool:
            before = {n: self.written(n) for n in self.members}
            time.sleep(QUIET_SECONDS)
            return all(self.written(n) - count < QUIET_BYTES for n, count in before.items())
        self.wait_for("the disks to be quiet", is_quiet, 600)

    def statuses(self) -> dict[int, Line]:
        found: dict[int, Line] = {}

        def agree() -> bool:
            found.update({n: call(n, "maintenance/status", {}) for n in self.members})
            leaders = {status.get("leader") for status in found.values()}
            return len(leaders) == 1 and None not in leaders
        self.wait_for("all members to have the same leader", agree, 60)
        return found

    def leader(self) -> int:
        return next(n for n, status in self.statuses().items() if status["header"]["member_id"] == status["leader"])

    def roles(self) -> Roles:
        leader = self.leader()
        return Roles(leader, *[n for n in INITIAL if n != leader][:2])

    def demote_arbiter(self) -> None:
        """Martlet's priorities move the leadership. etcd has none, so it gets a request."""
        if self.is_etcd and self.leader() == ARBITER:
            etcdctl(ARBITER, "move-leader", f"{int(self.statuses()[1]['header']['member_id']):x}")
        self.wait_for("a server to lead", lambda: self.leader() != ARBITER, 60)

    def hashes(self) -> dict[int, int]:
        """Each member's HashKV. Nothing writes meanwhile, so a member that serves has the latest revision."""
        self.wait_for("the members to catch up", lambda: all(map(serves, self.members)), 600)
        return {n: json.loads(etcdctl(n, "endpoint", "hashkv", "-w", "json"))[0]["HashKV"]["hash"]
                for n in self.members}


# Steps. Each returns the fields that it adds to its line.


def shapes(phase: str) -> Callable[[Cluster, Roles], Line]:
    def step(cluster: Cluster, roles: Roles) -> Line:
        # The first endpoint gets the compaction, the deletion, and the load generator's own small puts.
        servers = sorted(cluster.servers, key=lambda n: n != roles.follower)
        line = json.loads(sh(TOOLS / "shapes", "-endpoints", ",".join(map(url, servers)),
                             "-pids", ",".join(str(cluster.members[n].child.pid) for n in servers),
                             "-keys", cluster.args.keys, "-ops", cluster.args.keys, "-size", OBJECT_BYTES, phase))
        return {"request_error": line["error"]} if "error" in line else {}
    return step


def snapshot(cluster: Cluster, roles: Roles) -> Line:
    source = roles.spare if roles.spare in cluster.servers else roles.leader
    etcdctl(source, "snapshot", "save", cluster.work / "snapshot.db")
    return {}


def restart(cluster: Cluster, roles: Roles) -> Line:
    cluster.kill(roles.spare)
    cluster.start(roles.spare)
    return {}


def add_member(cluster: Cluster, roles: Roles) -> Line:
    etcdctl(roles.leader, "member", "add", f"m{NEW}", f"--peer-urls={url(NEW, 2380)}")
    cluster.start(NEW)
    return {}


STEPS = {"load": shapes("load"), "update": shapes("update"), "snapshot": snapshot, "compact": shapes("compact"),
         "restart": restart, "add-member": add_member, "delete": shapes("delete")}


def measure(cluster: Cluster, step: str) -> Line:
    if step == "add-member":
        time.sleep(max(0, cluster.connected_at + CONNECTED_SECONDS - time.monotonic()))
    roles, done = cluster.roles(), threading.Event()
    before = cluster.statuses()[roles.leader]
    latencies: list[float] = []
    failures: list[bool] = []

    def send_small_puts() -> None:
        while not done.wait(0.05):
            begin = time.monotonic()
            failures.append("header" not in call(roles.follower, "kv/put", {"key": "bGVhc2U=", "value": "eA=="}))
            latencies.append((time.monotonic() - begin) * 1000)
    thread = threading.Thread(target=send_small_puts, daemon=True)
    thread.start()
    try:
        begin = time.monotonic()
        line = STEPS[step](cluster, roles)
        seconds = time.monotonic() - begin
        cluster.wait_until_quiet()  # background writes count for the step that caused them
    finally:
        done.set()
    thread.join()
    (cluster.work / "snapshot.db").unlink(missing_ok=True)
    after = cluster.statuses()[roles.leader]
    if step == "add-member":
        if disk := cluster.args.disk:
            line["limit_seconds"] = round(int(before["dbSize"]) / 1e6 / disk.megabytes_per_second, 2)
        if len(set((hashes := cluster.hashes()).values())) > 1:
            line["error"] = f"the members' HashKV differs: {hashes}"
    return {"seconds": round(seconds, 2), "p50_ms": round(statistics.median(latencies), 2),
            "max_ms": round(max(latencies), 2), "failed_puts": sum(failures),
            "elections": int(after["raftTerm"]) - int(before["raftTerm"]),
            "database_mb": round(int(after["dbSize"]) / 1e6, 2)} | line


def run(cluster: Cluster) -> bool:
    """Returns whether the server passed."""
    step, passed = "start", True

    def report(line: Line) -> None:
        print(json.dumps({"label": cluster.args.label, "step": step} | line), flush=True)
    try:
        for n in (*INITIAL, NEW):
            cluster.make_disk(n)
        begin = time.monotonic()
        cluster.start(*INITIAL)
        report({"seconds": round(time.monotonic() - begin, 2)})
        if cluster.args.arbiter:
            cluster.demote_arbiter()
        cluster.wait_until_quiet()
        for step in cluster.args.steps:
            report(line := measure(cluster, step))
            disrupted = line["failed_puts"] or line["elections"] or "request_error" in line
            if "error" in line or (disrupted and not cluster.is_etcd):
                passed = False
    except (Failure, subprocess.CalledProcessError) as failure:
        report({"error": str(failure)})
        return False
    return passed


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("server", metavar="NAME=BIN", help="the server to measure")
    add("--keys", type=int, default=25_000, help="number of objects (default: 25,000)")
    add("--disk", type=models.parse, help=f"{models.CHOICES} (default: none, the host's disk)")
    add("--steps", default=",".join(STEPS), metavar="a,b", help="steps to run, in the order above (default: all)")
    add("--arbiter", action="store_true", help="member 3 is on the card, has a low leader priority, and has no clients")
    add("--logs", type=Path, metavar="DIR", help="directory for the members' logs (default: they are deleted)")
    args = parser.parse_args()
    args.label, _, args.binary = args.server.partition("=")
    if not args.label or not args.binary:
        parser.error(f"{args.server}: expected NAME=BIN")
    if not (steps := set(args.steps.split(","))) <= set(STEPS):
        parser.error(f"the steps are {', '.join(STEPS)}")
    args.steps = [step for step in STEPS if step in steps]
    if args.keys < 1:
        parser.error("--keys must be positive")
    return args


def main() -> int:
    args = parse_arguments()
    if missing := "root" if os.geteuid() != 0 else (args.disk or args.arbiter) and models.missing():
        sys.exit(f"maintenance.py needs {missing}")
    for path in (args.binary, "unshare", "ip", "mkfs.ext4", TOOLS / "shapes", TOOLS / "etcdctl"):
        if not shutil.which(path):
            sys.exit(f"cannot execute {path}" + ("; run Benchmarks/setup.sh" if isinstance(path, Path) else ""))
    if not os.environ.get("MAINTENANCE_INSIDE"):
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv],
                   os.environ | {"MAINTENANCE_INSIDE": "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    sh("ip", "link", "set", "lo", "up")
    with tempfile.TemporaryDirectory() as work:
        args.logs = args.logs or Path(work)
        args.logs.mkdir(parents=True, exist_ok=True)
        cluster = Cluster(args, Path(work))
        try:
            return 0 if run(cluster) else 1
        finally:
            cluster.close()


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        sys.exit(130)
