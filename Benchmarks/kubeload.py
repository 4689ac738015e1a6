#!/usr/bin/env python3
"""kubeload.py: simulates nodes and pods against a real kube-apiserver, and measures the resource use of its store.
Belongs here: the objects, the request schedule and the counters. Never here: ratios between servers (kubebench.py).

    kubeload.py run --store PATH --kube-bin DIR --out DIR [--faults N] [--images DIR [--disk MODEL] [--periodic]]
    kubeload.py table DIR...

The store is any program that takes etcd's flags. Three members run with TLS. Phases:

  idle    API server, controller manager, scheduler, 3 nodes that renew their leases, health probes
  fill    creates nodes, long-running pods, config maps and secrets; controller manager and scheduler are stopped
  load    a fixed schedule of requests, the same for every store (it is derived from --seed)
  faults  the same load plus frequent small requests, while the leader is killed or paused

With --periodic, the bytes of the work that the load has left for later are measured too, in place of the faults:

  compaction  of the history that the API server has not compacted yet, because it stays one interval behind
  checkpoint  a clean stop of the members, and a sync; Martlet otherwise keeps changed pages for up to five minutes
  cleanup     Martlet's cleanup of overwritten values with its checkpoint, started by a defragmentation, and weighted
              by the load's share of the default interval; etcd has none, and is not charged for a defragmentation

Needs root, openssl, ip, nft and unshare. It runs in its own network and mount namespaces, and everything listens on
loopback. With --images, each member has its own ext4 file system on a loop device, whose counters give the bytes
written, including the journal. /proc/PID/io overstates them, because it counts whole folios. With --disk, each of
those devices is a modelled slow disk (models.py).
"""

import argparse
import base64
import collections
import heapq
import http.client
import itertools
import json
import os
import random
import re
import shutil
import signal
import ssl
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from disks import models
from launch.certs import Pair
from launch.flags import api_server_flags, initial_cluster, kubeconfig, member_flags, tls_flags
from launch.processes import Failure, Process, wait_until

API_PORT = 6443
TOKEN = "kubeload"
MEMBERS = (1, 2, 3)
SPACES = [f"team-{n}" for n in range(10)]
WORDS = ("billing search ledger gateway catalog orders mailer profile session render metrics queue "
         "import export report cache index upload review notify payment stock audit policy").split()
JSON, MERGE = "application/json", "application/strategic-merge-patch+json"
PROTOBUF = "application/vnd.kubernetes.protobuf"
# The devices are quiet if they take fewer bytes in two seconds, which allows for the expiry of events.
QUIET_BYTES = 500_000

T = TypeVar("T")
Object = dict[str, Any]
# A task sends requests, and yields the monotonic time at which it is to be resumed.
Task = Iterator[float]
# One request: kind, start time, latency in seconds, error, response size.
Record = tuple[str, float, float, str | None, int]


def say(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, flush=True)


def sh(*words: object, cwd: Path | None = None, input: str | None = None) -> str:
    command = [str(w) for w in words]
    return subprocess.run(command, check=True, capture_output=True, text=True, cwd=cwd, input=input).stdout


def wait_for(what: str, test: Callable[[], T | None], seconds: float) -> T:
    try:
        return wait_until(test, f"the {what}", seconds, interval=0.25, ignoring=(OSError, http.client.HTTPException))
    except Failure as failure:
        raise SystemExit(str(failure)) from None


def quantile(values: Sequence[float], q: float) -> float | None:
    return sorted(values)[min(len(values) - 1, int(q * len(values)))] if values else None


def parse_metrics(text: str, prefix: str | tuple[str, ...]) -> dict[str, float]:
    pairs = (line.rsplit(" ", 1) for line in text.splitlines() if line.startswith(prefix))
    return {name: float(value) for name, value in pairs}


# Processes


class Member(Process):
    def __init__(self, n: int, args: argparse.Namespace, work: Path, peers: Sequence[int] = MEMBERS) -> None:
        self.n, self.home = n, work / f"m{n}"
        self.device: Path | None = None
        self.home.mkdir()
        if args.images:
            with tempfile.NamedTemporaryFile(dir=args.images) as image:  # freed on unmount
                image.truncate(2 << 30)
                sh("mkfs.ext4", "-q", "-b", 4096, "-E", "lazy_itable_init=0,lazy_journal_init=0", image.name)
                models.mount(image.name, self.home, args.disk)
            number = self.home.stat().st_dev
            self.device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/stat")
        client, peer = f"https://127.0.0.1:{n}2379", f"https://127.0.0.1:{n}2380"
        cluster = initial_cluster((f"m{i}", f"https://127.0.0.1:{i}2380") for i in peers)
        pair = Pair(work / "tls.crt", work / "tls.key")
        super().__init__([
            args.store, *member_flags(f"m{n}", self.home / "data", client, peer, cluster=cluster),
            *tls_flags(pair, work / "ca.crt", pair),
            f"--listen-client-http-urls=https://127.0.0.1:{n}2382",  # lets etcd use its native gRPC transport
            f"--listen-metrics-urls=http://127.0.0.1:{n}2381",
            "--snapshot-count=10000", "--watch-progress-notify-interval=5s",  # as kubeadm
            *args.store_flag], args.out / f"m{n}.log")

    def metrics(self) -> dict[str, float]:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://127.0.0.1:{self.n}2381/metrics", timeout=10) as response:
            return parse_metrics(response.read().decode(), ("etcd_", "grpc_server_", "martlet_"))

    def gateway(self, path: str, body: Object) -> Any:
        work = self.home.parent
        tls = ssl.create_default_context(cafile=work / "ca.crt")
        tls.load_cert_chain(work / "tls.crt", work / "tls.key")
        connection = http.client.HTTPSConnection("127.0.0.1", int(f"{self.n}2382"), context=tls, timeout=10)
        connection.request("POST", path, json.dumps(body))
        return json.loads(connection.getresponse().read())

    def device_stat(self) -> list[int]:
        return [int(w) for w in self.device.read_text().split()] if self.device else []

    def counters(self) -> dict[str, float]:
        io = self.fields("io")
        found = {"cpu_s": self.cpu(), "write_bytes": io["write_bytes"], "wchar": io["wchar"]}
        if stat := self.device_stat():
            found |= {"device_bytes": stat[6] * 512, "device_writes": stat[4], "device_flushes": stat[15]}
        return found

    def files(self) -> dict[str, int]:
        sizes = {}
        for path in (self.home / "data").rglob("*"):
            try:
                if path.is_file():
                    sizes[str(path.relative_to(self.home))] = path.stat().st_blocks * 512
            except FileNotFoundError:
                pass
        return sizes


def make_certificates(work: Path) -> None:
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", 2]
    sh("openssl", "req", "-x509", *key, "-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.crt", cwd=work)
    sh("openssl", "req", "-x509", *key, "-subj", "/CN=member", "-keyout", "tls.key", "-out", "tls.crt",
       "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1",
       "-addext", "basicConstraints=CA:FALSE", "-addext", "extendedKeyUsage=serverAuth,clientAuth", cwd=work)
    (work / "tokens").write_text(f"{TOKEN},load,1,system:masters\n")
    (work / "kubeconfig").write_text(kubeconfig(f"https://127.0.0.1:{API_PORT}", work / "ca.crt", {"token": TOKEN}))


def api_server(args: argparse.Namespace, work: Path, port: int = API_PORT, advertised: str | None = None) -> Process:
    endpoints = ",".join(f"https://127.0.0.1:{n}2379" for n in (MEMBERS[:1] if args.stacked else MEMBERS))
    pair = Pair(work / "tls.crt", work / "tls.key")
    return Process([
        args.kube_bin / "kube-apiserver",
        *api_server_flags(endpoints, port, work / "ca.crt", pair, pair, advertised=advertised),
        f"--token-auth-file={work}/tokens", "--authorization-mode=Node,RBAC",
        f"--etcd-compaction-interval={args.compaction}s", f"--event-ttl={args.event_ttl}s"],
        args.out / "apiserver.log")


def count_traffic() -> None:
    ports = {"peer": "12380, 22380, 32380", "client": "12379, 22379, 32379"}
    rules = "".join(f'tcp {end} {{ {p} }} counter comment "{name}"\n'
                    for name, p in ports.items() for end in ("dport", "sport"))
    sh("nft", "-f", "-", input="table inet count { chain out {\ntype filter hook output priority 0;\n"
       + rules + "}\n}\n")


def traffic() -> dict[str, float]:
    found: dict[str, float] = collections.defaultdict(int)
    for packets, size, name in re.findall(r'packets (\d+) bytes (\d+) comment "(\w+)"', sh("nft", "list", "ruleset")):
        found[f"{name}_packets"] += int(packets)
        found[f"{name}_bytes"] += int(size)
    return found


# Objects


def digits(rng: random.Random, count: int) -> str:
    return f"{rng.getrandbits(count * 4):0{count}x}"


def stamp(micro: bool = False) -> str:
    now = time.time()
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now)) + (f".{int(now % 1 * 1e6):06d}Z" if micro else "Z")


def image(number: int) -> tuple[str, str]:
    rng = random.Random(number)
    name = f"registry.example/{rng.choice(WORDS)}/{rng.choice(WORDS)}-{rng.choice(WORDS)}"
    return f"{name}:v{rng.randrange(9)}.{rng.randrange(40)}.{rng.randrange(9)}", f"{name}@sha256:{digits(rng, 64)}"


def node_conditions() -> list[Object]:
    kinds = {"MemoryPressure": "False", "DiskPressure": "False", "PIDPressure": "False", "Ready": "True"}
    return [{"type": kind, "status": value, "lastHeartbeatTime": stamp(), "reason": f"Kubelet{kind}Checked",
             "message": f"the kubelet has looked at {kind} and found all well"} for kind, value in kinds.items()]


def node(n: int) -> Object:
    rng, name = random.Random(f"node{n}"), f"node-{n:04d}"
    capacity = {"cpu": "16", "memory": "65831244Ki", "pods": "110", "ephemeral-storage": "203070420Ki"}
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64",
              "topology.kubernetes.io/zone": f"zone-{n % 3}"}
    return {"metadata": {"name": name, "labels": labels | {f"pool.example/{w}": rng.choice(WORDS) for w in WORDS[:10]},
                         "annotations": {f"agent.example/{w}": digits(rng, 24) for w in WORDS[:6]}},
            "spec": {"podCIDR": f"10.{128 + n // 256}.{n % 256}.0/24", "providerID": f"example://{digits(rng, 17)}"},
            "status": {"capacity": capacity, "allocatable": capacity, "conditions": node_conditions(),
                       "addresses": [{"type": "Hostname", "address": name}],
                       "nodeInfo": {"machineID": digits(rng, 32), "bootID": digits(rng, 32),
                                    "systemUUID": digits(rng, 32), "kubeletVersion": "v1.34.3"},
                       "images": [{"names": image(i), "sizeBytes": 10_000_000 + i * 999_983}
                                  for i in rng.sample(range(200), 42)]}}


def pod(name: str, app: int) -> Object:
    rng = random.Random(f"app{app}")  # pods of one application differ in name and status only
    containers = [{
        "name": f"c{c}", "image": image(app + c)[0], "ports": [{"containerPort": 8080 + c}],
        "env": [{"name": f"{rng.choice(WORDS)}_{rng.choice(WORDS)}_{e}".upper(),
                 "value": rng.choice([digits(rng, 20), f"{rng.choice(WORDS)}.svc:{rng.randrange(9999)}", "true"])}
                for e in range(rng.randrange(2, 16))],
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "512Mi"}},
        "readinessProbe": {"httpGet": {"path": "/ready", "port": 8080 + c}}} for c in range(1 + app % 2)]
    return {"metadata": {"name": name, "labels": {"app": f"app-{app}", "pod-template-hash": digits(rng, 10)},
                         "annotations": {"checksum/config": digits(rng, 64)}}, "spec": {"containers": containers}}


def pod_status(name: str, app: int, step: int) -> Object:
    """Steps: 0 creating containers, 1 running, 2 ready, 3 terminated."""
    rng = random.Random(name)
    state = [{"waiting": {"reason": "ContainerCreating"}}, {"running": {"startedAt": stamp()}},
             {"running": {"startedAt": stamp()}}, {"terminated": {"exitCode": 0, "finishedAt": stamp()}}][step]
    ready = str(step == 2)
    conditions = {"Initialized": "True", "PodReadyToStartContainers": str(0 < step < 3), "Ready": ready,
                  "ContainersReady": ready}
    return {"status": {
        "phase": ["Pending", "Running", "Running", "Succeeded"][step], "startTime": stamp(),
        "conditions": [{"type": k, "status": v, "lastTransitionTime": stamp()} for k, v in conditions.items()],
        "containerStatuses": [{"name": f"c{c}", "state": state, "ready": step == 2, "restartCount": 0,
                               "image": image(app + c)[0], "imageID": image(app + c)[1] if step else "",
                               "containerID": f"containerd://{digits(rng, 64)}" if step else ""}
                              for c in range(1 + app % 2)]}}


def large(n: int, version: int) -> Object:
    """Even n: a text config map, like a dashboard. Odd n: a secret of compressed data, like a Helm release."""
    size, rng = (100, 100, 150, 150, 250, 250, 500, 500, 1000, 1000)[n % 10] * 1000, random.Random(f"{n}.{version}")
    if n % 2:
        data = base64.b64encode(base64.b64encode(rng.randbytes(size * 3 // 4))).decode()
    else:
        rng = random.Random(n)
        data = f"# version {version}\n" + "".join(
            f"- id: {digits(rng, 8)}\n  title: {rng.choice(WORDS)} {rng.choice(WORDS)}\n"
            f"  query: sum(rate({rng.choice(WORDS)}_{rng.choice(WORDS)}_total[{rng.randrange(60)}m]))\n"
            for _ in range(size // 70))[:size - 20]
    return {"metadata": {"name": f"large-{n}"}, "data": {"content": data}}


# Requests


class Player:
    """Runs tasks on schedule, each step in its own thread, and records their requests."""

    def __init__(self, work: Path, threads: int = 96, port: int = API_PORT) -> None:
        self.tls, self.port = ssl.create_default_context(cafile=work / "ca.crt"), port
        self.order, self.changed, self.running = itertools.count(), threading.Condition(), 0
        self.due: list[tuple[float, int, Task]] = []
        self.records: list[Record] = []
        self.late: list[tuple[float, float]] = []
        self.connections: collections.deque[tuple[http.client.HTTPSConnection, float]] = collections.deque()
        self.free = threading.Semaphore(threads)
        threading.Thread(target=self.dispatch, daemon=True).start()

    def call(self, kind: str | None, method: str, path: str, body: Object | None = None, form: str = JSON,
             accept: str = PROTOBUF) -> tuple[int, bytes]:
        data = None if body is None else json.dumps(body).encode()
        try:
            connection, used = self.connections.pop()
        except IndexError:
            connection, used = http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls, timeout=70), 0
        began = time.monotonic()
        if began - used > 60:  # the server closes idle connections
            connection.close()
        try:
            connection.request(method, path, data, {"Authorization": f"Bearer {TOKEN}", "Content-Type": form,
                                                    "Accept": accept, "User-Agent": "kubelet"})
            response = connection.getresponse()
            status, text = response.status, response.read()
            self.connections.append((connection, time.monotonic()))
        except (OSError, http.client.HTTPException) as error:
            status, text = 0, repr(error).encode()
        if kind:
            failure = None if 200 <= status < 300 else f"{status} " + re.sub(rb"[^ -~]+", b" ", text).decode()[:220]
            self.records.append((kind, began, time.monotonic() - began, failure, len(text)))
        return status, text

    def add(self, moment: float, task: Task) -> None:
        with self.changed:
            heapq.heappush(self.due, (moment, next(self.order), task))
            self.changed.notify()

    def dispatch(self) -> None:
        while True:
            self.free.acquire()
            with self.changed:
                while not self.due or self.due[0][0] > time.monotonic():
                    self.changed.wait(self.due[0][0] - time.monotonic() if self.due else None)
                moment, _, task = heapq.heappop(self.due)
                self.running += 1
            self.late.append((moment, time.monotonic() - moment))
            threading.Thread(target=self.step, args=(task,), daemon=True).start()

    def step(self, task: Task) -> None:
        try:
            if (moment := next(task, None)) is not None:
                self.add(moment, task)
        finally:
            with self.changed:
                self.running -= 1
            self.free.release()

    def drain(self) -> None:
        wait_for("end of the requests", lambda: not self.due and not self.running, 600)

    def every(self, period: float, start: float, end: float, action: Callable[[int], object]) -> None:
        """Schedules action(0), action(1), ... at a fixed rate; none waits for the previous one."""
        def once(i: int) -> Task:
            action(i)
            yield from ()
        for i in range(int((end - start) / period + 0.999)):
            self.add(start + i * period, once(i))


class Cluster:
    LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"

    def __init__(self, player: Player, args: argparse.Namespace) -> None:
        self.player, self.call, self.args = player, player.call, args
        self.leases: dict[int, Object] = {}
        self.pods, self.versions = itertools.count(), itertools.count(1)
        self.failed_renewals: collections.Counter[str] = collections.Counter()  # by outcome

    def add_node(self, n: int) -> None:
        _, text = self.call("node create", "POST", "/api/v1/nodes", node(n), accept=JSON)
        owner = {"apiVersion": "v1", "kind": "Node", "name": f"node-{n:04d}",
                 "uid": json.loads(text)["metadata"]["uid"]}
        self.leases[n] = json.loads(self.call("lease create", "POST", self.LEASES, {
            "metadata": {"name": owner["name"], "ownerReferences": [owner]},
            "spec": {"holderIdentity": owner["name"], "leaseDurationSeconds": 40, "renewTime": stamp(True)}},
            accept=JSON)[1])

    def renew(self, n: int, moment: float, end: float) -> Task:
        path = f"{self.LEASES}/node-{n:04d}"
        while moment < end:
            self.leases[n]["spec"]["renewTime"] = stamp(True)
            status, text = self.call("lease renew", "PUT", path, self.leases[n], accept=JSON)
            if status != 200:  # the outcome is unknown, so read the lease again, as a kubelet does
                refused, (status, text) = status, self.call("lease get", "GET", path, accept=JSON)
                if status == 200 and refused >= 500:
                    written = json.loads(text)["spec"]["renewTime"] == self.leases[n]["spec"]["renewTime"]
                    self.failed_renewals["written" if written else "not written"] += 1
            if status == 200:
                self.leases[n] = json.loads(text)
            moment += 10
            if moment < end:
                yield moment

    def event(self, space: str, name: str, reason: str, message: str) -> None:
        self.call("event", "POST", f"/api/v1/namespaces/{space}/events", {
            "metadata": {"name": f"{name}.{reason.lower()}"}, "reason": reason, "message": message, "type": "Normal",
            "involvedObject": {"kind": "Pod", "namespace": space, "name": name}, "count": 1,
            "source": {"component": "kubelet"}, "firstTimestamp": stamp(), "lastTimestamp": stamp()})

    def new_pod(self) -> tuple[str, str, int, str]:
        number = next(self.pods)
        rng = random.Random(f"{self.args.seed}.{number}")
        app = rng.randrange(60)
        name = f"app-{app}-{digits(rng, 10)}"
        return SPACES[app % len(SPACES)], name, app, f"node-{rng.randrange(self.args.nodes):04d}"

    def resident(self, space: str, name: str, app: int, host: str) -> None:
        body = pod(name, app)
        body["spec"]["nodeName"] = host
        self.call("pod create", "POST", f"/api/v1/namespaces/{space}/pods", body)
        self.call("pod status", "PATCH", f"/api/v1/namespaces/{space}/pods/{name}/status",
                  pod_status(name, app, 2), MERGE)

    def life(self, space: str, name: str, app: int, host: str, born: float, end: float) -> Task:
        path = f"/api/v1/namespaces/{space}/pods/{name}"

        def status(step: int) -> None:
            self.call("pod get", "GET", path)  # a kubelet reads before it patches
            self.call("pod status", "PATCH", f"{path}/status", pod_status(name, app, step), MERGE)
        steps: list[tuple[float, Callable[[], object]]] = [
            (0, lambda: self.call("pod create", "POST", path.rsplit("/", 1)[0], pod(name, app))),
            (0.1, lambda: self.call("pod bind", "POST", f"{path}/binding",
                                    {"metadata": {"name": name}, "target": {"kind": "Node", "name": host}})),
            (0.1, lambda: self.event(space, name, "Scheduled", f"{space}/{name} goes to {host}")),
            (0.5, lambda: status(0)),
            (2, lambda: self.event(space, name, "Pulled", f"image {image(app)[0]} is on the machine")),
            (2.2, lambda: self.event(space, name, "Started", "started container c0")),
            (3, lambda: status(1)), (6, lambda: status(2)),
            (25, lambda: self.call("pod delete", "DELETE", path)),
            (25.1, lambda: self.event(space, name, "Killing", "stopping container c0")),
            (27, lambda: status(3)),
            (27.2, lambda: self.call("pod delete", "DELETE", path, {"gracePeriodSeconds": 0}))]
        for after, action in steps:
            if born + after >= end:
                return
            yield born + after
            action()

    def put_large(self, n: int, create: bool = False) -> None:
        path = "/api/v1/namespaces/team-0/" + ("secrets" if n % 2 else "configmaps")
        method, path = ("POST", path) if create else ("PUT", f"{path}/large-{n}")
        self.call("large write", method, path, large(n, next(self.versions)))

    def list_all(self, kind: str, path: str) -> None:
        self.call(kind, "GET", path)

    def play_idle(self, start: float, end: float, nodes: int = 3) -> None:
        for n in range(nodes):
            self.player.add(start + 10 * n / nodes, self.renew(n, start + 10 * n / nodes, end))
        self.player.every(1, start, end, lambda i: self.call("readyz", "GET", "/readyz"))

    def fill(self) -> None:
        for space in SPACES:
            self.call("namespace", "POST", "/api/v1/namespaces", {"metadata": {"name": space}})
            self.call("account", "POST", f"/api/v1/namespaces/{space}/serviceaccounts",
                      {"metadata": {"name": "default"}})
        jobs = [partial(self.add_node, n) for n in range(3, self.args.nodes)]
        jobs += [partial(self.resident, *self.new_pod()) for _ in range(self.args.resident)]
        jobs += [partial(self.put_large, n, create=True) for n in range(10)]

        def share(jobs: Sequence[Callable[[], None]]) -> Task:
            for job in jobs:
                job()
            yield from ()
        for i in range(8):
            self.player.add(time.monotonic(), share(jobs[i::8]))
        self.player.drain()

    def play_load(self, start: float, end: float) -> None:
        args, every = self.args, self.player.every
        self.play_idle(start, end, args.nodes)
        every(60 / args.nodes, start, end, lambda i: self.call(
            "node status", "PATCH", f"/api/v1/nodes/node-{i % args.nodes:04d}/status",
            {"status": {"conditions": node_conditions()}}, MERGE))
        for i in range(int((end - start) * args.pod_rate)):
            self.player.add(start + i / args.pod_rate, self.life(*self.new_pod(), start + i / args.pod_rate, end))
        every(6, start + 1, end, lambda i: self.put_large(i % 10))
        every(5, start + 2, end, lambda i: self.list_all("list pods", f"/api/v1/namespaces/{SPACES[i % 10]}/pods"))
        every(30, start + 3, end, lambda i: self.list_all("list nodes", "/api/v1/nodes"))
        every(15, start + 4, end, lambda i: self.list_all("list events", "/api/v1/events"))  # never from a cache

    def play_probes(self, start: float, end: float) -> None:
        every = self.player.every
        every(0.1, start, end, lambda i: self.call("lease get", "GET", f"{self.LEASES}/node-{i % self.args.nodes:04d}"))
        every(0.5, start, end, lambda i: self.list_all("list accounts", "/api/v1/namespaces/team-1/serviceaccounts"))


# Results


def summarise(records: Sequence[Record]) -> Object:
    times = [r[2] * 1000 for r in records]
    return {"n": len(records), "failed": sum(bool(r[3]) for r in records), "p50_ms": quantile(times, 0.5),
            "p99_ms": quantile(times, 0.99), "max_ms": max(times, default=None),
            "over_250ms": sum(t > 250 for t in times), "over_1s": sum(t > 1000 for t in times)}


def store_latency(delta: dict[str, float]) -> Object:
    """The API server's histogram by operation. Its lowest bucket is 5 ms: quantiles are upper bounds."""
    buckets: dict[str, dict[float, float]] = collections.defaultdict(lambda: collections.defaultdict(float))
    sums: dict[str, float] = collections.defaultdict(float)
    for name, value in delta.items():
        if found := re.match(r'etcd_request_duration_seconds_(bucket|sum).*operation="(\w+)"', name):
            if found[1] == "sum":
                sums[found[2]] += value
            elif bound := re.search(r'le="([^"]+)"', name):
                buckets[found[2]][float(bound[1])] += value
    result = {}
    for operation, counts in buckets.items():
        if total := counts[float("inf")]:
            result[operation] = {"n": total, "mean_ms": sums[operation] / total * 1000,
                                 "within_5ms": counts[0.005] / total}
            for label, q in (("p50_le_ms", 0.5), ("p99_le_ms", 0.99)):
                result[operation][label] = min(le for le, n in counts.items() if n >= q * total) * 1000
    return result


def difference(after: dict[str, float], before: dict[str, float]) -> dict[str, float]:
    return {k: v - before.get(k, 0) for k, v in after.items() if v != before.get(k, 0)}


def measure(members: list[Member], server: Process, player: Player, seconds: float,
            play: Callable[[float, float], None]) -> Object:
    def api_metrics() -> dict[str, float]:
        return parse_metrics(player.call(None, "GET", "/metrics", accept="text/plain")[1].decode(), "etcd_request")

    def counters() -> tuple[list[dict[str, float]], dict[str, float], float]:
        return [m.counters() for m in members], traffic(), server.cpu()
    api, own = api_metrics(), [m.metrics() for m in members]
    start = time.monotonic() + 1
    play(start, start + seconds)
    time.sleep(max(0, start - time.monotonic()))
    before = counters()
    series: list[list[dict[str, float]]] = []
    while time.monotonic() < start + seconds:
        series.append([m.counters() | {k: v * 1024 for k, v in m.fields("status").items() if k in ("VmRSS", "RssAnon")}
                       | {"load": os.getloadavg()[0]} for m in members])
        time.sleep(max(0, start + len(series) - time.monotonic()))
    player.drain()
    after, took = counters(), time.monotonic() - start
    api = difference(api_metrics(), api)
    records = [r for r in player.records if r[1] >= start]
    result: Object = {
        "seconds": took, "traffic": difference(after[1], before[1]), "apiserver_cpu_s": after[2] - before[2],
        "load_average": statistics.mean(s[0]["load"] for s in series), "requests": summarise(records),
        "late_p99_s": quantile([late for moment, late in player.late if moment >= start], 0.99),
        "by_kind": {k: summarise([r for r in records if r[0] == k])
                    | {"bytes": quantile([r[4] for r in records if r[0] == k], 0.5)}
                    for k in {r[0] for r in records}},
        "failures": collections.Counter(r[3] for r in records if r[3]).most_common(10),
        "store_latency": store_latency(api), "series": series,
        "store_errors": {k: v for k, v in api.items() if k.startswith("etcd_request_errors")}, "members": []}
    for i, member in enumerate(members):
        metrics, last = member.metrics(), series[-len(series) // 3:]
        result["members"].append(difference(after[0][i], before[0][i]) | {
            "leader": metrics["etcd_server_is_leader"], "rss_peak": member.fields("status")["VmHWM"] * 1024,
            "rss_steady": statistics.median(s[i]["VmRSS"] for s in last), "files": member.files(),
            "anon_steady": statistics.median(s[i]["RssAnon"] for s in last),
            "db_bytes": metrics.get("etcd_mvcc_db_total_size_in_bytes"),
            "metrics": {k: v for k, v in difference(metrics, own[i]).items() if "_bucket" not in k}})
    return result


def periodic(members: list[Member], args: argparse.Namespace) -> dict[str, float]:
    """The bytes to all devices for the work that the load has left for later. Stops the members."""
    def written() -> float:
        sh("sync", "-f", *(m.home for m in members))
        return sum(m.device_stat()[6] for m in members) * 512

    def is_quiet() -> bool:
        before = written()
        time.sleep(2)
        return written() - before < QUIET_BYTES

    def stop() -> None:
        leader = find_leader(members)
        for member in sorted(members, key=lambda m: m is leader):  # the leader last, so that there is no election
            member.stop(120)
            if member.status not in (0, -signal.SIGTERM):  # etcd raises the signal again when it has stopped
                raise SystemExit(f"a member did not stop cleanly: see {member.log}")

    def maintain(path: str, body: Object) -> None:
        if "code" in (response := find_leader(members).gateway(path, body)):
            raise SystemExit(f"{path}: {response}")
        wait_for("end of the writes", is_quiet, 600)
    start = sum(m.counters()["device_bytes"] for m in members)
    revision = members[0].gateway("/v3/kv/put", {"key": "eA=="})["header"]["revision"]
    maintain("/v3/kv/compaction", {"revision": revision, "physical": True})
    compacted = written()
    stop()
    result = {"compaction": compacted - start, "checkpoint": written() - compacted, "cleanup": 0}
    if not sh(args.store, "--version").startswith("etcd"):
        interval = 86400 if "--martlet-cleanup-interval" in sh(args.store, "--help") else 3600
        for member in members:
            member.start()
        wait_for("leader", lambda: all(m.metrics()["etcd_server_has_leader"] for m in members), 120)
        wait_for("end of the writes", is_quiet, 600)
        start = written()
        maintain("/v3/maintenance/defragment", {})
        stop()
        result["cleanup"] = (written() - start) * (args.load % interval) / interval
    return result


def find_leader(members: list[Member]) -> Member:
    return wait_for("leader", lambda: next((m for m in members if m.metrics()["etcd_server_is_leader"]), None), 30)


def faults(members: list[Member], player: Player, cluster: Cluster, args: argparse.Namespace,
           window: float = 20) -> list[Object]:
    """Each round has three windows: no fault; the leader is killed and restarted after 10 s; the leader is paused."""
    start, kinds, windows = time.monotonic() + 4, ["none", "kill", "freeze"] * args.faults, []
    end = start + window * len(kinds)
    cluster.play_load(start, end)
    cluster.play_probes(start, end)
    for i, kind in enumerate(kinds):
        time.sleep(max(0, start + i * window - 3 - time.monotonic()))
        if args.stacked and find_leader(members) is members[0]:  # never fault the API server's only member
            other = members[1].gateway("/v3/maintenance/status", {})["header"]["member_id"]
            members[0].gateway("/v3/maintenance/transfer-leadership", {"targetID": other})
        time.sleep(max(0, start + i * window - time.monotonic()))
        leader = find_leader(members)
        windows.append((kind, time.monotonic(), leader.n))
        if kind == "kill":
            leader.kill()
            time.sleep(10)
            leader.start()
        elif kind == "freeze":
            leader.child.send_signal(signal.SIGSTOP)
            time.sleep(args.freeze)
            leader.child.send_signal(signal.SIGCONT)
    player.drain()
    result = []
    ends = [began for _, began, _ in windows[1:]] + [float("inf")]
    for (kind, began, victim), ended in zip(windows, ends, strict=True):
        records = [r for r in player.records if began <= r[1] + r[2] < ended]
        errors = [r[3] for r in records if r[3] and r[0] != "readyz"]
        result.append({"fault": kind, "leader": victim, **summarise(records), "load_average": os.getloadavg()[0],
                       "server_errors": sum(not e.startswith("4") for e in errors),  # 4xx follow from these
                       "not_ready": sum(bool(r[3]) for r in records if r[0] == "readyz"),
                       "failures": collections.Counter(r[3] for r in records if r[3]).most_common(6),
                       "notable": [(r[0], round(r[1] - began, 2), round(r[2], 2), r[3])
                                   for r in records if r[2] > 0.25 or r[3]]})
    return result


def run(args: argparse.Namespace) -> None:
    if args.disk and (missing := models.missing() if args.images else "--images"):
        sys.exit(f"--disk needs {missing}")
    if args.periodic and (args.faults or not args.load or not args.images):
        sys.exit("--periodic needs --images and a load phase, and excludes --faults")
    if not os.environ.get("KUBELOAD_INSIDE"):
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv],
                   os.environ | {"KUBELOAD_INSIDE": "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    sh("ip", "link", "set", "lo", "up")
    count_traffic()
    args.out.mkdir(parents=True)
    work = Path(tempfile.mkdtemp(dir=args.out)).resolve()
    members: list[Member] = []
    others: list[Process] = []
    result: Object = {"store": sh(args.store, "--version").splitlines()[0],
                      "arguments": {k: str(v) for k, v in vars(args).items()}}

    def phase(name: str, values: object) -> None:
        result[name] = values
        (args.out / "result.json").write_text(json.dumps(result))
        say(f"{name} is done")
    try:
        make_certificates(work)
        for n in MEMBERS:
            members.append(Member(n, args, work))
        for member in members:
            member.start()
        wait_for("leader", lambda: all(m.metrics()["etcd_server_has_leader"] for m in members), 120)
        (args.out / "pids").write_text(" ".join(str(m.child.pid) for m in members))
        others.append(server := api_server(args, work).start())
        player = Player(work)
        wait_for("API server", lambda: server.child.poll() or player.call(None, "GET", "/readyz")[0] == 200, 240)
        if server.child.poll():
            raise SystemExit(f"the API server exited: see {server.log}")
        cluster = Cluster(player, args)
        wait_for("namespace", lambda: player.call(None, "GET", "/api/v1/namespaces/kube-node-lease")[0] == 200, 60)
        for n in range(3):
            cluster.add_node(n)
        say("the API server is ready")
        if args.idle:
            for name in ("kube-controller-manager", "kube-scheduler"):
                others.append(Process([args.kube_bin / name, f"--kubeconfig={work}/kubeconfig", "--secure-port=0"],
                                      args.out / f"{name}.log").start())
            account = "/api/v1/namespaces/default/serviceaccounts/default"
            wait_for("controllers", lambda: player.call(None, "GET", account)[0] == 200, 120)
            cluster.play_idle(time.monotonic(), time.monotonic() + 10)
            player.drain()
            if args.images:
                sh("sync", "-f", *(m.home for m in members))
            phase("idle", measure(members, server, player, args.idle, cluster.play_idle))
            for process in others[1:]:
                process.kill()
        if args.load or args.faults:
            cluster.fill()
            phase("fill", summarise(player.records))
        if args.load:
            phase("load", measure(members, server, player, args.load, cluster.play_load))
        result["apiserver_log_bytes_before_faults"] = server.log.stat().st_size
        if args.faults:
            phase("faults", faults(members, player, cluster, args))
            result["failed_renewals"] = cluster.failed_renewals
        phase("end", {"exited": [p.log.name for p in [*members, server] if p.child.poll() is not None]})
        if args.periodic:
            server.kill()
            phase("periodic", periodic(members, args))
    finally:
        for process in [*others, *members]:
            process.kill()
        for member in members:
            if args.keep:
                shutil.copytree(member.home, args.out / member.home.name, dirs_exist_ok=True)
            if member.device:
                sh("umount", member.home)
        shutil.rmtree(work)


def table(args: argparse.Namespace) -> None:
    results = [json.loads((d / "result.json").read_text()) for d in args.runs]

    def row(label: str, value: Callable[[Object], Any]) -> None:
        cells = []
        for result in results:
            try:
                cell = value(result)
                cells.append(cell if isinstance(cell, str) else f"{cell:,.0f}" if cell >= 100 else f"{cell:.3g}")
            except (KeyError, ZeroDivisionError):
                cells.append("-")
        if set(cells) != {"-"}:
            print(f"| {label} | " + " | ".join(cells) + " |")

    def head(title: str) -> None:
        print(f"\n| {title} | " + " | ".join(d.name for d in args.runs) + " |\n" + "|---" * (len(results) + 1) + "|")

    def phase(name: str) -> None:
        def total(r: Object, key: str) -> Any:
            return sum(m[key] for m in r[name]["members"])

        def metric(r: Object, key: str) -> list[float]:
            return [m["metrics"].get(key, 0) for m in r[name]["members"]]

        def mean_mb(key: str, r: Object) -> Any:
            return total(r, key) / 3e6

        def server_latency(kind: str, r: Object) -> float:
            histogram, labels = "etcd_server_request_duration_seconds", f'{{success="true",type="{kind}"}}'
            return sum(metric(r, f"{histogram}_sum{labels}")) / sum(metric(r, f"{histogram}_count{labels}")) * 1000

        def client_latency(operation: str, r: Object) -> str:
            return "{mean_ms:.1f}, ≤{p50_le_ms:.0f}, ≤{p99_le_ms:.0f}".format(**r[name]["store_latency"][operation])
        head(name)
        row("seconds", lambda r: r[name]["seconds"])
        row("load average of the host", lambda r: r[name]["load_average"])
        row("requests; failed", lambda r: "{n}; {failed}".format(**r[name]["requests"]))
        row("CPU s, three members", lambda r: total(r, "cpu_s"))
        row("CPU s, API server", lambda r: r[name]["apiserver_cpu_s"])
        for key, label in (("rss_steady", "resident MB, steady"), ("anon_steady", "anonymous MB, steady"),
                           ("rss_peak", "resident MB, peak"), ("db_bytes", "database MB"),
                           ("write_bytes", "write_bytes MB"), ("device_bytes", "MB written to the device")):
            row(f"{label}, per member", partial(mean_mb, key))
        row("GB per day to the device, per member",
            lambda r: total(r, "device_bytes") / 3e9 * 86400 / r[name]["seconds"])
        row("device flushes, per member", lambda r: total(r, "device_flushes") / 3)
        row("WAL fsyncs, per member", lambda r: sum(
            m["metrics"]["etcd_disk_wal_fsync_duration_seconds_count"] for m in r[name]["members"]) / 3)
        row("data directory MB, per member", lambda r: sum(sum(m["files"].values()) for m in r[name]["members"]) / 3e6)
        row("MB between members", lambda r: r[name]["traffic"]["peer_bytes"] / 1e6)
        row("packets between members", lambda r: r[name]["traffic"]["peer_packets"])
        row("MB to and from the API server", lambda r: r[name]["traffic"]["client_bytes"] / 1e6)
        row("leader changes", lambda r: max(metric(r, "etcd_server_leader_changes_seen_total")))
        row("API requests, p50 / p99 ms", lambda r: "{p50_ms:.1f} / {p99_ms:.0f}".format(**r[name]["requests"]))
        for kind in ("Txn", "Range"):
            row(f"{kind} inside the store, mean ms", partial(server_latency, kind))
        for operation in sorted({o for r in results for o in r.get(name, {}).get("store_latency", {})}):
            row(f"{operation}: mean, p50, p99 ms", partial(client_latency, operation))

    def by_round(kind: str, key: str, r: Object) -> str:
        return ", ".join(f"{w[key]:.0f}" for w in r["faults"] if w["fault"] == kind)
    phase("idle")
    phase("load")
    row("MB to the device for periodic work afterward, per member", lambda r: sum(r["periodic"].values()) / 3e6)
    head("faults, by round")
    for kind in ("none", "kill", "freeze"):
        for key in ("n", "server_errors", "not_ready", "over_250ms", "over_1s", "max_ms"):
            row(f"{kind}: {key}", partial(by_round, kind, key))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(required=True)
    one = commands.add_parser("run")
    one.set_defaults(command=run)
    one.add_argument("--store", type=Path, required=True, help="etcd or martlet")
    one.add_argument("--store-flag", action="append", default=[], help="additional flag for the members; repeatable")
    one.add_argument("--kube-bin", type=Path, required=True, help="directory with kube-apiserver and the controllers")
    one.add_argument("--out", type=Path, required=True, help="new directory for logs and result.json")
    one.add_argument("--images", type=Path, help="directory for the members' disk images; without it they share --out")
    one.add_argument("--disk", type=models.parse, help=f"model for the disk images: {models.CHOICES}")
    one.add_argument("--stacked", action="store_true", help="give the API server only one member, as kubeadm does")
    one.add_argument("--periodic", action="store_true", help="measure the work that the load has left for later")
    one.add_argument("--keep", action="store_true", help="keep the data directories")
    for name, default, text in (
            ("idle", 60, "seconds of the idle phase"), ("load", 180, "seconds of the load phase"),
            ("faults", 0, "rounds of faults, 60 s each"), ("nodes", 120, "number of nodes, at least 3"),
            ("resident", 500, "number of long-running pods"), ("pod-rate", 1, "pods created per second"),
            ("seed", 1, "PRNG seed"), ("compaction", 45, "seconds between compactions"),
            ("event-ttl", 60, "seconds until events expire"),
            ("freeze", 5, "seconds for which the leader is paused, at most 15")):
        one.add_argument(f"--{name}", type=int, default=default, help=f"{text} ({default})")
    two = commands.add_parser("table")
    two.set_defaults(command=table)
    two.add_argument("runs", type=Path, nargs="+")
    args = parser.parse_args()
    args.command(args)


if __name__ == "__main__":
    main()
