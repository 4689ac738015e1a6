"""managed_hosts.py: hosts in network namespaces, each with its own clock, that form a cluster with a managed CA.

Belongs here: running members and commands as the manual says for a host without systemd. Never here: tests.
"""

from __future__ import annotations

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc

from client import Client
from launch.network import Network
from launch.processes import Process, clean_environment, wait_until
from migration import tool
from server import binary
from shims import shim

DAY = 86_400
Done = subprocess.CompletedProcess[str]


def credentials(ca: Path, certificate: Path, key: Path) -> grpc.ChannelCredentials:
    return grpc.ssl_channel_credentials(ca.read_bytes(), key.read_bytes(), certificate.read_bytes())


def application(folder: Path) -> grpc.ChannelCredentials:
    return credentials(folder / "ca.pem", folder / "client.pem", folder / "client.key")


def openssl(*words: object) -> str:
    return subprocess.run(["openssl", *map(str, words)], capture_output=True, text=True, check=True).stdout


def etcdctl(host: ManagedHost, *words: str) -> str:
    """Runs etcdctl with the variables that `martlet env` prints."""
    script = host.run("env").stdout + 'exec "$@"'
    return subprocess.run(["sh", "-c", script, "sh", tool("etcdctl-3.5"), *words], env=clean_environment(),
                          capture_output=True, text=True, check=True).stdout


class ManagedHost:
    def __init__(self, site: Site, release: Path) -> None:
        self.site, self.node = site, site.network.add()
        self.name, self.address = f"n{self.node + 1}", site.network.host(self.node)
        self.folder, self.port, self.release = site.folder / self.name, 2379, release
        self.pki, self.settings = self.folder / "pki", self.folder / "martlet.env"
        self.clock = site.folder / f"{self.name}.clock"
        self.environment = clean_environment() | {"LD_PRELOAD": str(site.library), "WRONG_CLOCK": str(self.clock)}
        self.member = Process(self.line(), site.folder / f"{self.name}.log", environment=self.environment)

    def line(self, *words: object) -> list[str]:
        """Runs martlet on this host, with the member's variables if it has any."""
        script = 'cd "$1" 2>/dev/null && [ -e martlet.env ] && { set -a; . ./martlet.env; }; shift; exec "$@"'
        return [*self.site.network.launcher(self.node), "sh", "-c", script, "sh", str(self.folder), str(self.release),
                *map(str, words)]

    def run(self, *words: object, status: int | None = 0, stdin: str = "",
            variables: dict[str, str] | None = None) -> Done:
        done = subprocess.run(self.line(*words), env=self.environment | (variables or {}), input=stdin,
                              capture_output=True, text=True, timeout=150)
        assert status is None or done.returncode == status, f"{words}: {done.stdout}{done.stderr}"
        return done

    def refused(self, *words: object, saying: str, status: int = 1, **more: Any) -> None:
        text = self.run(*words, status=status, **more).stderr
        assert saying in text, text

    def document(self, *words: object) -> Any:
        return json.loads(self.run(*words, "--format=json", status=None).stdout)

    def findings(self) -> dict[str, str]:
        return {each["id"]: "\n".join([each["summary"], *each["evidence"], each["fix"]])
                for each in self.document("status")["findings"]}

    @property
    def own(self) -> list[str]:
        """The flags that stand in for a host's own name and for its directories."""
        return [f"--dir={self.folder}", f"--name={self.name}"]

    def invite(self, *flags: str) -> list[str]:
        """The words of the command that a new token comes with."""
        [command] = re.findall(r"martlet (join .*)", self.run("token", "create", *flags).stdout)
        return shlex.split(command)

    def join(self, words: list[str], *flags: str) -> None:
        self.run(*words, *self.own, *flags)
        self.start()

    def start(self) -> None:
        self.member.start()
        self.await_service()

    def await_service(self) -> None:
        def serves() -> bool:
            with self.client(seconds=3) as client:
                client.put(b"/probe")
            return any(each["name"] == self.name for each in self.document("ca", "status")["certificates"])
        wait_until(serves, f"{self.name} serves", 90, interval=0.3, alive=[self.member],
                   ignoring=(grpc.RpcError, KeyError, ValueError))

    def client(self, identity: grpc.ChannelCredentials | None = None, seconds: float = 20) -> Client:
        identity = identity or credentials(self.pki / "ca.pem", self.pki / "admin.pem", self.pki / "admin.key")
        return Client(f"{self.address}:{self.port}", credentials=identity, seconds=seconds)

    def shift_clock(self, seconds: int) -> None:
        self.clock.with_suffix(".new").write_text(str(seconds))
        self.clock.with_suffix(".new").replace(self.clock)

    def lasts(self, seconds: int) -> bool:
        """Whether both of its certificates are valid for that long, by the true clock."""
        return not any(subprocess.run(["openssl", "x509", "-in", self.pki / name, "-checkend", str(seconds)],
                                      capture_output=True).returncode for name in ("member.pem", "admin.pem"))


class Site:
    def __init__(self, folder: Path) -> None:
        self.folder, self.network, self.library = folder, Network(), shim("wrong_clock", folder)
        self.hosts: list[ManagedHost] = []
        self.release = binary()  # of the hosts that are added from now on

    def host(self) -> ManagedHost:
        self.hosts.append(ManagedHost(self, self.release))
        return self.hosts[-1]

    def cluster(self, size: int) -> list[ManagedHost]:
        first, *others = hosts = [self.host() for _ in range(size)]
        first.run("cluster", "create", *first.own)
        first.start()
        for host in others:
            host.join(first.invite())
        if size > 2:
            wait_until(lambda: "tolerates 1" in first.run("status", status=None).stdout, "three voters", interval=0.5)
        return hosts


@contextmanager
def running_site(folder: Path) -> Iterator[Site]:
    made = Site(folder)
    try:
        yield made
    finally:
        for host in made.hosts:
            host.member.kill()
        made.network.close()
        for log in sorted(folder.glob("*.log")):
            print(log.name, *log.read_text().splitlines()[-15:], sep="\n")
