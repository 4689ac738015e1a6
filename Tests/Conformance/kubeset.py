"""kubeset.py: the StatefulSet of Deploy/ under Kubernetes' own API server, controllers and scheduler.

    with KubernetesSet(programs, seed=7) as members:        # else as statefulset.py

Played are the kubelets, which tell the API server what their pods do, and DNS, which says what the endpoints say.
Belongs here: what people give to Kubernetes, and what a kubelet does with it. Never here: the programs (Tools/launch).
"""

from __future__ import annotations

import threading
import time
import urllib.error
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from kubelet import Container, Place
from launch.control import Control, find_tools
from launch.processes import Failure
from manifests import KUBERNETES
from server import binary
from statefulset import MACHINES, NAMESPACE, TICK_SECONDS, Pod, StatefulSet

CORE = f"/api/v1/namespaces/{NAMESPACE}"
INSTALL_SECONDS = 120.0
PATCH = "application/strategic-merge-patch+json"


def _machine(number: int) -> list[dict]:
    """A machine, and a volume that any machine reaches."""
    room = {"cpu": "8", "memory": "32Gi", "pods": "110"}
    return [
        {"apiVersion": "v1", "kind": "Node", "metadata": {
            "name": f"machine-{number}", "labels": {"kubernetes.io/hostname": f"machine-{number}"}},
            "status": {"capacity": room, "allocatable": room}},
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"volume-{number}"}, "spec": {
            "capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/volume"}}}]


class API(Control):
    """What statefulset.API is there: the pods come through HAProxy."""

    def __init__(self, host: str, folder: Path, programs: dict[str, str]) -> None:
        folder.mkdir()
        super().__init__(folder, programs, 1, host)
        self.ca, self.port, self.token = self.plane.ca, self.plane.port, ""
        self.run_members()
        self.run_api_servers()
        # Nobody renews the leases of machines here, and none of them is to be taken for lost.
        self.processes.start("controllers", [*self.plane.controller_manager(), "--controllers=*,-nodelifecycle"])
        self.processes.start("scheduler", self.plane.scheduler())
        machines = [each for number in range(MACHINES) for each in _machine(number)]
        self.kubectl("create", "--filename=-", given={"apiVersion": "v1", "kind": "List", "items": machines})
        # No pods are given to machines that have yet to be looked at.
        self.kubectl("taint", "nodes", "--all", "node.kubernetes.io/not-ready-")

    def _hang(self, down: bool) -> None:
        """People reach an API server where pods and controllers do not."""
        self.proxy.pause(down)

    down = property(fset=_hang)

    def kubectl(self, *arguments: str, given: dict | str | None = None) -> str:
        server = f"--server=https://{self.plane.host}:{self.plane.api_servers[1]}"
        return super().kubectl(server, *arguments, given=given)

    def insist(self, *arguments: str, given: str | None = None) -> str:
        """For what a controller has to prepare first."""
        end = time.monotonic() + INSTALL_SECONDS
        while True:
            try:
                return self.kubectl(*arguments, given=given)
            except Failure:
                if time.monotonic() > end:
                    raise
                time.sleep(1)

    def token_of(self, account: str) -> str:
        made = self.ask("POST", f"{CORE}/serviceaccounts/{account}/token", {"spec": {"expirationSeconds": 86400}})
        return made["status"]["token"]

    def close(self) -> None:
        self.processes.end()


class KubernetesSet(StatefulSet):
    """Those who scale, evict and found do it by kubectl."""

    api: API

    def __init__(self, programs: Path, seed: int = 0) -> None:
        """`programs` is their folder, KUBE_BIN."""
        self.programs = find_tools(programs) | {"martlet": str(binary())}
        self.ended: set[str] = set()  # pods that the API server may still name
        self.jobs: dict[str, Container] = {}
        self.addresses: dict[str, str] = {}
        super().__init__(seed)

    # -- what is installed --------------------------------------------------------------------------

    def _open_api(self, host: str) -> API:
        api = API(host, self.folder / "kubernetes", self.programs)
        api.kubectl("create", "secret", "generic", "martlet-tls", f"--from-file={self.folder / 'tls'}")
        self._install(api)
        self.replicas = self.object["spec"]["replicas"]
        return api

    def _install(self, api: API) -> None:
        for file in sorted(KUBERNETES.glob("*.yaml")):
            text = self._fitting(api, file.read_text())
            print(api.insist("apply", "--warnings-as-errors", "--filename=-", given=text), end="")
        api.token = api.token_of(self.name)

    @staticmethod
    def _fitting(api: API, text: str) -> str:
        """As Documentation/operate/Kubernetes.md says it of releases before 1.21."""
        groups = api.ask("GET", "/apis")["groups"]
        known = {version["groupVersion"] for group in groups for version in group["versions"]}
        return text if "policy/v1" in known else text.replace("policy/v1\n", "policy/v1beta1\n")

    def found(self) -> str:
        """The job founds by itself as soon as its pod runs."""
        self.api.kubectl("wait", "--for=condition=complete", f"job/{self.name}-found", "--timeout=300s")
        return "".join(container.log() for container in self.jobs.values())

    # -- the kubelets -----------------------------------------------------------------------------------

    def _turn(self) -> dict[str, str]:
        with suppress(OSError):  # an API server that is busy: the next turn does it
            for seen in self.api.ask("GET", f"{CORE}/pods")["items"]:
                if "nodeName" in seen["spec"] and seen["metadata"]["uid"] not in self.ended:
                    self._keep(seen)
            subsets = self.api.ask("GET", f"{CORE}/endpoints/{self.name}").get("subsets", [])
            self.addresses = {
                each["hostname"]: each["ip"] for subset in subsets for each in subset.get("addresses", [])}
        return self.addresses

    def _keep(self, seen: dict) -> None:
        """Does what the API server wants of this pod, and tells it how the pod is."""
        about, node = seen["metadata"], int(seen["spec"]["nodeName"].rpartition("-")[2])
        if about["ownerReferences"][0]["kind"] == "Job":
            if about["uid"] not in self.jobs:
                self._run_job(about, node, seen["spec"])
            return
        number = int(about["name"].rpartition("-")[2])
        if number not in self.pods:
            self.pods[number] = self._pod(number, node, seen["spec"])
            self.pods[number].uid = about["uid"]
        pod = self.pods[number]
        if pod.uid != about["uid"]:
            return  # the former one is not gone yet
        if "deletionTimestamp" in about and not pod.leaving:
            self._end(number)
        ready = {"type": "Ready", "status": str(pod.ready)}
        told = [{field: each[field] for field in ready} for each in seen["status"].get("conditions", [])]
        if ready not in told:
            self._tell(pod.name, {"phase": "Running", "podIP": pod.host, "podIPs": [{"ip": pod.host}],
                                  "conditions": [ready]})
        self._look(number)

    def _tell(self, name: str, status: dict) -> None:
        self.api.ask("PATCH", f"{CORE}/pods/{name}/status", {"status": status}, kind=PATCH)

    def _job_place(self, node: int, spec: dict) -> Place:
        return Place(self.network, node, NAMESPACE, {}, {"/etc": self.folders["/etc"]}, self.secrets)

    def _run_job(self, about: dict, node: int, spec: dict) -> None:
        """Until it succeeds."""
        container = self.jobs[about["uid"]] = Container(spec, about["name"], self._job_place(node, spec))

        def run() -> None:
            status = None
            while status != 0:
                if self._closed.wait(TICK_SECONDS) or about["uid"] not in self.jobs:
                    return
                container.start()
                status = container.process.wait()
            self._until_answered(lambda: self._tell(about["name"], {"phase": "Succeeded"}))
        threading.Thread(target=run, daemon=True).start()

    def _forget(self, pod: Pod) -> None:
        """The last word of a kubelet on a pod, or of those who know that its machine is dead."""
        self.ended.add(pod.uid)
        body = {"gracePeriodSeconds": 0, "preconditions": {"uid": pod.uid}}
        self._until_answered(lambda: self.api.ask("DELETE", f"{CORE}/pods/{pod.name}", body))

    def _until_answered(self, ask: Callable[[], object]) -> None:
        while not self._closed.is_set():
            try:
                ask()
                return
            except urllib.error.HTTPError as refusal:
                if refusal.code in (404, 409):  # gone, or another one has its name
                    return
            except OSError:
                pass
            time.sleep(TICK_SECONDS)

    # -- what people do --------------------------------------------------------------------------------

    def scale(self, replicas: int) -> None:
        with self._lock:
            self.replicas = replicas
        self.api.kubectl("scale", "statefulset", self.name, f"--replicas={replicas}")

    def evict(self, number: int) -> None:
        machine = f"machine-{self.pods[number].place.node}"
        self.api.kubectl("drain", machine, "--delete-emptydir-data",
                         f"--pod-selector=app.kubernetes.io/instance={self.name}")
        self.api.kubectl("uncordon", machine)

    def close(self) -> None:
        for container in self.jobs.values():
            container.remove()
        super().close()
