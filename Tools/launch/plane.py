"""plane.py: the command lines and files of a control plane on one machine: members, API servers, HAProxy, the rest.

Belongs here: which program gets which flags. Never here: what is then done with them (control.py).
Source of truth: the programs' own --help; flags that Kubernetes 1.20 and later releases have in common.
"""

from __future__ import annotations

import secrets
import subprocess
from pathlib import Path

from launch.certs import Authority
from launch.flags import api_server_flags, kubeconfig
from launch.ports import HOST, free_port

# With what follows the name in the file of tokens: the administrator's group. Roles know the others by name.
USERS = {"system:kube-controller-manager": "", "system:kube-scheduler": "", "admin": ",system:masters"}
# Kubernetes wants an address per API server that is not loopback. These are for documentation: nobody connects there.
ADVERTISED = "192.0.2.{}"

PROXY = """\
defaults
    mode tcp
    timeout connect 1s
    timeout client 1h
    timeout server 1h
    option redispatch 1
    retries 3

frontend kubernetes
    bind {host}:{port}
    default_backend api-servers

backend api-servers
    balance roundrobin
    option httpchk
    http-check send meth GET uri /readyz
    http-check expect status 200
    default-server check check-ssl verify required ca-file {ca}
    default-server inter 500ms fall 2 rise 1 on-marked-down shutdown-sessions
{servers}
"""


class Plane:
    """Ports, certificates and users of `size` members with an API server each, below `folder`; all are at `host`."""

    def __init__(self, folder: Path, tools: dict[str, str], size: int, host: str = HOST) -> None:
        self.folder, self.tools, self.host = folder, tools, host
        # A member's peer port follows its client port.
        self.members = {number: free_port(count=2) for number in range(1, size + 1)}
        self.api_servers = {number: free_port() for number in self.members}
        self.port = free_port()
        authority = Authority(folder / "tls")
        self.ca = authority.cert
        self.pair = authority.issue("server", [host, "localhost"])
        self.tokens = {user: secrets.token_hex(16) for user in USERS}
        self._write("tokens.csv", "".join(
            f"{self.tokens[user]},{user},{user}{group}\n" for user, group in USERS.items()))
        for user, token in self.tokens.items():
            self._write(f"{user}.json", kubeconfig(f"https://{host}:{self.port}", self.ca, {"token": token}))

    def _write(self, name: str, text: str) -> Path:
        file = self.folder / name
        file.touch(mode=0o600)
        file.write_text(text)
        return file

    def kubeconfig(self, user: str) -> Path:
        return self.folder / f"{user}.json"

    def store_variables(self) -> dict[str, str]:
        """What `kubectl martlet` and etcdctl take their certificates from."""
        return {"ETCDCTL_CACERT": str(self.ca), "ETCDCTL_CERT": str(self.pair.cert),
                "ETCDCTL_KEY": str(self.pair.key)}

    def member(self, number: int) -> list[str]:
        first, address = f"{self.host}:{self.members[1]}", f"{self.host}:{self.members[number]}"
        place = ["--id", str(number), "--address", address, "--dir", str(self.folder / f"member-{number}")]
        if number == 1:
            return [self.tools["kubectl"], "martlet", "bootstrap", *place]
        return [self.tools["kubectl"], "martlet", "join", *place, "--cluster", first]

    def api_server(self, number: int) -> list[str]:
        """Each asks only the member beside it, as where a machine has one of both."""
        return [
            self.tools["kube-apiserver"],
            *api_server_flags(f"https://{self.host}:{self.members[number]}", self.api_servers[number], self.ca,
                              self.pair, self.pair, host=self.host, advertised=ADVERTISED.format(number)),
            f"--token-auth-file={self.folder / 'tokens.csv'}", "--authorization-mode=RBAC"]

    def controller_manager(self) -> list[str]:
        return [*self._component("kube-controller-manager"), "--use-service-account-credentials",
                f"--service-account-private-key-file={self.pair.key}", f"--root-ca-file={self.ca}"]

    def scheduler(self) -> list[str]:
        return self._component("kube-scheduler")

    def _component(self, name: str) -> list[str]:
        """Without ports of its own: two of a kind run here."""
        line = [self.tools[name], f"--kubeconfig={self.kubeconfig(f'system:{name}')}", "--secure-port=0"]
        usage = subprocess.run([self.tools[name], "--help"], capture_output=True, text=True).stdout
        # Up to 1.23 there was a second port, without TLS.
        return line + ["--port=0"] if " --port " in usage else line

    def proxy(self) -> list[str]:
        servers = "\n".join(
            f"    server api-{number} {self.host}:{port}" for number, port in self.api_servers.items())
        file = self._write("haproxy.cfg", PROXY.format(host=self.host, port=self.port, ca=self.ca, servers=servers))
        return [self.tools["haproxy"], "-db", "-f", str(file)]
