"""standby.py: the steps of StandbyOnKubernetes.md: a static pod beside kubeadm's etcd, then the chart's standby.

Belongs here: those steps, and what must hold after each. Never here: replacing kubeadm's etcd (control_plane.py).
"""

import copy
import json
import shutil
import socket
import ssl
import urllib.error
import urllib.request
from pathlib import Path

from api import PKI, kubernetes, request
from chart import quiet_second, refused
from control_plane import ASIDE, CONFIG_MAPS, CTR, MANIFESTS, running, stop
from group import ReleaseGroup, Steps
from release import CHART, NEW, SMALL, is_ready, run, wait

POD = "martlet-standby-node"
MANIFEST = MANIFESTS / "standby.yaml"
DATA, BACKUPS = Path("/var/lib/martlet-standby"), Path("/var/backups/martlet-standby")
CLIENT_PORT, PEER_PORT, METRICS_PORT = 12379, 12380, 12381
ETCDCTL = "etcdctl", "--dial-timeout=30s", "--command-timeout=30s"
PASSWORD = "only-for-tests"
# A warning, such as for a release without backups, makes its exit status 1.
STATUS = "sh", "-c", "martlet status || :"
VALUES = Path("/tmp/standby-values.yaml")


def in_pod(*command: str) -> str:
    return run("kubectl", "-n", "kube-system", "exec", POD, "--", *command)


def mirror_pod() -> dict:
    return kubernetes(f"/api/v1/namespaces/kube-system/pods/{POD}")


def probe(path: str) -> int:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{METRICS_PORT}{path}", timeout=15) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code


def restarts(pod: dict) -> int:
    return pod["status"]["containerStatuses"][0]["restartCount"]


def key_of(config_map: str) -> str:
    return f"/registry/configmaps/default/{config_map}"


def check_follows(config_map: str) -> None:
    """A linearizable read on the standby has every write that the source has acknowledged."""
    revision = kubernetes(CONFIG_MAPS, {"metadata": {"name": config_map}})["metadata"]["resourceVersion"]
    found, = json.loads(in_pod(*ETCDCTL, "get", key_of(config_map), "-w", "json"))["kvs"]
    assert found["mod_revision"] == int(revision)


def tls_client(certificate: str = "") -> ssl.SSLContext:
    tls = ssl.create_default_context(cafile=f"{PKI}/etcd/ca.crt")
    if certificate:
        tls.load_cert_chain(f"{PKI}/{certificate}.crt", f"{PKI}/{certificate}.key")
    return tls


def check_handshake_fails(tls: ssl.SSLContext, port: int) -> None:
    """With TLS 1.3, the client sees the refusal only when it reads."""
    with socket.create_connection(("127.0.0.1", port), timeout=15) as connection:
        try:
            with tls.wrap_socket(connection, server_hostname="127.0.0.1") as secured:
                secured.recv(1)
        except ssl.SSLError as error:
            assert "ALERT" in error.reason, error
        else:
            raise AssertionError(f"port {port} sent no TLS alert")


def served_certificate() -> bytes | None:
    with socket.create_connection(("127.0.0.1", CLIENT_PORT), timeout=15) as connection:
        with tls_client("apiserver-etcd-client").wrap_socket(connection, server_hostname="127.0.0.1") as secured:
            return secured.getpeercert(binary_form=True)


class Standby(ReleaseGroup):
    def __init__(self) -> None:
        super().__init__()
        self.source = copy.copy(self.release)
        self.source.name = "source"

    def steps(self) -> Steps:
        return (
            self.start_while_etcd_is_down, self.follow_etcd, self.refuse_other_clients, self.back_up,
            self.undo_on_etcd, self.renew_the_certificates, self.remove_the_static_pod,
            self.install_the_chart_with_a_wrong_password, self.correct_the_password, self.promote_the_release,
        )

    def describe(self) -> str:
        logs = run("sh", "-c", f"tail -n 30 /var/log/kubelet.log /var/log/pods/kube-system_{POD}_*/*/*.log || :")
        return logs if MANIFEST.exists() else super().describe()

    def close(self) -> None:
        MANIFEST.unlink(missing_ok=True)
        super().close()

    def start_while_etcd_is_down(self) -> None:
        run(*CTR, "images", "tag", "--force", NEW, "localhost/martlet:standby")
        # An API server without etcd would stall the kubelet, and be killed by its probe during a later step.
        stopped = "kube-apiserver", "etcd"
        for name in stopped:
            stop(name)
        try:
            shutil.copy("/tmp/kubernetes/standby.yaml", MANIFESTS)
            # The member itself serves, and only lacks the copy.
            wait(lambda: probe("/readyz/serializable_read") == 200, "the standby runs")
            assert (probe("/livez"), probe("/readyz")) == (200, 503)
        finally:
            for name in reversed(stopped):
                (ASIDE / f"{name}.yaml").rename(MANIFESTS / f"{name}.yaml")
        wait(lambda: is_ready(mirror_pod()), "the standby is ready", 360)
        assert restarts(mirror_pod()) == 0

    def follow_etcd(self) -> None:
        check_follows("followed")
        assert "Standby: following" in in_pod(*STATUS)
        refused(lambda: in_pod(*ETCDCTL, "put", "a", "b"), "the cluster is read-only")

    def refuse_other_clients(self) -> None:
        assert request(tls_client("apiserver-etcd-client"), f"127.0.0.1:{CLIENT_PORT}", "/version")
        for port in CLIENT_PORT, PEER_PORT:
            check_handshake_fails(tls_client(), port)
            # This one is from the CA of Kubernetes, not of etcd.
            check_handshake_fails(tls_client("apiserver-kubelet-client"), port)
        assert in_pod("find", "/", "-path", "/proc", "-prune", "-o", "-name", "ca.key", "-print") == ""

    def back_up(self) -> None:
        in_pod("martlet", "backup", "check")
        assert "all files are intact" in in_pod("martlet", "backup", "verify", "/backups")
        files = [each for folder in (DATA, BACKUPS) for each in folder.rglob("*") if each.is_file()]
        assert any(each.is_relative_to(BACKUPS) for each in files)
        public = [each for each in files if each.stat().st_mode & 0o044
                  and all(folder.stat().st_mode & 0o011 for folder in each.parents)]
        assert public == []

    def undo_on_etcd(self) -> None:
        before = quiet_second()
        run("kubectl", "delete", "configmap", "followed")
        wait(lambda: not in_pod(*ETCDCTL, "get", key_of("followed"), "--keys-only"), "the key is deleted")
        in_pod("martlet", "undo", key_of("followed"), "--to", before, "--from=https://127.0.0.1:12379",
               "--endpoints=https://127.0.0.1:2379", "--yes")
        run("kubectl", "get", "configmap", "followed")

    def renew_the_certificates(self) -> None:
        """A mount of a single file follows a renewal only if kubeadm writes the file in place."""
        before = served_certificate()
        for name in "etcd-server", "etcd-healthcheck-client":
            run("kubeadm", "certs", "renew", name)
        for name in "healthcheck-client.crt", "healthcheck-client.key":
            assert in_pod("cat", f"/pki/{name}") == Path(PKI, "etcd", name).read_text()
        wait(lambda: served_certificate() != before, "the standby serves the new certificate", 60)
        check_follows("renewed")
        assert restarts(mirror_pod()) == 0

    def remove_the_static_pod(self) -> None:
        container = mirror_pod()["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        MANIFEST.unlink()
        wait(lambda: container not in running("martlet"), "the standby has stopped")
        for folder in DATA, BACKUPS:
            shutil.rmtree(folder)

    def install_the_chart_with_a_wrong_password(self) -> None:
        """The source is a second release, with authentication. Its client certificate names no user."""
        # On a busy machine, hashing a password at the default cost outlasts etcdctl's timeout.
        self.source.install(NEW, "members=1,settings.ETCD_BCRYPT_COST=4")
        self.source.settle(1)
        for command in "put copied yes", f"user add root:{PASSWORD}", "user grant-role root root", "auth enable":
            self.source.exec(*ETCDCTL, *command.split())
        self._set_password("wrong")
        VALUES.write_text(json.dumps({"standby": {
            "endpoints": ["https://source-client.standby.svc:2379"], "discoverMembers": True,
            "caSecret": "source-client-tls", "certSecret": "source-client-tls", "userSecret": "source-user"}}))
        self.release.helm("install", "martlet", CHART, "--set", f"image={NEW},{SMALL}", "-f", str(VALUES))
        wait(lambda: self.release.get("job/martlet-found")["status"].get("succeeded"), "the job has succeeded", 360)
        wait(lambda: "authentication failed" in self.release.exec(*STATUS), "the status names the cause")
        assert [(is_ready(pod), restarts(pod)) for pod in self.release.pods().values()] == [(False, 0)] * 3

    def correct_the_password(self) -> None:
        self.release.kubectl("delete", "secret", "source-user")
        self._set_password(PASSWORD)
        self.release.kubectl("delete", "pod", "-l", self.release.labels)
        self._wait_for_the_rollout()
        self.source.exec(*ETCDCTL, f"--user=root:{PASSWORD}", "put", "followed", "yes")
        for key in "copied", "followed":
            assert self._as_root(*ETCDCTL, "get", key, "--print-value-only") == "yes\n"
        assert "Standby: following" in self.release.exec(*STATUS)
        assert PASSWORD not in self.release.helm("get", "all", "martlet") + json.dumps(self.release.pods())

    def promote_the_release(self) -> None:
        self._as_root("martlet", "promote")
        self.release.helm("upgrade", "martlet", CHART, "--reset-values", "--set", f"image={NEW},{SMALL}")
        self._wait_for_the_rollout()
        assert "STANDBY" not in self.release.exec("env")
        self._as_root(*ETCDCTL, "put", "promoted", "yes")
        assert self._as_root(*ETCDCTL, "get", "followed", "--print-value-only") == "yes\n"

    def _set_password(self, password: str) -> None:
        self.release.kubectl("create", "secret", "generic", "source-user", "--from-literal=username=root",
                             f"--from-literal=password={password}")

    def _as_root(self, *command: str) -> str:
        return self.release.exec(*command, f"--user=root:{PASSWORD}")

    def _wait_for_the_rollout(self) -> None:
        self.release.kubectl("rollout", "status", "statefulset", "martlet", "--timeout=360s")
        wait(lambda: [is_ready(pod) for pod in self.release.pods().values()] == [True] * 3, "3 pods are ready")
