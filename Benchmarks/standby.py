#!/usr/bin/env python3
"""standby.py: a standby of three members follows three etcd members under a real kube-apiserver, and replaces them.

It measures the lag and etcd's CPU time, compares 100 revisions taken during faults, undoes the deletion of a
namespace after a compaction, and switches the running API server over. The load is kubeload.py's.
Needs root, ip and nft, and runs in a network namespace of its own. The exit status is 1 if any data differs.
"""
import argparse
import hashlib
import importlib
import json
import os
import random
import shutil
import signal
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import kubeload
from kubeload import MEMBERS, Member, say, sh, wait_for

# Neither has type annotations.
grpc: Any = importlib.import_module("grpc")
rpc: Any = importlib.import_module("rpc")

STANDBYS = (4, 5, 6)
# The standby has client ports of its own on etcd, so that it and the API server can be cut off separately.
SOURCE = ",".join(f"https://127.0.0.1:{n}2389" for n in MEMBERS)
STANDBY = ",".join(f"https://127.0.0.1:{n}2379" for n in STANDBYS)
ALL_KEYS = rpc.fbytes(1, b"\0") + rpc.fbytes(2, b"\0")


def require(is_true: bool, text: str) -> None:
    if not is_true:
        raise SystemExit(f"FAILED: {text}")


def leader(members: list[Member]) -> Member:
    return wait_for("leader", lambda: next((m for m in members if m.metrics()["etcd_server_is_leader"]), None), 60)


def firewall(rule: str = "") -> None:
    sh("nft", "flush chain ip bench out" + (f"; add rule ip bench out {rule}" if rule else ""))


class Bench:
    def __init__(self, args: argparse.Namespace, stack: ExitStack) -> None:
        self.args, self.stack, self.work = args, stack, args.out
        kubeload.make_certificates(self.work)
        self.tls = [f"cacert={self.work}/ca.crt", f"cert={self.work}/tls.crt", f"key={self.work}/tls.key"]
        self.etcd = [self.start(n, args.store, f"--listen-client-urls=https://127.0.0.1:{n}2379,https://127.0.0.1:{n}2389")
                     for n in MEMBERS]
        self.standby: list[Member] = []
        leader(self.etcd)
        stack.callback(kubeload.api_server(args, self.work).start().kill)
        self.player = kubeload.Player(self.work)
        wait_for("API server", lambda: self.get("/api/v1/namespaces/kube-node-lease"), 240)
        self.cluster = kubeload.Cluster(self.player, args)
        for n in range(3):
            self.cluster.add_node(n)
        self.cluster.fill()

    def start(self, n: int, program: Path, *flags: str) -> Member:
        member = Member(n, argparse.Namespace(store=program, store_flag=flags, images=None, out=self.work), self.work)
        self.stack.callback(member.start().kill)
        return member

    def start_standby(self) -> None:
        flags = ["--initial-cluster=" + ",".join(f"m{n}=https://127.0.0.1:{n}2380" for n in STANDBYS),
                 f"--martlet-standby-of={SOURCE}", *(f"--martlet-standby-{flag}" for flag in self.tls)]
        self.standby = [self.start(n, self.args.martlet, *flags) for n in STANDBYS]
        wait_for("copy", lambda: all(m.metrics()["martlet_standby_compared_timestamp_seconds"] for m in self.standby),
                 120)

    def get(self, path: str) -> Any:
        status, text = self.player.call(None, "GET", path, accept="application/json")
        return json.loads(text) if status == 200 else None

    def martlet(self, *words: str, at: str = STANDBY) -> str:
        return sh(self.args.martlet, *words, f"--endpoints={at}", *(f"--{flag}" for flag in self.tls))

    def channel(self, port: int) -> Any:
        files = [(self.work / name).read_bytes() for name in ("ca.crt", "tls.key", "tls.crt")]
        return grpc.secure_channel(f"127.0.0.1:{port}", grpc.ssl_channel_credentials(*files),
                                   [("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0)])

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

    def etcd_cpu(self) -> float:
        before = sum(m.cpu() for m in self.etcd)
        self.load(self.args.seconds)
        self.player.drain()
        return sum(m.cpu() for m in self.etcd) - before

    def measure_cost(self) -> None:
        self.etcd_cpu()  # until pods and events are being deleted too
        for _ in range(self.args.rounds):
            for member in self.standby:
                member.kill()
                shutil.rmtree(member.home)
            alone = self.etcd_cpu()
            self.start_standby()
            followed = self.etcd_cpu()
            say(f"etcd's CPU: {alone:.2f} s alone, {followed:.2f} s with a standby: {followed / alone - 1:+.1%}")

    def measure_lag(self) -> None:
        follower = next(m for m in self.standby if m is not leader(self.standby))
        with ExitStack() as stack:
            theirs, ours = (self.arrivals(m.n * 10000 + 2379, stack) for m in (leader(self.etcd), follower))
            self.etcd_cpu()
        lags = sorted(1000 * (ours[revision] - theirs[revision]) for revision in set(theirs) & set(ours))
        say(f"lag of {len(lags)} revisions on a follower: p50 {lags[len(lags) // 2]:.1f} ms, "
            f"p99 {lags[len(lags) * 99 // 100]:.1f} ms, maximum {lags[-1]:.1f} ms")

    def check_faults(self) -> None:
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

    def switch(self) -> None:
        self.load(30)
        self.martlet("promote", "--dry-run")
        time.sleep(5)
        self.player.records.clear()
        firewall("tcp dport { 12379, 22379, 32379 } reject with tcp reset")
        start = time.monotonic()
        time.sleep(0.1)  # for the writes in flight
        revision = int(self.martlet("promote").split()[3].rstrip(","))
        seconds = time.monotonic() - start
        for n in MEMBERS:
            sh("nft", f"add rule ip bench route tcp dport {n}2379 redirect to :{n + 3}2379")
        self.player.drain()
        require(self.digest(12389, revision)[1] == self.digest(42379, revision)[1], "the switch changed keys")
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
    parser.set_defaults(stacked=False, nodes=120, resident=500, pod_rate=1, seed=1, compaction=45, event_ttl=60)
    args = parser.parse_args()
    if not os.environ.get("KUBELOAD_INSIDE"):
        os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv], os.environ | {"KUBELOAD_INSIDE": "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    sh("ip", "link", "set", "lo", "up")
    Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("33000 42000")
    sh("nft", "add table ip bench; add chain ip bench out { type filter hook output priority 0; }; "
              "add chain ip bench route { type nat hook output priority -100; }")
    args.out = Path(tempfile.mkdtemp(prefix="martlet-standby-"))
    os.environ["TMPDIR"] = str(args.out)
    say(f"{sh(args.store, '--version').splitlines()[0]}; after a failure, the logs stay in {args.out}")
    with ExitStack() as stack:
        bench = Bench(args, stack)
        for part in (bench.measure_cost, bench.measure_lag, bench.check_faults, bench.check_undo, bench.switch):
            part()
    shutil.rmtree(args.out)


if __name__ == "__main__":
    main()
