"""release.py: a Helm release on the node, operated with helm and kubectl.

Belongs here: commands, volumes, and waiting. Never here: their order and what must hold (chart.py).
"""

import json
import subprocess
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from api import kubernetes

CHART = "/tmp/chart"
OLD, NEW = "localhost/martlet:old", "localhost/martlet:new"
# Another name of NEW.
AGAIN = "localhost/martlet:again"
# All pods share one small node.
SMALL = "apart=false,resources.requests.cpu=20m,resources.requests.memory=64Mi"


class CommandFailed(Exception):
    pass


def run(*command: str, stdin: str = "") -> str:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=400)
    if done.returncode:
        raise CommandFailed(f"{' '.join(command)}\n{done.stdout}{done.stderr}")
    return done.stdout


def wait(condition: Callable[[], object], what: str, seconds: float = 240) -> None:
    """Retries after the errors of a pod that is not serving yet."""
    deadline, error = time.monotonic() + seconds, None
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except (CommandFailed, OSError) as caught:
            error = caught
        time.sleep(0.5)
    raise TimeoutError(f"not within {seconds} s: {what}") from error


def create(path: str, name: str, **spec: object) -> None:
    kubernetes(f"/api/v1/{path}", {"metadata": {"name": name}, "spec": spec})


def add_volume(storage_class: str = "") -> Path:
    """Creates an empty local volume, which has the name of its directory."""
    path = Path(f"/var/lib/volume-{uuid.uuid4()}")
    path.mkdir()
    here = {"key": "kubernetes.io/hostname", "operator": "In", "values": ["node"]}
    create("persistentvolumes", path.name, capacity={"storage": "20Gi"}, accessModes=["ReadWriteOnce"],
           storageClassName=storage_class, local={"path": str(path)},
           nodeAffinity={"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}})
    return path


def is_ready(pod: dict) -> bool:
    conditions = {each["type"]: each["status"] for each in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


class Release:
    """A release in a new namespace under restricted Pod Security."""

    def __init__(self, namespace: str):
        self.namespace, self.name = namespace, "martlet"
        run("kubectl", "create", "namespace", namespace)
        run("kubectl", "label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
        # A released volume is not reused, and the longest group makes 16 claims.
        for _ in range(19):
            add_volume()

    @property
    def labels(self) -> str:
        return f"app.kubernetes.io/instance={self.name},app.kubernetes.io/name=martlet"

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return run("kubectl", "-n", self.namespace, *arguments, stdin=stdin)

    def helm(self, *arguments: str) -> str:
        return run("helm", "-n", self.namespace, *arguments)

    def get(self, *arguments: str) -> dict:
        return json.loads(self.kubectl("get", "-o", "json", *arguments))

    def exec(self, *command: str) -> str:
        return self.kubectl("exec", f"{self.name}-0", "--", *command)

    def install(self, image: str, *values: str) -> str:
        return self.helm("install", self.name, CHART, "--set", ",".join([f"image={image}", SMALL, *values]))

    def upgrade(self, *values: str) -> str:
        return self.helm("upgrade", self.name, CHART, "--reuse-values", "--set", ",".join(values))

    def stop(self) -> None:
        self.kubectl("scale", "statefulset", self.name, "--replicas=0")
        wait(lambda: not self.pods(), "the pods are gone")

    def remove(self) -> None:
        """Frees the node for the next group."""
        with suppress(CommandFailed):
            self.stop()
        run("kubectl", "delete", "namespace", self.namespace, "--wait=false")

    def delete_data(self) -> None:
        self.kubectl("delete", "job,pvc", "-l", self.labels)

    def pods(self) -> dict[str, dict]:
        listed = kubernetes(f"/api/v1/namespaces/{self.namespace}/pods?labelSelector={self.labels}")
        return {pod["metadata"]["name"]: pod for pod in listed["items"]}

    def members(self) -> dict[str, dict]:
        listed = json.loads(self.exec("etcdctl", "member", "list", "-w", "json"))
        return {member.get("name", ""): member for member in listed["members"]}

    def settle(self, size: int) -> None:
        """Waits for that many ready pods of the newest revision, each of which is a voter."""
        names = {f"{self.name}-{ordinal}" for ordinal in range(size)}

        def has_pods() -> bool:
            statefulset = kubernetes(f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{self.name}")
            status, pods = statefulset["status"], self.pods()
            return (status.get("observedGeneration") == statefulset["metadata"]["generation"] and set(pods) == names
                    and all(is_ready(pod) and pod["metadata"]["labels"]["controller-revision-hash"]
                            == status["updateRevision"] for pod in pods.values()))

        def has_voters() -> bool:
            members = self.members()
            return set(members) == names and not any(each.get("isLearner") for each in members.values())

        wait(has_pods, f"{size} pods are ready", 360)
        wait(has_voters, f"{size} members vote")

    def delete_pod(self, name: str, with_volume: bool = False) -> None:
        if with_volume:
            self.kubectl("delete", "pvc", f"data-{name}", "--wait=false")
        self.kubectl("delete", "pod", name)

    def describe(self) -> str:
        parts = [self.kubectl("get", "pods,jobs,pvc", "-o", "wide"), self.kubectl("get", "events")]
        for pod in self.get("pods")["items"]:
            try:
                parts.append(self.kubectl("logs", "--prefix", "--tail=30", pod["metadata"]["name"]))
            except CommandFailed as error:
                parts.append(str(error))
        return "\n".join(parts)
