"""statefulset.py: Kubernetes' controller for the StatefulSet of Deploy/, with DNS and the API that its pods may ask.

    with StatefulSet(seed=7) as members:        # namespaces need root, or as_root.sh
        members.scale(3); members.found()       # `kubectl scale`, and the install job
        members.wait_settled()

Belongs here: which pods there are, and what they can ask. Never here: one container (kubelet.py); when somebody scales,
and what must hold then (scaling.py).
"""

from __future__ import annotations

import http.server
import json
import random
import shutil
import ssl
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from kubelet import ACCOUNT, Container, Place, give
from launch.certs import Authority
from launch.network import Network
from manifests import KUBERNETES, objects, the

NAMESPACE = "default"
MACHINES = 12
TICK_SECONDS = 0.2
RESTART_SECONDS = 1.0  # Kubernetes waits 10 s and more
DNS_SECONDS = 2.0  # at most, from a change of pods to its answer


class API(http.server.ThreadingHTTPServer):
    """Answers what the manifest's Role allows: the StatefulSet and the EndpointSlices as they are."""

    daemon_threads = True

    def __init__(self, host: str, authority: Authority, role: dict, state: Callable[[], dict],
                 slices: Callable[[], dict]) -> None:
        super().__init__((host, 0), Request)
        self.ca, self.port = authority.cert, self.server_port
        rule, listing = role["rules"]
        assert listing == {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list"]}
        assert (rule["apiGroups"], rule["resources"], rule["verbs"]) == (["apps"], ["statefulsets"], ["get"])
        name, = rule["resourceNames"]
        self.allowed = {
            f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/{name}": state,
            f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"
            f"?labelSelector=kubernetes.io%2Fservice-name%3D{name}": slices}
        self.token = f"token-of-{name}"
        self.down = False
        pair = authority.issue("api", [host, "kubernetes.default.svc"])
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pair.cert, pair.key)
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def handle_error(self, *_: object) -> None:
        """A client that went away is no news."""

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class Request(http.server.BaseHTTPRequestHandler):
    server: API

    def do_GET(self) -> None:
        allowed = self.path in self.server.allowed and self.headers["Authorization"] == f"Bearer {self.server.token}"
        code = 503 if self.server.down else 200 if allowed else 403
        body = json.dumps(self.server.allowed[self.path]() if code == 200 else {
            "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code}).encode()
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


class Names:
    """The cluster's DNS: dnsmasq, which hears of a change of pods a little late."""

    def __init__(self, host: str, folder: Path, late: random.Random) -> None:
        self.hosts, self.late, self.due = folder / "hosts", late, 0.0
        self.wanted = self.told = ""
        self.frozen = False  # as a cache that never expires
        self.hosts.write_text("")
        self.process = subprocess.Popen(
            ["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--user=",
             "--pid-file=", "--local=/#/", "--bind-interfaces", f"--listen-address={host}",
             f"--addn-hosts={self.hosts}", "--log-facility=-"], stderr=subprocess.DEVNULL)

    def tell(self, pods: dict[str, str], service: str) -> None:
        """Which pod has which address; called again and again."""
        domain = f"{service}.{NAMESPACE}.svc.cluster.local"
        text = "".join(f"{host} {name}.{domain} {domain}\n" for name, host in sorted(pods.items()))
        if text != self.wanted:
            self.wanted, self.due = text, time.monotonic() + self.late.uniform(0, DNS_SECONDS)
        if not self.frozen and self.told != self.wanted and time.monotonic() >= self.due:
            self.hosts.write_text(text)
            self.process.send_signal(1)
            self.told = text

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


class Pod(Container):
    """One of the set, from its creation to its end, with a thread that does what its kubelet does."""

    uid = ""  # by which Kubernetes tells it from others of its name

    def __init__(self, report: Callable[[str], None], *given: object) -> None:
        super().__init__(*given)
        self.report = report
        self.ready = self.leaving = False
        self._turn, self._gone = threading.Lock(), threading.Event()
        threading.Thread(target=self._live, daemon=True).start()

    def _live(self) -> None:
        while not self._gone.is_set():
            with self._turn:
                if not self.leaving:
                    self.start()
            answered = time.monotonic()
            while self.running:
                answered = self._probe(answered)
                time.sleep(TICK_SECONDS)
            self.ready = False
            self._gone.wait(RESTART_SECONDS)

    def _probe(self, answered: float) -> float:
        """Since when its liveness probe has no answer."""
        self.ready = self.answers("readinessProbe") and not self.leaving
        if self.ready or self.leaving or self.answers("livenessProbe"):
            return time.monotonic()
        probe = self.spec["livenessProbe"]
        if time.monotonic() > answered + probe["periodSeconds"] * probe["failureThreshold"]:
            self.report(f"{self.name} does not answer its liveness probe")
        return answered

    def leave(self) -> None:
        """Nothing starts it again."""
        with self._turn:
            self.leaving, self.ready = True, False

    def remove(self) -> None:
        self.leave()
        self._gone.set()
        super().remove()


class StatefulSet:
    """A thread does what the controller and the kubelets do; the methods do what people do."""

    def __init__(self, seed: int = 0) -> None:
        self.choose = random.Random(seed)
        self.folder = Path(tempfile.mkdtemp(prefix="martlet-set-"))
        self.manifest = objects((KUBERNETES / "martlet.yaml").read_text())
        self.object = the("StatefulSet", self.manifest)
        self.name = self.object["metadata"]["name"]
        self.replicas, self.version = 0, 1000
        self.pods: dict[int, Pod] = {}
        self.clusters: set[str] = set()  # the ids of all clusters that any volume has ever named
        self.broken: list[str] = []
        self.logs: list[str] = []  # of pods that are gone
        self._closed = threading.Event()
        self._lock = threading.RLock()
        self.network = Network()
        for _ in range(MACHINES):
            self.network.add()
        self._prepare()
        self._thread = threading.Thread(target=self._control, daemon=True)
        self._thread.start()

    def _prepare(self) -> None:
        """What the cluster gives to its pods."""
        outside = f"198.18.{self.network.number}.254"
        authority = Authority(self.folder / "ca")
        service = f"{self.name}.{NAMESPACE}.svc"
        hosts = [service, f"*.{service}", f"{self.name}-client.{NAMESPACE}.svc", "localhost"]
        member, self.client = authority.issue("member", hosts), authority.issue("client", [])
        self.authority = authority
        tls = self._folder("tls", {"ca.crt": authority.cert.read_text(), "tls.crt": member.cert.read_text(),
                                   "tls.key": member.key.read_text()})
        self.api = self._open_api(outside)
        self.names = Names(outside, self.folder, random.Random(self.choose.random()))
        spec = self.object["spec"]["template"]["spec"]
        account = self._folder("account", {"token": self.api.token, "namespace": NAMESPACE,
                                           "ca.crt": self.api.ca.read_text()})
        domains = f"{NAMESPACE}.svc.cluster.local svc.cluster.local cluster.local"
        etc = self._folder("etc", {
            "resolv.conf": f"search {domains}\nnameserver {outside}\noptions ndots:5\n",
            "nsswitch.conf": "hosts: files dns\n", "hosts": "127.0.0.1 localhost\n"})
        self.secrets = {"martlet-tls": give(tls, spec)}
        self.folders = {"/etc": etc, ACCOUNT: give(account, spec)}
        self.variables = {"KUBERNETES_SERVICE_HOST": outside, "KUBERNETES_SERVICE_PORT": str(self.api.port)}

    def _open_api(self, host: str) -> API:
        return API(host, self.authority, the("Role", self.manifest), self._described, self._slices)

    def _slices(self) -> dict:
        endpoints = [{"addresses": [pod.host], "hostname": pod.name} for pod in list(self.pods.values())]
        return {"kind": "EndpointSliceList", "items": [{"addressType": "IPv4", "endpoints": endpoints}]}

    def _folder(self, name: str, files: dict[str, str]) -> Path:
        folder = self.folder / name
        folder.mkdir()
        for file, text in files.items():
            (folder / file).write_text(text)
        return folder

    def _described(self) -> dict:
        """As the API shows it."""
        spec = self.object["spec"] | {"replicas": self.replicas}
        status = {"replicas": len(self.pods), "readyReplicas": len(self.serving())}
        metadata = self.object["metadata"] | {"resourceVersion": str(self.version)}
        return self.object | {"metadata": metadata, "spec": spec, "status": status}

    # -- the controller and the kubelets ------------------------------------------------------------

    def _control(self) -> None:
        service = self.object["spec"]["serviceName"]
        try:
            while not self._closed.wait(TICK_SECONDS):
                with self._lock:
                    self.names.tell(self._turn(), service)
        except Exception as error:
            self.broken.append(f"the controller ended: {error!r}")
            raise

    def _turn(self) -> dict[str, str]:
        """Does what is to be done at the moment; the service's names, and where they lead."""
        for number in range(max([self.replicas, *(n + 1 for n in self.pods)])):
            self._reconcile(number)
        return {pod.name: pod.host for pod in self.pods.values()}

    def _reconcile(self, number: int) -> None:
        pod = self.pods.get(number)
        if pod is None and number < self.replicas:
            spec = self.object["spec"]["template"]["spec"]
            self.pods[number] = self._pod(number, self._free_machine(), spec)
        elif pod and not pod.leaving and number >= self.replicas:
            self._end(number)
        self._look(number)

    def _free_machine(self) -> int:
        taken = {pod.place.node for pod in self.pods.values()}
        return self.choose.choice([n for n in range(MACHINES - 1) if n not in taken])

    def _pod(self, number: int, node: int, spec: dict) -> Pod:
        """A new one on this machine, with the volume of its number."""
        self.volume(number).mkdir(exist_ok=True)
        place = Place(self.network, node, NAMESPACE, self.variables, self.folders, self.secrets)
        return Pod(self.broken.append, spec, f"{self.name}-{number}", place, {"data": give(self.volume(number), spec)})

    def _look(self, number: int) -> None:
        """There may be one cluster only, for ever."""
        for identity in self.volume(number).glob("*/member/martlet/identity"):
            with suppress(FileNotFoundError):  # the volume is being lost
                self.clusters |= {line for line in identity.read_text().splitlines() if line.startswith("cluster ")}
        if len(self.clusters) > 1:
            self.broken.append(f"two clusters: {self.clusters}")

    def _end(self, number: int, how: Callable[[Pod], None] = Pod.terminate) -> threading.Thread:
        """In a thread, for the hook takes its time; then the pod is gone, and its name is free."""
        pod = self.pods[number]
        pod.leave()

        def end() -> None:
            how(pod)
            self._forget(pod)
            with self._lock:
                self.logs.append(f"--- {pod.name} on {pod.host}\n{pod.log()}")
                pod.remove()
                del self.pods[number]
        thread = threading.Thread(target=end, daemon=True)
        thread.start()
        return thread

    def _forget(self, pod: Pod) -> None:
        """Called when it has ended."""

    # -- what people do, and what happens to machines -------------------------------------------------

    def volume(self, number: int) -> Path:
        return self.folder / f"data-{self.name}-{number}"

    def scale(self, replicas: int) -> None:
        """`kubectl scale`."""
        with self._lock:
            self.replicas, self.version = replicas, self.version + self.choose.randrange(1, 100)

    def found(self) -> str:
        """Runs the install job until it succeeds; what it said."""
        job = the("Job", self.manifest, f"{self.name}-found")["spec"]["template"]["spec"]
        place = Place(self.network, MACHINES - 1, NAMESPACE, {}, {"/etc": self.folders["/etc"]}, self.secrets)
        container = Container(job, f"{self.name}-found", place)
        try:
            status = None
            while status != 0 and container.starts < 20:
                container.start()
                status = container.process.wait(600)
            assert status == 0, f"the install job ends with {status}\n{container.log()}"
            return container.log()
        finally:
            container.remove()

    def evict(self, number: int) -> None:
        """As `kubectl drain` and a rolling update do: the pod ends, and comes back elsewhere. Returns when it ended."""
        with self._lock:
            thread = self._end(number)
        thread.join()

    def lose(self, number: int, volume: bool) -> None:
        """The pod's machine dies, with the volume or without."""
        def die(pod: Pod) -> None:
            pod.kill()
            if volume:
                shutil.rmtree(self.volume(number))
        with self._lock:
            thread = self._end(number, die)
        thread.join()

    def serving(self) -> list[Pod]:
        """Those that a service for clients would lead to."""
        return [pod for pod in list(self.pods.values()) if pod.ready]

    @property
    def settled(self) -> bool:
        """Every wanted pod is ready, and there is no other one."""
        with self._lock:
            return len(self.pods) == self.replicas == len(self.serving())

    def close(self) -> None:
        self._closed.set()
        self._thread.join()
        for pod in list(self.pods.values()):
            pod.remove()
        self.names.close()
        self.api.close()
        self.network.close()
        shutil.rmtree(self.folder, ignore_errors=True)

    def __enter__(self) -> StatefulSet:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
