#!/usr/bin/env python3
"""kubernetes.py: a failover demo of a Kubernetes control plane on Martlet; `make demo-kubernetes KUBE_BIN=DIR`.

    kubernetes.py --kube-bin DIR [--martlet .build/release/martlet] [--check]

Runs the steps in order, prints the result of each, and exits with status 1 at the first failure. All processes
use free ports on 127.0.0.1 and are cleaned up afterwards. Belongs here: the steps. Never here: command
lines (plane.py), what runs and can be asked (control.py), processes (processes.py). Standard library only.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from datetime import datetime
from pathlib import Path
from typing import NoReturn

from launch.control import ROOT, START_SECONDS, Control, find_tools
from launch.ports import HOST
from launch.processes import Failure, Process

SIZE = 3
COMPONENTS = ("kube-controller-manager", "kube-scheduler")
# Members of a cluster without kubelets: pods get this node, and nothing runs.
NODE = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "paper"}, "status": {
    "capacity": {"cpu": "8", "memory": "32Gi", "pods": "110"},
    "allocatable": {"cpu": "8", "memory": "32Gi", "pods": "110"}}}
LABELS = {"app": "web"}
DEPLOYMENT = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "labels": LABELS}, "spec": {
    "replicas": 3, "selector": {"matchLabels": LABELS}, "template": {"metadata": {"labels": LABELS}, "spec": {
        "terminationGracePeriodSeconds": 0, "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "web", "image": "none.invalid/web"}]}}}}
# client-go: a leader that could not renew its lease for 10 s gives up, and after 15 s another may take it.
RENEW_SECONDS = 10.0
OTHERS_LEAD_SECONDS = 25.0


class Demo(Control):
    """The cluster that the steps work on."""

    def __init__(self, folder: Path, tools: dict[str, str]) -> None:
        self.began = time.monotonic()
        super().__init__(folder, tools, SIZE)
        self.components: dict[str, list[Process]] = {}
        self.killed = 0.0

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:6.1f} s  " + text.replace("\n", "\n" + 10 * " "), flush=True)

    # -- asking -----------------------------------------------------------------------------

    def leader(self) -> int | None:
        """The number of the member that leads, by what a member that runs says."""
        for number, member in self.members.items():
            status = member.status is None and self.fetch(
                self.plane.members[number], "/v3/maintenance/status", b"{}")
            if status:
                said = json.loads(status)
                if said.get("leader") == said["header"]["member_id"]:
                    return number
        return None

    def lease(self, component: str) -> dict:
        return json.loads(self.kubectl("get", "lease", component, "--namespace=kube-system", "--output=json"))["spec"]

    # -- the steps --------------------------------------------------------------------------

    def found_cluster(self) -> None:
        self.run_members()
        leader = self.processes.wait("a leader is elected", START_SECONDS, self.leader)
        some = ",".join(f"{HOST}:{port}" for port in self.plane.members.values())
        listed = self.kubectl("martlet", "list", "--cluster", some)
        self.say(f"started three members with `kubectl martlet bootstrap` and `join`; member {leader} is the leader\n"
                 f"{listed.rstrip()}")

    def start_api_servers(self) -> None:
        self.run_api_servers()
        self.say("started three API servers, one per member; kubectl connects through HAProxy")

    def start_components(self) -> None:
        lines = {"kube-controller-manager": self.plane.controller_manager(), "kube-scheduler": self.plane.scheduler()}
        for name, line in lines.items():
            self.components[name] = [self.processes.start(f"{name}-{number}", line) for number in (1, 2)]
        leaders = [self.processes.wait(f"a {name} is elected", START_SECONDS, lambda name=name: self.leading(name))
                   for name in COMPONENTS]
        self.say(f"started two controller managers and two schedulers; leaders: {', '.join(p.name for p in leaders)}")

    def leading(self, component: str) -> Process | None:
        """The process that got the lease last, by its own word."""
        return next((process for process in self.components[component]
                     if process.status is None and process.says("successfully acquired lease")), None)

    def create_deployment(self) -> None:
        self.kubectl("create", "--filename=-", given=NODE)
        self.kubectl("create", "--filename=-", given=DEPLOYMENT)
        pods = self.processes.wait("the deployment's pods are scheduled", START_SECONDS, self.placed_pods)
        self.say(f"created deployment web: {len(pods)} pods were created and scheduled "
                 "(there is no kubelet to run them)")

    def placed_pods(self) -> list[dict]:
        """All pods that the deployment wants, once each has a node."""
        pods = self.objects("pods", "--selector=app=web")
        placed = [pod for pod in pods if pod["spec"].get("nodeName") == NODE["metadata"]["name"]]
        return placed if len(placed) == DEPLOYMENT["spec"]["replicas"] else []

    def kill_leader(self) -> None:
        leader = self.processes.wait("a leader is elected", START_SECONDS, self.leader)
        before = {name: self.lease(name) for name in COMPONENTS}
        self.killed = time.time()
        self.members[leader].kill()
        self.api_servers[leader].kill()
        self.say(f"killed the leader, member {leader}, and its API server")
        self.write_on()
        now = self.processes.wait("a new leader is elected", START_SECONDS, self.leader)
        for name in COMPONENTS:
            self.check_kept(name, before[name])
        self.say(f"member {now} is the new leader; both components kept their leases and renewed them through HAProxy")

    def write_on(self) -> None:
        """Writes by kubectl for as long as a component may go without its lease."""
        times: list[float] = []
        while time.time() < self.killed + RENEW_SECONDS:
            began = time.monotonic()
            self.kubectl("create", "configmap", f"write-{len(times)}", "--from-literal=written=yes")
            times.append(time.monotonic() - began)
        found = [o for o in self.objects("configmaps") if o["metadata"]["name"].startswith("write-")]
        if len(found) != len(times):
            raise Failure(f"{len(times)} writes were acknowledged, but {len(found)} are stored")
        self.say(f"kubectl kept writing through HAProxy: {len(times)} writes in {RENEW_SECONDS:g} s, none lost; "
                 f"the first took {times[0]:.1f} s, the slowest {max(times):.1f} s")

    def check_kept(self, component: str, before: dict) -> None:
        """Renewed by the same holder later than a leader without its lease gives up."""
        def renewed() -> dict | None:
            lease = self.lease(component)
            moment = datetime.fromisoformat(lease["renewTime"].replace("Z", "+00:00")).timestamp()
            return lease if moment > self.killed + RENEW_SECONDS else None
        lease = self.processes.wait(f"{component} renews its lease", OTHERS_LEAD_SECONDS, renewed)
        if any(lease[field] != before[field] for field in ("holderIdentity", "leaseTransitions")):
            raise Failure(f"{component} lost its lease: the holder changed from {before['holderIdentity']} "
                          f"to {lease['holderIdentity']}")

    def stop_components(self) -> None:
        before = {name: self.lease(name)["holderIdentity"] for name in COMPONENTS}
        began = time.monotonic()
        stopped = [self.leading(name) for name in COMPONENTS]
        for process in stopped:
            process.stop()
        self.say(f"stopped {' and '.join(process.name for process in stopped)}")
        took = []
        for name in COMPONENTS:
            new = self.processes.wait(f"a new {name} is elected", OTHERS_LEAD_SECONDS - (time.monotonic() - began),
                                      lambda name=name: self.leading(name))
            took.append(f"{new.name} after {time.monotonic() - began:.1f} s")
            if self.lease(name)["holderIdentity"] == before[name]:
                raise Failure(f"{new.name} claims leadership, but {before[name]} still holds the lease")
        self.say(f"new leaders: {', '.join(took)}")

    def delete_deployment(self) -> None:
        began = time.monotonic()
        self.kubectl("delete", "deployment", "web", "--wait=false")
        self.processes.wait("the deployment, its replica set and its pods are gone", START_SECONDS,
                            lambda: not self.objects("deployments,replicasets,pods", "--selector=app=web"))
        self.say(f"deleted deployment web: it, its replica set and its pods were gone after "
                 f"{time.monotonic() - began:.1f} s")

    def play(self) -> None:
        for step in (self.found_cluster, self.start_api_servers, self.start_components, self.create_deployment,
                     self.kill_leader, self.stop_components, self.delete_deployment):
            step()


def versions(tools: dict[str, str]) -> str:
    """What each says of itself, which shows that it runs here."""
    said = []
    for name, flag in (("martlet", "--version"), ("kube-apiserver", "--version"), ("haproxy", "-v")):
        try:
            done = subprocess.run([tools[name], flag], capture_output=True, text=True, timeout=60)
        except OSError as error:
            fail(f"cannot run {tools[name]}: {error.strerror}")
        if done.returncode or not done.stdout:
            fail(f"{tools[name]} {flag} exited with status {done.returncode}: {done.stderr.strip()}")
        said.append(done.stdout.splitlines()[0])
    return ", ".join(said)


def fail(why: str) -> NoReturn:
    sys.exit(f"demo-kubernetes: {why}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kube-bin", type=lambda text: Path(text).expanduser().resolve() if text.strip() else None)
    parser.add_argument("--martlet", type=Path, default=ROOT / ".build/release/martlet")
    parser.add_argument("--check", action="store_true", help="only check that the required programs exist")
    given = parser.parse_args()
    try:
        tools = find_tools(given.kube_bin)
    except Failure as reason:
        fail(str(reason))
    if given.check:
        return
    if not os.access(given.martlet, os.X_OK):
        fail(f"cannot find {given.martlet}: run `make build`, or set MARTLET= to another binary")
    tools["martlet"] = str(given.martlet.resolve())

    def interrupted(number: int, _: object) -> NoReturn:
        for each in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(each, signal.SIG_IGN)  # what was started is being ended
        print("demo-kubernetes: stopping", flush=True)
        sys.exit(128 + number)

    for each in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(each, interrupted)
    with tempfile.TemporaryDirectory(prefix="martlet-demo-", ignore_cleanup_errors=True) as folder:
        demo = Demo(Path(folder), tools)
        try:
            demo.say(versions(tools))
            demo.play()
            demo.say("done: all steps passed")
        except Failure as reason:
            kept = tempfile.mkdtemp(prefix="martlet-demo-logs-")
            shutil.copytree(Path(folder, "logs"), kept, dirs_exist_ok=True)
            fail(f"{reason}\nThe logs of all processes are in {kept}")
        finally:
            demo.processes.end()


if __name__ == "__main__":
    main()
