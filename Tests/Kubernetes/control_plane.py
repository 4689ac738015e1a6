"""control_plane.py: the steps that replace kubeadm's etcd with Martlet and back, while a client writes ConfigMaps.

Belongs here: those steps, and their downtime. Never here: the StatefulSet (chart.py, plain.py).
"""

import re
import time
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from api import PKI, kubernetes
from group import Group, Steps, TooSlow
from release import NEW, OLD, CommandFailed, run, wait
from writer import Loop

MANIFESTS, ASIDE = Path("/etc/kubernetes/manifests"), Path("/etc/kubernetes")
ETCD = MANIFESTS / "etcd.yaml"
CURRENT = "localhost/martlet:current"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
CTR = "ctr", "-n", "k8s.io"
RETAG_SECONDS = 15


def running(container: str) -> set[str]:
    """Like `crictl ps -q --name`, which neither Debian nor conda-forge has."""
    named = run(*CTR, "containers", "list", "-q", f'labels."io.kubernetes.container.name"=={container}')
    return set(named.split()) & set(run(*CTR, "tasks", "list", "-q").split())


def served_version() -> str:
    with urllib.request.urlopen("http://127.0.0.1:2381/metrics", timeout=5) as response:
        metrics = response.read().decode()
    return "new" if "martlet_memory_limit_bytes" in metrics else "old" if "\nmartlet_" in metrics else "etcd"


def write_manifest(text: str, path: Path = ETCD) -> None:
    """The kubelet must never see half a file."""
    (ASIDE / "next.yaml").write_text(text)
    (ASIDE / "next.yaml").rename(path)


def set_image(image: str) -> None:
    write_manifest(re.sub(r"(?m)^( +image: ).*", rf"\g<1>{image}", ETCD.read_text()))


def stop(name: str) -> None:
    (MANIFESTS / f"{name}.yaml").rename(ASIDE / f"{name}.yaml")
    wait(lambda: not running(name), f"{name} has stopped")


class ConfigMapWriter(Loop):
    prefix, seconds = "writer", 2

    def write(self, number: int) -> str:
        name = f"{self.prefix}-{number}"
        kubernetes(CONFIG_MAPS, {"metadata": {"name": name}, "data": {"name": name}}, seconds=self.seconds)
        return name

    def check(self) -> None:
        self.wait_for_writes(240)
        expected = self.acknowledged.copy()
        found = {each.get("data", {}).get("name") for each in kubernetes(CONFIG_MAPS, seconds=60)["items"]}
        assert expected <= found, f"{len(expected - found)} acknowledged writes were lost"


class ControlPlane(Group):
    def __init__(self) -> None:
        self.original = ETCD.read_text()
        self.writer = ConfigMapWriter()
        self.writer.resume()

    def steps(self) -> Steps:
        return self.switch_to_martlet, self.change_the_image, self.move_the_tag, self.roll_back_to_etcd

    def describe(self) -> str:
        return run("sh", "-c", "tail -n 30 /var/log/kubelet.log /var/log/pods/kube-system_etcd-*/etcd/*.log || :")

    def close(self) -> None:
        self.writer.pause()
        print(f"  {len(self.writer.acknowledged)} writes were acknowledged")

    def switch_to_martlet(self) -> None:
        self._replace(lambda: set_image(OLD))
        assert Path("/var/lib/etcd/member/snap.etcd").is_dir()

    def change_the_image(self) -> None:
        run(*CTR, "images", "tag", "--force", OLD, CURRENT)
        self._replace(lambda: set_image(CURRENT))

    def move_the_tag(self) -> None:
        def restart() -> None:
            run(*CTR, "images", "tag", "--force", NEW, CURRENT)
            # The container may end before `kill` has.
            with suppress(CommandFailed):
                run("kubectl", "-n", "kube-system", "exec", "etcd-node", "--", "kill", "1")

        downtime = self._replace(restart)
        assert served_version() == "new"
        if downtime > RETAG_SECONDS:
            raise TooSlow(f"the limit is {RETAG_SECONDS} s")

    def roll_back_to_etcd(self) -> None:
        def roll_back() -> None:
            stop("kube-apiserver")
            run("etcdctl", "--endpoints=https://127.0.0.1:2379", f"--cacert={PKI}/etcd/ca.crt",
                f"--cert={PKI}/etcd/healthcheck-client.crt", f"--key={PKI}/etcd/healthcheck-client.key",
                "snapshot", "save", "/tmp/back.db")
            stop("etcd")
            Path("/var/lib/etcd").rename("/var/lib/etcd.outdated")
            flags = re.findall(r"--(?:name|initial-advertise-peer-urls|initial-cluster)=\S+", self.original)
            # etcd 3.4 has no etcdutl.
            run("etcdctl", "snapshot", "restore", "/tmp/back.db", "--data-dir=/var/lib/etcd", *flags)
            write_manifest(self.original)
            (ASIDE / "kube-apiserver.yaml").rename(MANIFESTS / "kube-apiserver.yaml")

        self._replace(roll_back)
        assert served_version() == "etcd"

    def _replace(self, action: Callable[[], None]) -> float:
        """Returns the longest time without an acknowledged write while the action replaces the store's container."""
        self.writer.check()
        before, start = running("etcd"), time.monotonic()
        action()
        wait(lambda: running("etcd") - before, "another container runs")
        self.writer.check()
        downtime = self.writer.longest_gap(start)
        print(f"  the API server accepted no write for {downtime:.1f} s")
        self._wait_for_the_mirror_pod()
        return downtime

    def _wait_for_the_mirror_pod(self) -> None:
        def is_current() -> bool:
            status, = kubernetes("/api/v1/namespaces/kube-system/pods/etcd-node")["status"].get(
                "containerStatuses", [{}])
            return status.get("ready") and status["containerID"].removeprefix("containerd://") in running("etcd")

        wait(is_current, "the mirror pod is ready")
