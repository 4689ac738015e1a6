"""hosts.py: hosts with one address, two, a floating one, a temporary IPv6 one, or a NAT.

Belongs here: a host's addresses, release and disk. Never here: what a cluster promises (checks.py).
"""

from __future__ import annotations

import http.client
import re
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

from launch.processes import wait_until
from managed_hosts import Done, ManagedHost, Site
from migration import tool

NAT_RULES = """table ip nat {{
    chain arriving {{ type nat hook prerouting priority -100; ip daddr {public} dnat to 198.19.0.1; }}
    chain leaving {{ type nat hook postrouting priority 100; ip saddr 198.19.0.1 snat to {public}; }}
}}"""


def unsupported_variants() -> set[str]:
    """The kinds of hosts that this machine cannot provide."""
    probes = {"nat": "nft 'add table ip t; add chain ip t c { type nat hook prerouting priority -100; }'",
              "ipv6": "ip address add fd00::1/64 dev lo"}
    return {variant for variant, script in probes.items()
            if subprocess.run(["unshare", "--net", "sh", "-c", script], capture_output=True).returncode}


class Host(ManagedHost):
    def __init__(self, site: Site, kind: str, release: Path, environment: dict[str, str]) -> None:
        self.kind, self.names = kind, site.folder / "hosts"
        super().__init__(site, release)
        site.hosts.append(self)
        self.environment, self.data = environment, self.folder / "member"
        self.subnet = f"198.18.{site.network.number}"
        self.is_up = self.has_floating_address = False
        if kind == "second-address":
            self.address = f"{self.subnet}.{self.node + 101}"
            self.shell(f"ip address add {self.address}/24 dev eth0")
        elif kind == "nat":
            self._move_behind_nat()
        elif kind in ("ipv6", "temporary-address"):
            self.address = f"[fd00:{site.network.number}::{self.node + 1}]"
            self.shell("cd /proc/sys/net/ipv6/conf/eth0; echo 0 >accept_dad; echo 2 >use_tempaddr")
            self.renew_addresses()

    def shell(self, script: str, node: int | None = None) -> str:
        launcher = self.site.network.launcher(self.node if node is None else node)
        return subprocess.run([*launcher, "sh", "-ec", script], capture_output=True, text=True, check=True).stdout

    def _move_behind_nat(self) -> None:
        """Puts a router with a one-to-one NAT in front of the host, as a cloud does for a public address."""
        network = self.site.network
        router = network.add()
        self.address = network.host(router)
        self.shell("ip link delete eth0")
        self.shell(f"ip link add lan up type veth peer name eth0 netns {network.name(self.node)}\n"
                   "ip address add 198.19.0.254/24 dev lan; echo 1 >/proc/sys/net/ipv4/ip_forward\n"
                   f"nft '{NAT_RULES.format(public=self.address)}'", router)
        self.shell("ip link set eth0 up; ip address add 198.19.0.1/24 dev eth0; ip route add default via 198.19.0.254")

    def renew_addresses(self) -> None:
        """Does what a reboot does: a floating address comes or goes, and a temporary one is replaced."""
        if self.kind == "floating-address":
            floating, route = f"{self.subnet}.{self.node + 171}", f"ip route replace {self.subnet}.0/24 dev eth0 src"
            self.has_floating_address = not self.has_floating_address
            self.shell(f"ip address add {floating}/32 dev eth0; {route} {floating}" if self.has_floating_address
                       else f"{route} {self.address}; ip address delete {floating}/32 dev eth0")
        elif self.address.startswith("["):
            privacy = "mngtmpaddr" if self.kind == "temporary-address" else ""
            self.shell("ip -6 address flush dev eth0 scope global\n"
                       f"ip address add {self.address.strip('[]')}/64 dev eth0 nodad {privacy}")
            wait_until(lambda: not self.shell("ip -6 address show dev eth0 scope global tentative"), "the addresses")

    def flags(self, is_joining: bool = False) -> list[str]:
        """Names the address only where the manual asks for that. A joining host finds its IPv6 address itself."""
        is_evident = self.kind == "one-address" or (is_joining and self.address.startswith("["))
        return self.own if is_evident else [*self.own, f"--address={self.address.strip('[]')}"]

    def line(self, *words: object) -> list[str]:
        line = super().line(*words)
        if self.names.exists():
            # `ip netns exec` has made a mount namespace for this command alone.
            position = len(self.site.network.launcher(self.node))
            script = 'LD_PRELOAD= mount --bind "$0" /etc/hosts && exec "$@"'
            line[position:position] = ["sh", "-c", script, str(self.names)]
        return line

    def etcdctl(self, *words: str) -> Done:
        """It runs on the host, because `martlet env` may name a local address. Some commands have no timeout."""
        script = self.run("env").stdout + 'exec timeout 20 "$@"'
        line = [*self.site.network.launcher(self.node), "sh", "-c", script, "sh", tool("etcdctl-3.5"), *words]
        return subprocess.run(line, env=self.environment, capture_output=True, text=True)

    def launch(self) -> None:
        self.member.command, self.member.environment = self.line(), self.environment
        self.member.start()
        self.is_up = True

    def halt(self, is_graceful: bool = False) -> None:
        if is_graceful and self.is_up:
            self.member.stop()
        self.member.kill()
        self.is_up = False

    def is_ready(self) -> bool:
        try:
            with closing(http.client.HTTPConnection(f"{self.address}:2381", timeout=2)) as connection:
                connection.request("GET", "/readyz")
                return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False

    def peer_url(self) -> str:
        return re.findall(r"ADVERTISE_PEER_URLS=(\S+)", self.settings.read_text())[0].strip("'\"")

    def save_image(self, image: Path) -> None:
        """Copies the disk of a running member as it is at one moment."""
        self.member.pause(True)
        subprocess.run(["cp", "-a", "--sparse=always", self.folder, image], check=True)
        self.member.pause(False)

    def load_image(self, image: Path, origin: Host) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)
        subprocess.run(["cp", "-a", image, self.folder], check=True)
        self.settings.write_text(self.settings.read_text().replace(f"{origin.folder}/", f"{self.folder}/"))
