#!/usr/bin/env python3
"""standby.py: a standby of three members follows three etcd members under a real kube-apiserver, and replaces them.

The load is kubeload.py's. Steps:

  cost     etcd's CPU time with and without a standby, including one comparison per five minutes
  lag      the delay until a watch on the standby gets a revision
  faults   compares 100 revisions taken during leader kills and partitions
  undo     undoes the deletion of a namespace after a compaction
  resync   a standby with continuous backup is off for three compactions, and must follow and back up again
  restore  etcd is restored from an older backup and written again, which must stop such a standby
  switch   moves the running API server to the standby

Needs root, ip and nft, and runs in a network namespace of its own. The exit status is 1 if a step fails.
"""
import argparse
import hashlib
import importlib
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import kubeload
from kubeload import MEMBERS, Member, say, sh, wait_for
from launch.flags import identity_flags

# Neither has type annotations.
grpc: Any = importlib.import_module("grpc")
rpc: Any = importlib.import_module("rpc")

STANDBYS = (4, 5, 6)
# The standby has client ports of its own on etcd, so that it and the API server can be cut off separately.
SOURCE = ",".join(f"https://127.0.0.1:{n}2389" for n in MEMBERS)
STANDBY = ",".join(f"https://127.0.0.1:{n}2379" for n in STANDBYS)
ALL_KEYS = rpc.fbytes(1, b"\0") + rpc.fbytes(2, b"\0")
STEPS = ("cost", "lag", "faults", "undo", "resync", "restore", "switch")
# The API server keeps an entry under /registry/masterleases/ only for an address outside loopback's range.
API_ADDRESS = "192.0.2.1"
# The default of --martlet-standby-compare-interval.
COMPARE_SECONDS = 300
FOLLOWING, STOPPED = 2, 3


def require(is_true: bool, text: str) -> None:
    if not is_true:
        raise SystemExit(f"FAILED: {text}")


def selection(names: Sequence[str]) -> Callable[[str], list[str]]:
    """The parser of an option that lists some of the names."""
    def parse(text: str) -> list[str]:
        if not set(text.split(",")) <= set(names):
            raise argparse.ArgumentTypeError(f"choose from {','.join(names)}")
        return text.split(",")
    return parse


def leader(members: list[Member]) -> Member:
    return wait_for("leader", lambda: next((m for m in members if m.metrics()["etcd_server_is_leader"]), None), 60)


def firewall(rule: str = "") -> None:
    sh("nft", "flush chain ip bench out" + (f"; add rule ip bench out {rule}" if rule else ""))


def isolate(*addresses: str) -> None:
    """Restarts this program in a network namespace of its own, whose loopback also has the addresses."""
    if not os.environ.get("KUBELOAD_INSIDE"):
        os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv], os.environ | {"KUBELOAD_INSIDE": "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    sh("ip", "link", "set", "lo", "up")
    for address in addresses:
        sh("ip", "address", "add", address, "dev", "lo")
    Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("33000 42000")
    sh("nft", "add table ip bench; add chain ip bench out { type filter hook output priority 0; }; "
              "add chain ip bench route { type nat hook output priority -100; }")


class Clusters:
    """Three members of etcd, and their standby once it is started. All require client certificates."""

    def __init__(self, args: argparse.Namespace, stack: ExitStack, *flags: str) -> None:
        self.args, self.stack, self.work = args, stack, args.out
        kubeload.make_certificates(self.work)
        self.tls = [f"cacert={self.work}/ca.crt", f"cert={self.work}/tls.crt", f"key={self.work}/tls.key"]
        self.etcd = [self.start(n, args.store, f"--listen-client-urls=https://127.0.0.1:{n}2379,https://127.0.0.1:{n}2389",
                                *flags) for n in MEMBERS]
        self.standby: list[Member] = []
        leader(self.etcd)

    def start(self, n: int, program: Path, *flags: str) -> Member:
        member = Member(n, argparse.Namespace(store=program, store_flag=flags, images=None, out=self.work), self.work,
                        MEMBERS if n in MEMBERS else STANDBYS)
        if n in MEMBERS and "Version: 3.5." in sh(program, "--version"):
            member.command = [word.replace("--watch-progress-", "--experimental-watch-progress-")
                              for word in member.command]
        self.stack.callback(member.start().kill)
        return member

    def start_standby(self, *more: str) -> None:
        flags = [f"--martlet-standby-of={SOURCE}", "--martlet-standby-clients=all",
                 *(f"--martlet-standby-{flag}" for flag in self.tls), *more]
        self.standby = [self.start(n, self.args.martlet, *flags) for n in STANDBYS]

    def metric(self, name: str) -> list[float]:
        return [member.metrics()[name] for member in self.standby]

    def wait_compared(self) -> None:
        wait_for("comparison", lambda: all(self.metric("martlet_standby_compared_timestamp_seconds")), 120)

    def martlet(self, *words: str, at: str = STANDBY) -> str:
        return sh(self.args.martlet, *words, f"--endpoints={at}", *(f"--{flag}" for flag in self.tls))

    def channel(self, port: int) -> Any:
        files = [(self.work / name).read_bytes() for name in ("ca.crt", "tls.key", "tls.crt")]
        return grpc.secure_channel(f"127.0.0.1:{port}", grpc.ssl_channel_credentials(*files),
                                   [("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0)])


class Bench(Clusters):
    def __init__(self, args: argparse.Namespace, stack: ExitStack) -> None:
        super().__init__(args, stack)
        self.backups = self.work / "backups"
        self.api_server = kubeload.api_server(args, self.work, advertised=API_ADDRESS)
        stack.callback(self.api_server.kill)
        self.player = kubeload.Player(self.work)
        self.start_api_server()
        self.cluster = kubeload.Cluster(self.player, args)
        for n in range(3):
            self.cluster.add_node(n)
        self.cluster.fill()

    def start_api_server(self) -> None:
        self.player.connections.clear()
        self.api_server.start()
        wait_for("API server", lambda: self.get("/api/v1/namespaces/kube-node-lease"), 240)

    def remove_standby(self) -> None:
        for member in self.standby:
            member.kill()
            shutil.rmtree(member.home)
        self.standby = []
        shutil.rmtree(self.backups, ignore_errors=True)

    def need_standby(self) -> None:
        if not self.standby:
            self.start_standby()
            self.wait_compared()

    def wait_archived(self) -> int:
        """Waits until the standby and its archive have etcd's present revision, and returns that."""
        revision = self.digest(12379)[0]
        wait_for(f"revision {revision} in the archive", lambda: max(self.metric("martlet_archive_revision")) >= revision
                 and min(self.metric("etcd_debugging_mvcc_current_revision")) >= revision, 180)
        return revision

    def start_archiving_standby(self) -> None:
        self.remove_standby()
        self.start_standby(f"--martlet-backup-dir={self.backups}", "--martlet-backup-continuous")
        self.wait_compared()

    def standby_status(self) -> Any:
        # A finding makes the exit status nonzero.
        command = [self.args.martlet, "status", "--format=json", f"--endpoints={STANDBY}"]
        command += [f"--{flag}" for flag in self.tls]
        return json.loads(subprocess.run(command, capture_output=True, check=False).stdout)

    def get(self, path: str) -> Any:
        status, text = self.player.call(None, "GET", path, accept="application/json")
        return json.loads(text) if status == 200 else None

    def digest(self, port: int, revision: int = 0) -> tuple[int, str]:
        """The member's revision, and a hash of all keys with all their fields."""
        with self.channel(port) as channel:
            request = ALL_KEYS + rpc.fint(4, revision) + rpc.fint(7, 1)
            response = rpc.decode(channel.unary_unary("/etcdserverpb.KV/Range")(request, timeout=30))
        return rpc.one(rpc.decode(response[1][0]), 3), hashlib.sha256(b"".join(response[2])).hexdigest()

    def arrivals(self, port: int, stack: ExitStack) -> dict[int, float]:
        """Collects when a watch gets each revision."""
        times: dict[int, float] = {}
        watch = stack.enter_context(self.channel(port)).stream_stream("/etcdserverpb.Watch/Watch")

        def read() -> None:
            with suppress(grpc.RpcError):
                for message in watch(iter([rpc.fbytes(1, ALL_KEYS)])):
                    now = time.monotonic()
                    for event in rpc.decode(message).get(11, []):
                        times[rpc.one(rpc.decode(rpc.decode(event)[2][0]), 3)] = now
        threading.Thread(target=read, daemon=True).start()
        return times

    def load(self, seconds: float) -> None:
        self.cluster.play_load(time.monotonic(), time.monotonic() + seconds)

    def cpu(self) -> float:
        return sum(m.cpu() for m in self.etcd)

    def etcd_cpu(self) -> float:
        before = self.cpu()
        self.load(self.args.seconds)
        self.player.drain()
        return self.cpu() - before

    def comparison_cpu(self) -> float:
        """Starts a standby, and returns what its first comparison costs an otherwise idle etcd."""
        self.start_standby()
        start, before = time.monotonic(), self.cpu()
        wait_for("standby", lambda: self.metric("martlet_standby_phase"), 120)
        deadline = start + 120
        while FOLLOWING not in self.metric("martlet_standby_phase"):
            require(time.monotonic() < deadline, "the copy does not end")
            start, before = time.monotonic(), self.cpu()
            time.sleep(0.02)
        self.wait_compared()
        time.sleep(0.5)  # for the users and leases, which are read last
        after = self.cpu()
        time.sleep(time.monotonic() - start)
        return max(0, (after - before) - (self.cpu() - after))

    def measure_cost(self) -> None:
        self.etcd_cpu()  # until pods and events are being deleted too
        for _ in range(self.args.rounds):
            self.remove_standby()
            alone = self.etcd_cpu()
            comparison = self.comparison_cpu()
            followed = self.etcd_cpu() + comparison * self.args.seconds / COMPARE_SECONDS
            say(f"etcd's CPU: {alone:.2f} s alone, {followed:.2f} s with a standby: {followed / alone - 1:+.1%}, "
                f"including a comparison of {comparison:.2f} s per {COMPARE_SECONDS} s")

    def measure_lag(self) -> None:
        self.need_standby()
        follower = next(m for m in self.standby if m is not leader(self.standby))
        with ExitStack() as stack:
            theirs, ours = (self.arrivals(m.n * 10000 + 2379, stack) for m in (leader(self.etcd), follower))
            self.etcd_cpu()
        lags = sorted(1000 * (ours[revision] - theirs[revision]) for revision in set(theirs) & set(ours))
        say(f"lag of {len(lags)} revisions on a follower: p50 {lags[len(lags) // 2]:.1f} ms, "
            f"p99 {lags[len(lags) * 99 // 100]:.1f} ms, maximum {lags[-1]:.1f} ms")

    def check_faults(self) -> None:
        self.need_standby()
        digests: dict[int, str] = {}

        def sample(count: int) -> None:
            while len(digests) < count:
                time.sleep(random.random() / 2)
                running = random.choice([m for m in self.etcd if m.child.poll() is None])
                with suppress(grpc.RpcError):  # it is starting
                    digests.update([self.digest(running.n * 10000 + 2379)])
        self.load(120)
        for number, side in enumerate([self.etcd, self.standby] * 2):
            (victim := leader(side)).kill()
            sample(25 * number + 8)
            victim.start()
            sample(25 * number + 12)
            firewall("tcp dport { 12389, 22389, 32389 } drop" if number < 2 else f"tcp dport {leader(side).n}2380 drop")
            sample(25 * number + 25)
            firewall()
        self.player.drain()
        equal = sum(self.digest(42379, revision)[1] == digest for revision, digest in digests.items())
        require(equal == len(digests), f"only {equal} of {len(digests)} revisions are equal")
        say(f"equal at {equal} revisions, through 4 leader kills and 4 partitions")

    def check_undo(self) -> None:
        self.need_standby()
        space = "/api/v1/namespaces/team-3"

        def uids() -> set[str]:
            return {item["metadata"]["uid"] for item in self.get(f"{space}/pods")["items"]}
        pods, revision = uids(), self.digest(12379)[0]
        time.sleep(2)
        moment = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        # The steps of the namespace controller.
        self.player.call(None, "DELETE", space)
        for kind in ("pods", "serviceaccounts"):
            self.player.call(None, "DELETE", f"{space}/{kind}", {"gracePeriodSeconds": 0})
        self.player.call(None, "PUT", f"{space}/finalize", self.get(space) | {"spec": {}})
        require(bool(pods) and not uids() and not self.get(space), "the namespace was not deleted")
        wait_for("compaction", lambda: self.etcd[0].metrics()["etcd_debugging_mvcc_compact_revision"] > revision + 20,
                 4 * self.args.compaction)
        self.martlet("undo", "/registry/", "--namespace=team-3", f"--to={moment}", f"--from={STANDBY}", "-y", at=SOURCE)
        require(uids() == pods and self.get(space)["status"]["phase"] == "Active", "the namespace did not return")
        say(f"a namespace with {len(pods)} pods is back on etcd after a compaction")

    def check_resync(self) -> None:
        def compacted() -> float:
            return self.etcd[0].metrics()["etcd_debugging_mvcc_compact_revision"]
        self.start_archiving_standby()
        self.load(4 * self.args.compaction)
        time.sleep(5)
        old = self.wait_archived()
        for member in self.standby:
            member.kill()
        seen = {compacted()}

        def has_compacted() -> bool:
            seen.add(compacted())
            return len(seen) > 3
        wait_for("three compactions", has_compacted, 6 * self.args.compaction)
        start = time.monotonic()
        for member in self.standby:
            member.start()
        self.wait_archived()
        seconds = time.monotonic() - start
        self.player.drain()
        new, status = self.wait_archived(), self.standby_status()["standby"]
        require(status["phase"] == "following" and bool(gap := status["gap"]) and old <= gap[0] < gap[1] <= new,
                f"the standby does not report a gap between revisions {old} and {new}: {status}")
        require(self.digest(12379, new)[1] == self.digest(42379, new)[1], "the keys differ after the resynchronization")
        for revision in (old, new):
            sh(self.args.martlet, "export", self.backups, f"--to={revision}", f"--output={self.work}/{revision}.db")
        say(f"after three compactions, the standby followed and backed up again in {seconds:.1f} s; "
            f"it reports the gap {status['gap']}, and revisions {old} and {new} can be exported")
        self.remove_standby()

    def cluster_id(self) -> int:
        with self.channel(12379) as channel:
            response = rpc.decode(channel.unary_unary(rpc.STATUS)(b"", timeout=30))
        return int(rpc.one(rpc.decode(response[1][0]), 1))

    def restore_etcd(self, backup: Path, bump: int) -> None:
        cluster_id = self.cluster_id()
        self.api_server.kill()
        for member in self.etcd:
            member.kill()
        for member in self.etcd:
            shutil.rmtree(member.home / "data")
            flags = identity_flags(member.command)
            sh(self.args.etcdutl, "snapshot", "restore", backup, *flags, f"--bump-revision={bump}", "--mark-compacted")
            member.start()
        leader(self.etcd)
        require(self.cluster_id() == cluster_id, "the restore has changed the cluster ID")
        self.start_api_server()

    def check_restore(self) -> None:
        # The first bump is the one that etcd advises. The second is no more than a busy cluster could have written.
        for bump in (1_000_000_000, 10_000):
            self.start_archiving_standby()
            with self.channel(12379) as channel, (backup := self.work / "backup.db").open("wb") as file:
                for part in channel.unary_stream("/etcdserverpb.Maintenance/Snapshot")(b"", timeout=120):
                    file.write(rpc.one(rpc.decode(part), 3, b""))
            self.load(10)
            self.player.drain()
            revision = self.wait_archived()
            digest = self.digest(42379, revision)[1]
            # The standby sees neither the outage nor the restored etcd before the API server has written to it.
            for member in self.standby:
                member.kill()
            self.restore_etcd(backup, bump)
            restored = self.digest(12379)[0]
            self.load(12)
            self.player.drain()
            require(self.digest(12379)[0] > restored + 100, "the API server does not write to the restored etcd")
            for member in self.standby:
                member.start()
            wait_for("standby's decision", lambda: set(self.metric("martlet_standby_phase")) == {STOPPED}
                     or any(self.metric("martlet_standby_gap_timestamp_seconds")), 120)
            status = self.standby_status()
            require(status["standby"]["phase"] == "stopped" and not status["standby"]["gap"],
                    f"the standby follows an etcd that was restored with a bump of {bump}")
            require(self.digest(42379, revision)[1] == digest, "the stopped standby has lost its keys")
            reason = next(each["evidence"][0] for each in status["findings"] if each["id"] == "standby-stopped")
            say(f"a restore with a bump of {bump} stopped the standby: {reason}")
        self.remove_standby()

    def switch(self) -> None:
        self.need_standby()
        with self.channel(12379) as channel:
            request = rpc.range_request(f"/registry/masterleases/{API_ADDRESS}".encode())
            wait_for("API server's entry", lambda: rpc.decode(channel.unary_unary(rpc.RANGE)(request)).get(2), 30)
        self.load(60)  # the promotion waits up to 15 s for that entry to expire
        self.martlet("promote", "--dry-run")
        time.sleep(5)
        self.player.records.clear()
        firewall("tcp dport { 12379, 22379, 32379 } reject with tcp reset")
        start = time.monotonic()
        time.sleep(0.1)  # for the writes in flight
        revision = int(re.findall(r"Promoted at revision (\d+)", self.martlet("promote"))[0])
        seconds = time.monotonic() - start
        for n in MEMBERS:
            sh("nft", f"add rule ip bench route tcp dport {n}2379 redirect to :{n + 3}2379")
        # Later, the API server compacts that revision.
        require(self.digest(12389, revision)[1] == self.digest(42379, revision)[1], "the switch changed keys")
        self.player.drain()
        require(not leader(self.standby).metrics()["martlet_standby_former_source_written"], "etcd has later writes")
        require(self.digest(42379)[0] > revision + 100, "the API server does not write to Martlet")
        records = self.player.records
        say(f"switched in {seconds:.2f} s at revision {revision}; {sum(bool(r[3]) for r in records)} of {len(records)} "
            f"API requests failed, and the slowest took {max(r[2] for r in records):.1f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, text in (("store", "etcd 3.5 or later"), ("martlet", "the standby"), ("kube-bin", "has kube-apiserver")):
        parser.add_argument(f"--{name}", type=Path, required=True, help=text)
    parser.add_argument("--seconds", type=int, default=45, help="length of each measurement (45)")
    parser.add_argument("--rounds", type=int, default=3, help="pairs of CPU measurements, at least 1 (3)")
    parser.add_argument("--compaction", type=int, default=45, help="seconds between compactions (45)")
    parser.add_argument("--only", type=selection(STEPS), default=STEPS, help="comma-separated steps (all)")
    parser.add_argument("--etcdutl", type=Path, help="for the step restore (beside --store: etcdutl-3.5 for etcd-3.5)")
    parser.set_defaults(stacked=False, nodes=120, resident=500, pod_rate=1, seed=1, event_ttl=60)
    args = parser.parse_args()
    args.etcdutl = args.etcdutl or args.store.with_name(args.store.name.replace("etcd", "etcdutl", 1))
    if "restore" in args.only and not shutil.which(args.etcdutl):
        parser.error(f"the step restore needs {args.etcdutl}, or another --etcdutl")
    isolate(API_ADDRESS)
    args.out = Path(tempfile.mkdtemp(prefix="martlet-standby-"))
    os.environ["TMPDIR"] = str(args.out)
    say(f"{sh(args.store, '--version').splitlines()[0]}; after a failure, the logs stay in {args.out}")
    with ExitStack() as stack:
        bench = Bench(args, stack)
        actions = (bench.measure_cost, bench.measure_lag, bench.check_faults, bench.check_undo, bench.check_resync,
                   bench.check_restore, bench.switch)
        for step, action in zip(STEPS, actions, strict=True):
            if step in args.only:
                action()
    shutil.rmtree(args.out)


if __name__ == "__main__":
    main()
