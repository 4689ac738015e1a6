#!/usr/bin/env python3
"""forwarding.py: runs Documentation/migrate/Forwarding.md with three etcd members and a standby of three, with TLS.
Belongs here: a gradual migration. Never here: the load (kubeload.py), a read-only standby (standby.py).

Each part has new clusters:

  move      Three API servers under load move to the standby one at a time, and one moves back and returns. Then the
            standby is promoted, and etcd stops. It measures how long the promotion holds writes. Checks: the
            promotion is refused while one uses etcd; no request fails, no object is lost, no watch ends, and no
            election changes hands.
  latency   A client alternates between an API server on etcd and one on the standby, beside the same load.
            It measures the latency of both. Check: no request fails.
  rollback  A promoted Martlet with 1 GB of values returns to etcd by hand, and a client measures the write outage.
            Checks: no write is lost, and none fails outside of that outage.

Needs root, ip and nft, and runs in a network namespace of its own. The exit status is 1 if a check fails.
"""
import argparse
import collections
import http.client
import importlib
import itertools
import json
import os
import random
import re
import shutil
import statistics
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import kubeload
from kubeload import JSON, MEMBERS, PROTOBUF, Member, Object, Player, Task, say, sh, wait_for
from launch.flags import identity_flags
from launch.processes import Process
from standby import STANDBY, Clusters, isolate, leader, require, selection
from standby_impact import Pods, send

# Neither has type annotations.
grpc: Any = importlib.import_module("grpc")
rpc: Any = importlib.import_module("rpc")

PARTS = ("move", "latency", "rollback")
ETCD = ",".join(f"https://127.0.0.1:{n}2379" for n in MEMBERS)
# An API server keeps an entry under /registry/masterleases/ only for an address outside loopback's range.
API_ADDRESSES = ("192.0.2.1", "192.0.2.2", "192.0.2.3")
# Neither the load nor the API servers use this resource.
PROBES = "/api/v1/namespaces/default/podtemplates"
ELECTION = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"
FORWARDED = "martlet_standby_forwarded_requests_total"
QUOTA = f"--quota-backend-bytes={8 << 30}"
# Longer than an API server takes to renew its entry, and than a controller manager leads without a renewal.
SETTLE_SECONDS = 15


def goal(is_met: bool, text: str) -> bool:
    say(f"{'ok' if is_met else 'FAILED'}: {text}")
    return is_met


def stop(*processes: Process) -> None:
    for process in processes:
        process.child.terminate()
        process.child.wait(120)


def template(name: str) -> Object:
    return {"metadata": {"name": name}, "template": kubeload.pod(name, 1)}


class Migration(Clusters):
    """etcd, and a standby that forwards to it."""

    def __init__(self, args: argparse.Namespace, stack: ExitStack) -> None:
        super().__init__(args, stack, QUOTA)
        self.start_standby(QUOTA)
        self.wait_compared()
        self.martlet("forward", "on", "--yes")

    def promote(self) -> tuple[bool, str]:
        """Whether the command succeeded with its default flags, and its output."""
        command = [self.args.martlet, "promote", f"--endpoints={STANDBY}", *(f"--{flag}" for flag in self.tls)]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        for line in done.stdout.splitlines():
            say(f"  {line}")
        return done.returncode == 0, done.stdout


class ApiServer:
    def __init__(self, index: int, clusters: Clusters) -> None:
        self.name, self.port = f"API server {index + 1}", kubeload.API_PORT + 1 + index
        self.client, self.requests = Player(clusters.work, port=self.port), 0
        self.process = kubeload.api_server(clusters.args, clusters.work, self.port, API_ADDRESSES[index])
        self.process.log = clusters.work / f"apiserver{index + 1}.log"
        # Without this flag, open watches delay its shutdown by a minute.
        self.process.command.append("--shutdown-watch-termination-grace-period=2s")
        clusters.stack.callback(self.process.kill)

    def start(self, store: str) -> None:
        self.process.command = [word for word in self.process.command if not word.startswith("--etcd-servers=")]
        self.process.command.append(f"--etcd-servers={store}")
        self.client.connections.clear()
        self.process.start()
        for path in ("/readyz", "/api/v1/namespaces/kube-node-lease"):
            wait_for(self.name, lambda: self.client.call(None, "GET", path)[0] == 200, 240)  # noqa: B023

    def get(self, path: str) -> Any:
        status, text = self.client.call(None, "GET", path, accept=JSON)
        require(status == 200, f"{self.name} responds to GET {path} with {status}: {text[:200]!r}")
        return json.loads(text)

    def store_calls(self) -> dict[str, float]:
        """Its histogram of the probes' calls to the store."""
        text = self.client.call(None, "GET", "/metrics", accept="text/plain")[1].decode()
        return {name: n for name, n in kubeload.parse_metrics(text, "etcd_request").items() if "podtemplates" in name}


class Balancer(Player):
    """Plays kubeload.py's load on the API servers that are up. It never repeats a request."""

    def __init__(self, clusters: Clusters, *stores: str) -> None:
        super().__init__(clusters.work)
        self.servers = [ApiServer(index, clusters) for index in range(len(stores))]
        for server, store in zip(self.servers, stores, strict=True):
            server.client.records = self.records
            server.start(store)
        self.up, self.lock, self.is_stopped = list(self.servers), threading.Lock(), False
        self.rng = random.Random(clusters.args.seed)
        self.route(self.servers[0])
        self.cluster = kubeload.Cluster(self, clusters.args)
        for n in range(3):
            self.cluster.add_node(n)
        self.cluster.fill()
        clusters.stack.callback(self.stop)
        self.cluster.play_load(time.monotonic(), time.monotonic() + 3600)

    def call(self, kind: str | None, method: str, path: str, body: Object | None = None, form: str = JSON,
             accept: str = PROTOBUF) -> tuple[int, bytes]:
        with self.lock:
            server = self.rng.choice(self.up)
            server.requests += 1
        try:
            return server.client.call(kind, method, path, body, form, accept)
        finally:
            with self.lock:
                server.requests -= 1

    def add(self, moment: float, task: Task) -> None:
        with self.changed:
            if not self.is_stopped:
                super().add(moment, task)

    def stop(self) -> None:
        with self.changed:
            self.is_stopped = True
            self.due.clear()
        self.drain()

    def route(self, server: ApiServer) -> None:
        """Directs the new connections of the kubeconfig's users."""
        sh("nft", "flush chain ip bench route; "
                  f"add rule ip bench route tcp dport {kubeload.API_PORT} redirect to :{server.port}")

    def move(self, server: ApiServer, store: str) -> None:
        with self.lock:
            self.up.remove(server)
        self.route(self.up[-1])
        wait_for(f"last request to {server.name}", lambda: not server.requests, 80)
        stop(server.process)
        server.start(store)
        with self.lock:
            self.up.append(server)
        say(f"{server.name} uses {'etcd' if store == ETCD else 'Martlet'}")
        time.sleep(SETTLE_SECONDS)

    def check_requests(self) -> bool:
        failures = collections.Counter(f"{r[0]}: {r[3]}" for r in self.records if r[3])
        for failure, count in failures.most_common(10):
            say(f"  {count} times {failure}")
        return goal(not failures, f"{failures.total()} of {len(self.records)} requests failed, and the slowest took "
                                  f"{max(r[2] for r in self.records):.1f} s")


class Watch:
    """Collects the names of new objects, and does not reconnect."""

    def __init__(self, server: ApiServer, path: str) -> None:
        self.names: set[str] = set()
        self.revision = int(server.get(f"{path}?limit=1")["metadata"]["resourceVersion"])
        self.last = self.revision
        connection = http.client.HTTPSConnection("127.0.0.1", server.port, context=server.client.tls)
        connection.request("GET", f"{path}?watch=1&resourceVersion={self.revision}&timeoutSeconds=3600",
                           headers={"Authorization": f"Bearer {kubeload.TOKEN}"})
        response = connection.getresponse()
        require(response.status == 200, f"{server.name} refuses a watch on {path} with {response.status}")
        self.reader = threading.Thread(target=self.read, args=(response,), daemon=True)
        self.reader.start()

    def read(self, response: http.client.HTTPResponse) -> None:
        with suppress(OSError, http.client.HTTPException):
            for event in map(json.loads, response):
                if event["type"] == "ERROR":
                    return
                self.names.add(event["object"]["metadata"]["name"])
                self.last = int(event["object"]["metadata"]["resourceVersion"])


def probe(balancer: Balancer, revisions: dict[str, int]) -> Task:
    """Creates objects, and reads each at once through any API server, so that a stale read is a failed request."""
    for name in (f"probe-{n}" for n in itertools.count()):
        status, text = balancer.call("probe create", "POST", PROBES, template(name), accept=JSON)
        if status == 201:
            revisions[name] = int(json.loads(text)["metadata"]["resourceVersion"])
            balancer.call("probe get", "GET", f"{PROBES}/{name}")
        yield time.monotonic() + 0.05


def election(server: ApiServer) -> tuple[tuple[str, str, int], int]:
    """The holder of the controller managers' lease with its start and transitions, and the last renewal's revision."""
    lease = server.get(ELECTION)
    spec = lease["spec"]
    return ((spec["holderIdentity"], spec["acquireTime"], spec["leaseTransitions"]),
            int(lease["metadata"]["resourceVersion"]))


def report_hold(balancer: Balancer, output: str, ended: float) -> None:
    printed = int(re.findall(r"holding writes for (\d+) ms", output)[0]) / 1000
    seen = max(r[2] for r in balancer.records
               if r[0] == "probe create" and r[1] < ended + 1 and r[1] + r[2] > ended - printed - 1)
    say(f"the promotion held writes for {printed * 1000:.0f} ms, and "
        f"the probe's slowest write within 1 s of that took {seen * 1000:.0f} ms")


def check_objects(balancer: Balancer, revisions: dict[str, int]) -> bool:
    """Each object must have the revision of its last acknowledged write."""
    leases = {lease["metadata"]["name"]: int(lease["metadata"]["resourceVersion"])
              for lease in balancer.cluster.leases.values()}
    lost: set[tuple[str, int]] = set()
    for server in balancer.servers:
        for path, wanted in ((PROBES, revisions), (kubeload.Cluster.LEASES, leases)):
            found = {(each["metadata"]["name"], int(each["metadata"]["resourceVersion"]))
                     for each in server.get(path)["items"]}
            lost |= wanted.items() - found
    return goal(not lost, f"{len(lost)} of {len(revisions) + len(leases)} acknowledged objects are lost or outdated")


def move(clusters: Migration) -> bool:
    balancer = Balancer(clusters, ETCD, ETCD, ETCD)
    first = balancer.servers[0]
    # Further controllers would change the load's pods and nodes.
    managers = [Process([clusters.args.kube_bin / "kube-controller-manager", f"--kubeconfig={clusters.work}/kubeconfig",
                         "--secure-port=0", "--controllers=namespace"], clusters.work / f"manager{n}.log")
                for n in (1, 2)]
    for manager in managers:
        clusters.stack.callback(manager.start().kill)
    wait_for("controller manager's lease", lambda: first.client.call(None, "GET", ELECTION)[0] == 200, 120)
    holder = election(first)[0]
    revisions: dict[str, int] = {}
    balancer.add(time.monotonic(), probe(balancer, revisions))
    for server in balancer.servers:
        balancer.move(server, STANDBY)
    balancer.move(first, ETCD)
    is_promoted, output = clusters.promote()
    require(not is_promoted, f"the standby was promoted while {first.name} used etcd")
    met = [goal("directly" in output.splitlines()[-1], f"the promotion is refused because {first.name} uses etcd")]
    balancer.move(first, STANDBY)

    # The API servers serve the first kind from their caches, and pass the second on to the store.
    cached = [Watch(server, PROBES) for server in balancer.servers]
    watches = cached + [Watch(server, "/api/v1/events") for server in balancer.servers]
    say(clusters.martlet("promote", "--dry-run").strip().replace("\n", " "))
    is_promoted, output = clusters.promote()
    ended = time.monotonic()
    require(is_promoted, "the promotion was refused after all API servers had moved")
    time.sleep(SETTLE_SECONDS)
    report_hold(balancer, output, ended)
    met.append(goal(not any(clusters.metric("martlet_standby_former_source_written")), "etcd has no later write"))
    stop(*clusters.etcd)
    stopped = max(revisions.values())
    say("etcd has stopped")
    time.sleep(SETTLE_SECONDS)
    balancer.stop()
    time.sleep(1)  # for the last events

    last_holder, renewed = election(first)
    met.append(goal(last_holder == holder and renewed > stopped and all(m.child.poll() is None for m in managers),
                    f"the controller managers' leader still renews its lease, after {last_holder[2]} transitions"))
    alive = sum(watch.reader.is_alive() and watch.last > stopped for watch in watches)
    missed = sum(revision > watch.revision and name not in watch.names
                 for watch in cached for name, revision in revisions.items())
    met.append(goal(alive == len(watches) and not missed,
                    f"{alive} of {len(watches)} watches still get events, and they missed {missed} probes"))
    return all([*met, check_objects(balancer, revisions), balancer.check_requests()])


def latency(clusters: Migration) -> bool:
    balancer = Balancer(clusters, ETCD, STANDBY)
    servers, rng = balancer.servers, random.Random(clusters.args.seed)
    time.sleep(SETTLE_SECONDS)
    before, forwarded = [server.store_calls() for server in servers], sum(clusters.metric(FORWARDED))
    end = time.monotonic() + clusters.args.seconds
    for n in itertools.takewhile(lambda _: time.monotonic() < end, itertools.count()):
        objects = [template(f"probe-{n}-{side}") for side in (0, 1)]
        for operation, method in (("create", "POST"), ("update", "PUT"), ("get", "GET")):
            for side in rng.sample((0, 1), 2):
                path = PROBES if method == "POST" else f"{PROBES}/probe-{n}-{side}"
                status, text = servers[side].client.call(f"{operation} {side}", method, path,
                                                         None if method == "GET" else objects[side], accept=JSON)
                require(status in (200, 201), f"{method} {path} failed with {status}: {text[:200]!r}")
                objects[side] = json.loads(text)
                objects[side]["metadata"]["labels"] = {"after": operation}
                time.sleep(0.02)  # keeps a write's watch events out of the next request
    calls = [kubeload.store_latency(kubeload.difference(server.store_calls(), earlier))
             for server, earlier in zip(servers, before, strict=True)]
    balancer.stop()
    require(sum(clusters.metric(FORWARDED)) - forwarded >= 2 * (n + 1), "the standby did not forward the writes")

    def row(title: str, direct: float, through: float) -> None:
        print(f"| {title} | {direct:.2f} | {through:.2f} | {through / direct:.2f} |", flush=True)
    print(f"\n| ms, of {2 * (n + 1)} writes and {n + 1} reads per side | etcd | standby | ratio |\n" + "|---" * 4 + "|")
    for title, operations in (("write", ("create", "update")), ("read", ("get",))):
        times = [[1000 * r[2] for r in balancer.records if r[0] in [f"{each} {side}" for each in operations]]
                 for side in (0, 1)]
        row(f"{title} request, mean", *map(statistics.mean, times))
        row(f"{title} request, p99", *(kubeload.quantile(each, 0.99) or 0 for each in times))
        row("its call to the store, mean",
            *(statistics.mean(side[each]["mean_ms"] for each in operations) for side in calls))
    return balancer.check_requests()


class Writer:
    """Puts a new key every 10 ms, over one connection."""

    def __init__(self, channel: Any) -> None:
        self.acknowledged: dict[bytes, float] = {}
        self.failures: list[float] = []
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, args=(channel.unary_unary(rpc.PUT),), daemon=True)
        self.thread.start()

    def run(self, put: Any) -> None:
        for key in (b"/writer/%d" % n for n in itertools.count()):
            start = time.monotonic()
            try:
                put(rpc.put_request(key, key), timeout=10)
                self.acknowledged[key] = time.monotonic()
            except grpc.RpcError:
                self.failures.append(start)
            if self.stopping.wait(0.01):
                return

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()


def restore(clusters: Migration, member: Member, snapshot: Path) -> None:
    flags = identity_flags(member.command)
    sh(clusters.args.etcdutl, "snapshot", "restore", snapshot, *flags, "--initial-cluster-token=back-1")


def return_to_etcd(clusters: Migration) -> dict[str, float]:
    """Steps 2 to 4 of the procedure. Returns when each command ended."""
    args, endpoint, snapshot = clusters.args, STANDBY.split(",")[0], clusters.work / "back.db"
    ends = {}
    demoted = re.findall(r"revision (\d+)", clusters.martlet("demote", "--yes", at=endpoint))
    ends["demote"] = time.monotonic()
    sh(args.etcdctl, f"--endpoints={endpoint}", *(f"--{flag}" for flag in clusters.tls), "snapshot", "save", snapshot)
    ends["snapshot save"] = time.monotonic()
    saved = re.findall(r'"Revision" : (\d+)', sh(args.etcdutl, "snapshot", "status", snapshot, "--write-out=fields"))
    ends["snapshot status"] = time.monotonic()
    require(len(saved) == 1 and saved == demoted, f"demoted at revision {demoted}, but the snapshot has {saved}")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda member: restore(clusters, member, snapshot), clusters.etcd))
    ends["snapshot restore, three at once"] = time.monotonic()
    for member in clusters.etcd:
        member.start()
    wait_for("restored etcd", lambda: all(m.metrics()["etcd_server_has_leader"] for m in clusters.etcd), 300)
    ends["etcd's start"] = time.monotonic()
    clusters.martlet("forward", "on", "--yes", at=endpoint)
    ends["forward on"] = time.monotonic()
    say(f"the snapshot has {snapshot.stat().st_size / 1e6:.0f} MB")
    return ends


def rollback(clusters: Migration) -> bool:
    require(clusters.promote()[0], "the promotion was refused")
    stop(*clusters.etcd)
    for member in clusters.etcd:
        shutil.rmtree(member.home / "data")
    pods = Pods(clusters.args.size)
    with clusters.channel(int(f"{leader(clusters.standby).n}2379")) as channel:
        send(channel.unary_unary("/etcdserverpb.KV/Txn"), pods.transactions(), 4)
    sh("sync", "--file-system", clusters.work)
    say(f"Martlet has {pods.count} pods of {clusters.args.size} MB")
    ours, theirs = (clusters.stack.enter_context(clusters.channel(port)) for port in (52379, 12379))
    writer = Writer(ours)
    clusters.stack.callback(writer.stop)
    time.sleep(5)
    start = time.monotonic()
    ends = return_to_etcd(clusters)
    time.sleep(SETTLE_SECONDS)
    writer.stop()

    times = list(writer.acknowledged.values())
    require(bool(times) and times[0] < start and times[-1] > ends["forward on"], "the writes did not resume")
    last, first = max(itertools.pairwise(times), key=lambda pair: pair[1] - pair[0])
    print("\n| step | seconds |\n|---|---|")
    for step, (began, ended) in zip(ends, itertools.pairwise([start, *ends.values()]), strict=True):
        print(f"| {step} | {ended - began:.1f} |")
    print(f"| the client's write outage | {first - last:.1f} |", flush=True)

    def read(channel: Any, key: bytes, end: bytes, is_count: bool = False) -> Any:
        return channel.unary_unary(rpc.RANGE)(rpc.range_request(key, end, count_only=is_count), timeout=60)
    lost = writer.acknowledged.keys() - rpc.range_kvs(read(theirs, b"/writer/", b"/writer0"))[0].keys()
    count = rpc.range_kvs(read(theirs, pods.key(0), pods.key(pods.count), is_count=True))[1]
    samples = [(pods.key(n), pods.key(n + 10)) for n in range(0, pods.count, 1000)]
    unequal = sum(rpc.decode(read(ours, *keys))[2] != rpc.decode(read(theirs, *keys)).get(2) for keys in samples)
    stray = sum(not last < moment < first for moment in writer.failures)
    return all([goal(not lost, f"etcd lacks {len(lost)} of {len(times)} acknowledged puts"),
                goal(count == pods.count and not unequal,
                     f"etcd has {count} of {pods.count} pods, and {unequal} of {len(samples)} samples differ"),
                goal(not stray, f"{stray} puts failed outside of the outage")])


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--store", type=Path, required=True, help="etcd 3.5 or later")
    add("--martlet", type=Path, required=True, help="the standby")
    add("--kube-bin", type=Path, default=Path(), help="has kube-apiserver and kube-controller-manager")
    add("--etcdctl", type=Path, default=Path("etcdctl"), help="for the part rollback (in PATH)")
    add("--etcdutl", type=Path, help="for the part rollback (beside --store: etcdutl-3.5 for etcd-3.5)")
    add("--only", type=selection(PARTS), default=PARTS, help="comma-separated parts (all)")
    add("--seconds", type=int, default=90, help="length of the part latency (90)")
    add("--size", type=int, default=1000, help="MB of values in the part rollback (1000)")
    add("--directory", type=Path, default=Path("/var/tmp"), help="for the members' data and the logs (/var/tmp)")
    parser.set_defaults(stacked=False, nodes=120, resident=500, pod_rate=1, seed=1, event_ttl=3600, compaction=45)
    args = parser.parse_args()
    if min(args.size, args.seconds) < 1:
        parser.error("--size and --seconds must be at least 1")
    args.etcdutl = args.etcdutl or args.store.with_name(args.store.name.replace("etcd", "etcdutl", 1))
    args.kube_bin = args.kube_bin.absolute()
    api_server = args.kube_bin / "kube-apiserver"
    needs = {"move": [api_server, args.kube_bin / "kube-controller-manager"], "latency": [api_server],
             "rollback": [args.etcdctl, args.etcdutl]}
    for part in args.only:
        for program in (args.store, args.martlet, *needs[part]):
            if not shutil.which(program):
                parser.error(f"the part {part} needs {program}")
    return args


def main() -> None:
    args = parse_arguments()
    isolate(*API_ADDRESSES)
    say(sh(args.store, "--version").splitlines()[0])
    missed = []
    for part, action in zip(PARTS, (move, latency, rollback), strict=True):
        if part not in args.only:
            continue
        args.out = Path(tempfile.mkdtemp(prefix=f"martlet-forwarding-{part}-", dir=args.directory)).resolve()
        os.environ["TMPDIR"] = str(args.out)
        say(f"{part}, at a load average of {os.getloadavg()[0]:.1f}; after a failure, the logs stay in {args.out}")
        with ExitStack() as stack:
            is_met = action(Migration(args, stack))
        if is_met:
            shutil.rmtree(args.out)
        else:
            missed.append(part)
    require(not missed, f"checks failed in: {', '.join(missed)}")


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        raise SystemExit(f"FAILED: {' '.join(error.cmd)}: {error.stderr}") from None
