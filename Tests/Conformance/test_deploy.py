"""test_deploy.py: the chart, the manifests and the proxy of Deploy/.

Belongs here: that they are valid, and do with a server what they say. Never here: how members of a StatefulSet behave
(test_statefulset.py).
"""

from __future__ import annotations

import base64
import re
import shutil
import subprocess
from pathlib import Path

import grpc
import pytest

from client import Client
from cluster import OPTIONS, Cluster, wait_until
from etcdctl import TOOLS
from kubelet import Container, Place
from launch.certs import Authority
from launch.network import Network
from manifests import DEPLOY, KUBERNETES, helm, objects, rendered, the
from server import HOST, Certificates, Server, binary, free_port

pytestmark = pytest.mark.martlet
# Of the releases whose schemas are there, the oldest and the newest.
RELEASES = "1.25", "1.37"
IMAGE = "image=REGISTRY/martlet:VERSION"
EVERYTHING = (IMAGE, "members=5", "storage.class=fast", "storage.size=40Gi", "apart=false",
              "resources.limits.memory=4Gi", "settings.ETCD_QUOTA_BACKEND_BYTES=17179869184",
              "standby.endpoints={https://a:2379}", "standby.discoverMembers=true", "standby.caSecret=ca",
              "standby.certSecret=client", "standby.userSecret=login")


def test_the_plain_manifest_is_what_the_chart_makes():
    settings = IMAGE, "tls.secret=martlet-tls"
    command = " ".join(["helm template martlet Deploy/chart", *(f"--set {each}" for each in settings)])
    assert (KUBERNETES / "martlet.yaml").read_text() == rendered(*settings), (
        f"regenerate it: {command} >Deploy/kubernetes/martlet.yaml")


@pytest.mark.parametrize(("settings", "jobs"), [
    ((), 1), (("bootstrap=false",), 0), (("found=false",), 0),
    (("bootstrap=true", "found=false"), 0), (("bootstrap=false", "found=true"), 0)])
@pytest.mark.parametrize("old_defaults", [False, True])
def test_bootstrap_or_its_old_name_disables_the_job(
        settings: tuple[str, ...], jobs: int, old_defaults: bool, tmp_path: Path):
    """`helm upgrade --reuse-values` renders with the previous chart's defaults, which may not have `bootstrap`."""
    chart = shutil.copytree(DEPLOY / "chart", tmp_path / "chart")
    if old_defaults:
        values, removed = re.subn(r"(?m)^bootstrap: true\n", "", (chart / "values.yaml").read_text())
        assert removed == 1
        (chart / "values.yaml").write_text(values)
    done = helm("template", "martlet", chart, "--set", ",".join([IMAGE, "tls.secret=martlet-tls", *settings]))
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("\nkind: Job\n") == jobs


@pytest.mark.parametrize("release", RELEASES)
def test_all_manifests_fit_the_api(release: str, tmp_path: Path):
    (tmp_path / "everything.yaml").write_text(rendered(*EVERYTHING))
    files = [tmp_path / "everything.yaml", *KUBERNETES.glob("*.yaml")]
    done = subprocess.run([TOOLS / "venv-kubernetes/bin/kubernetes-validate", "--strict", "-k", release, *files],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    judged = done.stdout.splitlines()
    assert [line for line in judged if not line.startswith("INFO")] == []
    assert len(judged) == sum(len(objects(file.read_text())) for file in files)


def test_helm_finds_nothing_to_say_against_the_chart():
    done = helm("lint", "--strict", "--quiet", "--set", IMAGE, DEPLOY / "chart")
    assert (done.returncode, done.stdout) == (0, ""), done.stderr


@pytest.mark.parametrize(("setting", "said"), [
    ("members=3", "image is required"),
    ("replicas=3", "additional properties 'replicas' not allowed"),
    ("members=three", "got string, want integer"),
    ("members=0", "minimum: got 0, want 1"),
])
def test_the_chart_says_what_is_wrong_with_a_setting(setting: str, said: str):
    done = helm("template", "martlet", DEPLOY / "chart", "--set", setting)
    assert done.returncode != 0 and said in done.stderr


def test_settings_of_the_manifests_are_settings_of_the_server():
    help_text = subprocess.run([binary(), "--help"], capture_output=True, text=True, check=True).stdout
    flags = set(re.findall(r"^  --(\S+)", help_text, re.M))
    files = DEPLOY / "chart/values.yaml", KUBERNETES / "standby.yaml", KUBERNETES / "martlet-main.yaml"
    texts = rendered(*EVERYTHING), *(file.read_text() for file in files)
    used = {name.lower().replace("_", "-") for text in texts for name in re.findall(r"\bETCD_([A-Z_]+)", text)}
    used |= set(re.findall(r"- --([a-z-]+)=", (KUBERNETES / "etcd.yaml").read_text()))
    assert len(used) >= 20 and used - flags == set()


def test_members_and_clients_can_use_the_certificates_that_the_chart_makes(tmp_path: Path):
    manifest = objects(rendered(IMAGE))
    files = {}
    for owner, name in ("member", "martlet-tls"), ("client", "martlet-client-tls"):
        for key, value in the("Secret", manifest, name)["data"].items():
            files[owner, key] = tmp_path / f"{owner}-{key}"
            files[owner, key].write_bytes(base64.b64decode(value))
    made = Certificates(files["member", "ca.crt"], files["member", "tls.crt"], files["member", "tls.key"],
                        files["client", "tls.crt"], files["client", "tls.key"], tmp_path, tmp_path)
    shown = grpc.ssl_channel_credentials(made.ca.read_bytes(), made.client_key.read_bytes(),
                                         made.client_cert.read_bytes())
    with Server(certificates=made, client_cert_auth=True) as server:
        for name in "localhost", "martlet-client.default.svc", "martlet-4.martlet.default.svc":
            with Client(server.endpoint, credentials=shown,
                        options=[("grpc.ssl_target_name_override", name)]) as client:
                client.put(b"k", name.encode())
                assert client.get(b"k").value == name.encode()


@pytest.mark.cluster
def test_clients_reach_those_members_that_are_ready_through_the_proxy(tmp_path: Path):
    """HAProxy asks each member itself. The three are on one machine here, so each has a port for these questions."""
    with Cluster(3, start=False) as cluster:
        text, port = (DEPLOY / "haproxy.cfg").read_text(), free_port()
        for number, member in enumerate(cluster.members, 1):
            metrics = free_port()
            member.flags.append(f"--listen-metrics-urls=http://{HOST}:{metrics}")
            text = text.replace(f"10.0.0.{number}:2379", f"{member.endpoint} port {metrics}")
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        (tmp_path / "cfg").write_text(text.replace("bind :2379", f"bind {HOST}:{port}"))
        proxy = subprocess.Popen(["haproxy", "-db", "-f", tmp_path / "cfg"])
        try:
            def reached() -> set[int]:
                """The members that answer a dozen new connections."""
                found = set()
                for number in range(12):
                    with Client(f"{HOST}:{port}", options=[("connection", number)]) as client:
                        found.add(client.status().header.member_id)
                return found
            everybody = {cluster.member_id(member) for member in cluster.members}
            wait_until(lambda: _answer(reached) == everybody, "all three are reached")
            dead = cluster.members[cluster.leader()]
            left = everybody - {cluster.member_id(dead)}
            dead.kill()
            wait_until(lambda: _answer(reached) == left, "the others are reached, and only they")
        finally:
            proxy.kill()
            proxy.wait()


@pytest.mark.netns
def test_the_static_pod_serves_with_the_certificates_of_kubeadm(tmp_path: Path):
    network = Network()
    try:
        host = network.host(node := network.add())
        folders = {"data": tmp_path / "data", "certificates": tmp_path / "pki"}
        folders["data"].mkdir()
        authority = Authority(tmp_path)
        for name in "server", "peer", "client":
            pair = authority.issue(name, [host, HOST, "localhost"]).copy_to(folders["certificates"])
            pair.cert.rename(pair.cert.with_suffix(".crt"))
        (folders["certificates"] / "ca.crt").write_bytes(authority.cert.read_bytes())
        pod, = objects((KUBERNETES / "etcd.yaml").read_text().replace("10.0.0.1", host).replace("MACHINE", "m1"))
        container = Container(pod["spec"], "etcd", Place(network, node, "kube-system"), folders)
        shown = grpc.ssl_channel_credentials(*((tmp_path / name).read_bytes() for name in (
            "ca.pem", "client.key", "client.pem")))
        try:
            container.start()
            with Client(f"{host}:2379", credentials=shown, options=OPTIONS) as client:
                wait_until(lambda: _answer(lambda: client.put(b"k", b"v")), "the pod serves")
                member, = client.members().members
                assert (member.name, member.peerURLs) == ("m1", [f"https://{host}:2380"])
        finally:
            print(container.log())
            container.remove()
    finally:
        network.close()


def _answer(ask) -> object:
    """None while nobody can answer yet."""
    try:
        return ask()
    except grpc.RpcError:
        return None
