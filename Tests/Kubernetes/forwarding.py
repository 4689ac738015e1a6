"""forwarding.py: the steps of Kubeadm.md, which move the API server to a standby that forwards, and promote it.

The commands and flags are read from that page, with this node's address in place of the three. etcd is gone afterwards.
Belongs here: those steps, and what must hold after each. Never here: the API server's clients (api_clients.py).
"""

import json
import re
import shutil
import socket
import textwrap
import time
import urllib.request
from pathlib import Path

from api import PKI, kubernetes, request
from api_clients import StrictWriter, Watcher, create_event, event_names
from chart import refused
from control_plane import ETCD, MANIFESTS, running, stop, write_manifest
from group import Group, Steps
from release import NEW, CommandFailed, run, wait
from standby import STATUS, tls_client
from writer import encode

PAGE = Path("/tmp/Kubeadm.md")
WORK = Path("/tmp/forwarding")
ADDRESS = socket.gethostbyname("node")
API_SERVER = MANIFESTS / "kube-apiserver.yaml"
MAIN, EVENTS = "martlet-main", "martlet-events"
# Client ports. A member's metrics are two ports higher.
PORTS = {"etcd": 2379, "etcd-events": 2479, MAIN: 12379, EVENTS: 22379}
ON_ETCD = "--etcd-servers=https://127.0.0.1:2379"
EVENTS_ON_ETCD = "--etcd-servers-overrides=/events#https://127.0.0.1:2479"


def block(part: str) -> str:
    """Returns the page's only code block that contains the text."""
    found, = (each for each in re.findall(r"(?ms)^ *```\n(.*?)^ *```", PAGE.read_text()) if part in each)
    found = re.sub(r'[,;] ?"?(https://)?10\.0\.0\.[23](:\d+)?"?', "", textwrap.dedent(found))
    return found.replace("10.0.0.1", ADDRESS).replace("node1", "node").replace("Deploy/", "/tmp/")


def flag(part: str) -> str:
    return block(part).strip().removeprefix("- ")


def shell(commands: str, store: str = MAIN, omit: str = "", stdin: str = "") -> str:
    """Runs commands of the page, without the lines that contain `omit`."""
    lines = [line for line in commands.replace(MAIN, store).splitlines() if not (omit and omit in line)]
    variables = f"cd {WORK}; NODE=node ADDRESS={ADDRESS} POD={store}-node IMAGE={NEW}"
    return run("bash", "-ec", "\n".join([variables, *lines]), stdin=stdin)


def in_pod(store: str, *command: str) -> str:
    return run("kubectl", "-n", "kube-system", "exec", f"{store}-node", "--", *command)


def metric(store: str, name: str) -> float:
    with urllib.request.urlopen(f"http://127.0.0.1:{PORTS[store] + 2}/metrics", timeout=15) as response:
        return float(re.search(rf"(?m)^{name} (\S+)", response.read().decode())[1])


def forwarded(store: str) -> float:
    return metric(store, "martlet_standby_forwarded_requests_total")


def holders(key: str, *stores: str) -> set[str]:
    return {store for store in stores if "kvs" in request(
        tls_client("apiserver-etcd-client"), f"127.0.0.1:{PORTS[store]}", "/v3/kv/range", {"key": encode(key)}, 30)}


def store_flags(manifest: str) -> set[str]:
    return set(re.findall(r"--etcd-servers\S+", manifest))


def changes_by_kubeadm() -> list[str]:
    return [line for line in shell(block("upgrade diff")).splitlines() if "--etcd-" in line]


def preflight_errors(cluster_configuration: str) -> str:
    """There always are some, because the node is in use."""
    init = Path("/etc/kubeadm.yaml").read_text().partition("---")[0]
    (WORK / "external.yaml").write_text(f"{init}---\n{cluster_configuration}")
    try:
        run("kubeadm", "init", "phase", "preflight", "--config", f"{WORK}/external.yaml")
    except CommandFailed as error:
        assert "[ERROR Port-6443]" in str(error), error
        return str(error)
    raise AssertionError("no preflight check ran")


def certificates() -> list[str]:
    names = "etcd/server", "etcd/peer", "etcd/healthcheck-client", "apiserver-etcd-client"
    return [Path(PKI, f"{name}.crt").read_text() for name in names]


class Forwarding(Group):
    def __init__(self) -> None:
        WORK.mkdir()
        wait(lambda: kubernetes("/api/v1/namespaces/default"), "the API server serves")
        self.on_martlet = flag("- --etcd-servers=")
        self.events_on_martlet = "--etcd-servers-overrides=" + re.search(r"/events#\S+", block("external:"))[0]
        self.events: set[str] = set()
        self.writer = StrictWriter()
        self.writer.resume()

    def steps(self) -> Steps:
        return (
            self.start_the_standby, self.try_events_first, self.refuse_the_promotion, self.move_the_api_server,
            self.move_it_back, self.start_a_standby_for_events, self.move_both_stores, self.tell_kubeadm,
            self.promote_and_stop_etcd, self.upgrade_and_join, self.issue_certificates_for_a_new_node,
            self.renew_the_certificates, self.change_a_setting,
        )

    def describe(self) -> str:
        pods = "/var/log/pods/kube-system_{martlet,kube-apiserver}-*/*/*.log"
        return run("bash", "-c", f"tail -n 30 /var/log/kubelet.log {pods} || :")

    def close(self) -> None:
        self.writer.pause()
        print(f"  {len(self.writer.acknowledged)} writes were acknowledged")

    def start_the_standby(self) -> None:
        # The node has no registry.
        shell(block("@NODE@"), omit="images pull")
        self._bootstrap(MAIN)
        self.writer.check()
        assert forwarded(MAIN) == 0

    def try_events_first(self) -> None:
        self._add_event("on-etcd")
        self._restart_with(ON_ETCD, flag("- --etcd-servers-overrides="))
        before = forwarded(MAIN)
        assert holders(self._add_event("tried"), "etcd", MAIN) == {"etcd", MAIN}
        assert forwarded(MAIN) > before

    def refuse_the_promotion(self) -> None:
        refused(lambda: shell(block("martlet promote")), "directly to the source")
        assert re.search(r"forwarding writes;.* last direct write .* to /registry/", in_pod(MAIN, *STATUS))
        self.writer.check()

    def move_the_api_server(self) -> None:
        self._restart_with(self.on_martlet)
        assert self._writes_are_forwarded()
        self._add_event("moved")

    def move_it_back(self) -> None:
        """The same restart gives events an etcd of their own, which starts empty."""
        self._check_events()
        manifest = ETCD.read_text().replace("/var/lib/etcd", "/var/lib/etcd-events")
        manifest = re.sub(r"\b23(79|80|81)\b", r"24\1", manifest)
        write_manifest(re.sub(r"(?m)(name|component): etcd$", r"\g<0>-events", manifest),
                       MANIFESTS / "etcd-events.yaml")
        wait(lambda: not holders("/", "etcd-events"), "the second etcd serves")
        self._restart_with(ON_ETCD, EVENTS_ON_ETCD)
        assert not self._writes_are_forwarded()
        self.events.clear()
        assert holders(self._add_event("separate"), "etcd", "etcd-events") == {"etcd-events"}

    def start_a_standby_for_events(self) -> None:
        shell(block("EVENTS="))
        self._bootstrap(EVENTS)

    def move_both_stores(self) -> None:
        self._restart_with(self.on_martlet, self.events_on_martlet)
        assert self._writes_are_forwarded()
        assert holders(self._add_event("both"), *PORTS) == {"etcd-events", EVENTS}
        assert forwarded(EVENTS) > 0

    def tell_kubeadm(self) -> None:
        assert any(line.startswith("+") and ON_ETCD in line for line in changes_by_kubeadm())
        path = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config"
        text, removed = re.subn(r"(?m)^(etcd|apiServer):.*\n(  .*\n)*", "",
                                kubernetes(path)["data"]["ClusterConfiguration"])
        assert removed == 2, text
        run("kubectl", "-n", "kube-system", "patch", "configmap", "kubeadm-config", "-p",
            json.dumps({"data": {"ClusterConfiguration": text + block("external:")}}))
        assert changes_by_kubeadm() == []
        assert "ExternalEtcd" not in preflight_errors(text + block("external:"))
        # This node's etcd is too old, which shows that the check runs.
        assert "ExternalEtcdVersion" in preflight_errors(text + block("external:").replace(":12379", ":2379"))

    def promote_and_stop_etcd(self) -> None:
        watcher, before, start = Watcher(), running("kube-apiserver"), time.monotonic()
        for store in EVENTS, MAIN:
            print(f"  {store}:", re.search(r"Promoted at .*", shell(block("martlet promote"), store))[0])
        self.writer.check()
        assert holders(self._add_event("promoted"), *PORTS) == {EVENTS}
        assert holders(f"/registry/configmaps/default/{self.writer.latest}", *PORTS) == {MAIN}
        shell(block("martlet backup check"))
        stop("etcd-events")
        wait(lambda: not running("etcd"), "etcd has stopped")
        self.writer.check()
        self._add_event("without-etcd")
        watcher.check(self.writer)
        assert running("kube-apiserver") == before
        print(f"  the longest time between two writes was {self.writer.longest_gap(start):.1f} s")

    def upgrade_and_join(self) -> None:
        """Runs the phases that write manifests. The version stays the same, and the node joins itself."""
        version = run("kubeadm", "version", "-o", "short").strip()
        join = "--control-plane", f"--apiserver-advertise-address={ADDRESS}"
        before = sorted(MANIFESTS.iterdir())
        for command in (
            ("upgrade", "node", "phase", "control-plane"),
            ("upgrade", "apply", version, "--yes", "--skip-phases=preflight,kubelet-config,addon"),
            ("join", "phase", "control-plane-prepare", "control-plane", *join),
            ("join", "phase", "etcd-join", *join),
            ("join", "phase", "control-plane-join", "etcd", *join),
        ):
            run("kubeadm", *command)
            assert store_flags(API_SERVER.read_text()) == {self.on_martlet, self.events_on_martlet}, command
            assert sorted(MANIFESTS.iterdir()) == before, command
        self.writer.check()

    def issue_certificates_for_a_new_node(self) -> None:
        """Uses a directory that has only the CA."""
        folder = WORK / "pki/etcd"
        folder.mkdir(parents=True)
        for name in "ca.crt", "ca.key":
            shutil.copy(f"{PKI}/etcd/{name}", folder)
        shell(block("certs renew").partition("for name")[0] + f"echo certificatesDir: {folder.parent} >>local.yaml\n"
              + block("init phase certs"))
        for name in "server", "peer":
            run("openssl", "verify", "-CAfile", f"{PKI}/etcd/ca.crt", "-verify_ip", ADDRESS, f"{folder}/{name}.crt")
        run("openssl", "verify", "-CAfile", f"{PKI}/etcd/ca.crt", f"{folder}/healthcheck-client.crt")

    def renew_the_certificates(self) -> None:
        before = certificates()
        listed = run("kubeadm", "certs", "check-expiration")
        assert "apiserver-kubelet-client" in listed and "etcd-" not in listed
        shell(block("certs renew"))
        assert not set(certificates()) & set(before)
        assert in_pod(MAIN, "cat", "/pki/server.crt", "/pki/peer.crt") == "".join(certificates()[:2])
        self.writer.check()

    def change_a_setting(self) -> None:
        in_pod(MAIN, "martlet", "config", "set", "quota-backend-bytes=4GiB")
        assert "Backups are encrypted for" in in_pod(MAIN, "martlet", "config", "list")
        assert metric(MAIN, "etcd_server_quota_backend_bytes") == 4 << 30
        self.writer.check()

    def _bootstrap(self, store: str) -> None:
        wait(lambda: in_pod(store, "true") == "", f"{store} runs")
        assert "The standby forwards writes" in shell(block("martlet bootstrap"), store, stdin="yes\n")

    def _restart_with(self, *flags: str) -> None:
        self.writer.check()
        manifest = re.sub(r"(?m)^ +- --etcd-servers-overrides=.*\n", "", API_SERVER.read_text())
        manifest = re.sub(r"(?m)^( +- )--etcd-servers=.*\n",
                          lambda line: "".join(f"{line[1]}{each}\n" for each in flags), manifest)
        before, start = running("kube-apiserver"), time.monotonic()
        with self.writer.restarting():
            write_manifest(manifest, API_SERVER)
            wait(lambda: running("kube-apiserver") - before, "another API server runs")
            wait(lambda: run("kubectl", "get", "--raw", "/readyz"), "the API server is ready")
        self.writer.check()
        print(f"  the API server accepted no write for {self.writer.longest_gap(start):.1f} s")

    def _writes_are_forwarded(self) -> bool:
        before = forwarded(MAIN)
        self.writer.check()
        count = forwarded(MAIN) - before
        assert count == 0 or count >= 9, count
        return count > 0

    def _add_event(self, name: str) -> str:
        """Returns its key."""
        create_event(name)
        self.events.add(name)
        self._check_events()
        return f"/registry/events/default/{name}"

    def _check_events(self) -> None:
        assert self.events <= event_names(), f"events were lost: {self.events - event_names()}"
