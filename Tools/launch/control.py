"""control.py: a control plane that runs: its programs, and questions to it.

Belongs here: what every use of it needs. Never here: command lines (plane.py), what is then done (kubernetes.py).
"""

from __future__ import annotations

import json
import os
import shutil
import ssl
import subprocess
import urllib.request
from functools import partial
from pathlib import Path
from typing import Any

from launch.plane import Plane
from launch.ports import HOST
from launch.processes import Failure, Process, Processes

ROOT = Path(__file__).resolve().parents[2]
START_SECONDS = 120.0
COMMAND_SECONDS = 300.0
KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl")
WHERE_FROM = """\
    KUBE_BIN must name a directory with kube-apiserver, kube-controller-manager, kube-scheduler and kubectl.
    They are in kubernetes-server-linux-amd64.tar.gz of any Kubernetes release, under kubernetes/server/bin. To
    build them from Debian's source package `kubernetes`, see Tests/Conformance/README.md."""


def find_tools(kube_bin: Path | None) -> dict[str, str]:
    """Paths of all programs but Martlet; fails with a list of what is missing."""
    missing = []
    tools = {name: str(kube_bin / name) for name in KUBERNETES} if kube_bin else {}
    absent = [name for name, path in tools.items() if not os.access(path, os.X_OK) or os.path.isdir(path)]
    if absent or not tools:
        missing.append((f"{kube_bin} has no {', '.join(absent)}" if tools else "KUBE_BIN is not set")
                       + f"\n{WHERE_FROM}")
    # /usr/sbin is not on the PATH of an ordinary user of Debian.
    path = os.pathsep.join([os.environ.get("PATH", os.defpath), "/usr/sbin"])
    for name, package in (("haproxy", "haproxy"), ("openssl", "openssl")):
        found = shutil.which(name, path=path)
        if not found:
            missing.append(f"cannot find `{name}`; run: apt install {package}")
        tools[name] = found or ""
    if missing:
        raise Failure("\n".join(missing))
    return tools


class Control:
    """`size` members with an API server each, behind HAProxy, all at `host`."""

    def __init__(self, folder: Path, tools: dict[str, str], size: int, host: str = HOST) -> None:
        os.environ["no_proxy"] = host
        self.plane = Plane(folder, tools, size, host)
        logs, binaries = folder / "logs", folder / "bin"
        for made in (logs, binaries):
            made.mkdir()
        # What `kubectl martlet` looks for on the PATH.
        (binaries / "martlet").symlink_to(tools["martlet"])
        self.processes = Processes(logs, [binaries, ROOT / "Deploy"])
        self.processes.environment.update(
            self.plane.store_variables(), HOME=str(folder), KUBECONFIG=str(self.plane.kubeconfig("admin")))
        self.trust = ssl.create_default_context(cafile=str(self.plane.ca))
        self.trust.load_cert_chain(self.plane.pair.cert, self.plane.pair.key)
        self.members: dict[int, Process] = {}
        self.api_servers: dict[int, Process] = {}

    def run_members(self) -> None:
        for number, port in self.plane.members.items():
            self.members[number] = self.processes.start(f"member-{number}", self.plane.member(number))
            self.processes.wait(f"member {number} is ready", START_SECONDS, partial(self.fetch, port, "/readyz"))

    def run_api_servers(self) -> None:
        for number in self.plane.api_servers:
            self.api_servers[number] = self.processes.start(f"api-server-{number}", self.plane.api_server(number))
        for number, port in self.plane.api_servers.items():
            self.processes.wait(f"API server {number} is ready", START_SECONDS, partial(self.fetch, port, "/readyz"))
        self.proxy = self.processes.start("haproxy", self.plane.proxy())
        self.processes.wait("HAProxy reaches an API server", START_SECONDS,
                            lambda: self.fetch(self.plane.port, "/readyz"))

    def kubectl(self, *arguments: str, given: dict[str, Any] | str | None = None) -> str:
        """What it prints; a status that is not 0 is a step that did not happen."""
        text = json.dumps(given) if isinstance(given, dict) else given
        done = subprocess.run([self.plane.tools["kubectl"], *arguments], input=text, capture_output=True, text=True,
                              env=self.processes.environment, timeout=COMMAND_SECONDS)
        if done.returncode:
            raise Failure(f"kubectl {' '.join(arguments)}: {done.stderr.strip()}")
        return done.stdout

    def objects(self, *arguments: str) -> list[dict[str, Any]]:
        return list(json.loads(self.kubectl("get", "--output=json", *arguments))["items"])

    def fetch(self, port: int, path: str, body: bytes | None = None) -> bytes:
        """The answer, or nothing while there is none."""
        url = f"https://{self.plane.host}:{port}{path}"
        try:
            with urllib.request.urlopen(url, body, 5, context=self.trust) as answer:
                return bytes(answer.read())
        except OSError:
            return b""

    def ask(self, method: str, path: str, body: dict[str, Any] | None = None, user: str = "", kind: str = "") -> Any:
        """What the first API server answers, to the administrator or to the user of this token."""
        request = urllib.request.Request(
            f"https://{self.plane.host}:{self.plane.api_servers[1]}{path}", json.dumps(body).encode() if body else None,
            {"Authorization": f"Bearer {user or self.plane.tokens['admin']}", "Accept": "application/json",
             "Content-Type": kind or "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=10, context=self.trust) as answer:
            return json.load(answer)
