"""hosts.py: a cluster from `martlet init` on three hosts, each with its own network, name lookup, files and disk.

Belongs here: the hosts and their processes. Never here: faults (latent_faults.py).
Members run without capabilities, so file permissions apply to them although the tests run as root.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import grpc

from client import Client
from cluster import wait_until
from launch.network import Network
from migration import martlet
from server import binary


class Host:
    def __init__(self, network: Network, folder: Path) -> None:
        self.number = network.add()
        self.name, self.address = f"n{self.number}", network.host(self.number)
        self.launcher = network.launcher(self.number)
        self.folder = folder / self.name
        self.etc, self.disk, self.names = self.folder / "etc", self.folder / "disk", self.folder / "hosts"
        self.store = self.disk / "data/member/martlet"
        self.process: subprocess.Popen[bytes] | None = None
        self.disk.mkdir(parents=True)
        (self.folder / "nsswitch.conf").write_text("hosts: files\n")

    def command(self, words: str = "") -> list[str]:
        script = (f"cd {self.folder}; mount --bind hosts /etc/hosts; mount --bind nsswitch.conf /etc/nsswitch.conf; "
                  "cd etc; set -a; . ./martlet.env; "
                  f"exec setpriv --bounding-set=-all --inh-caps=-all --pdeathsig=KILL {binary()} {words}")
        return [*self.launcher, "sh", "-euc", script]

    def start(self) -> None:
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(self.command(), stdout=log, stderr=log)

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def stop(self, *, kill: bool = False) -> None:
        if self.process:
            (self.process.kill if kill else self.process.terminate)()
            self.process.wait(60)

    def set(self, variable: str, value: object) -> None:
        with (self.etc / "martlet.env").open("a") as file:
            file.write(f"{variable}={value}\n")

    def filter(self, rule: str, hook: str = "input") -> None:
        """Adds a firewall rule."""
        rules = f"table inet test {{ chain {hook} {{ type filter hook {hook} priority 0; {rule}; }}; }}"
        subprocess.run([*self.launcher, "nft", "-f", "-"], input=rules, text=True, check=True)


class Hosts:
    """Peers use host names, and clients use addresses."""

    def __init__(self, network: Network, folder: Path, domain: str) -> None:
        self.network, self.folder, self.out = network, folder, folder / "out"
        self.all = [Host(network, folder) for _ in range(3)]
        martlet("init", "--members", ",".join(f"{host.name}={host.address}" for host in self.all), "--out", self.out)
        for host in self.all:
            with (self.out / host.name / "martlet.env").open("a") as file:
                file.write(f"ETCD_INITIAL_ADVERTISE_PEER_URLS=https://{host.name}.{domain}:2380\n"
                           f"ETCD_DATA_DIR={host.disk}/data\nETCD_MARTLET_BACKUP_DIR={host.folder}/backups\n")
        martlet("cert", "renew", "--dir", self.out)
        for host in self.all:
            shutil.copytree(self.out / host.name, host.etc)
            host.names.write_text("".join(f"{each.address} {each.name}.{domain}\n" for each in self.all))

    @property
    def flags(self) -> list[str]:
        admin = self.out / "admin"
        return ["--endpoints=" + ",".join(f"https://{host.address}:2379" for host in self.all),
                f"--cacert={admin}/ca.pem", f"--cert={admin}/client.pem", f"--key={admin}/client.key"]

    def credentials(self) -> grpc.ChannelCredentials:
        files = [(self.out / "admin" / name).read_bytes() for name in ("ca.pem", "client.key", "client.pem")]
        return grpc.ssl_channel_credentials(*files)

    def client(self, host: Host, seconds: float = 20) -> Client:
        """Makes a new connection."""
        return Client(f"{host.address}:2379", credentials=self.credentials(), seconds=seconds)

    def accepts_write(self, host: Host) -> bool:
        try:
            with self.client(host, 2) as client:
                client.put(b"probe", b"1")
        except grpc.RpcError:
            return False
        return True

    def can_stop(self, host: Host, *flags: str) -> subprocess.CompletedProcess[str]:
        return martlet("status", "--can-stop", host.name, "--timeout=10s", *flags, *self.flags, status=None)

    def copy_certificates(self, host: Host) -> None:
        for name in "ca.pem", "member.key", "member.pem":
            shutil.copy(self.out / host.name / name, host.etc)


@contextmanager
def running_hosts(folder: Path, domain: str = "test") -> Iterator[Hosts]:
    with ExitStack() as stack:
        network = Network()
        stack.callback(network.close)
        hosts = Hosts(network, folder, domain)
        for host in hosts.all:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m", "tmpfs", host.disk], check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", host.disk], check=True)
            stack.callback(host.stop, kill=True)
            host.start()
        try:
            subprocess.run(hosts.all[0].command("bootstrap --wait=60s"), check=True, capture_output=True)
            wait_until(lambda: all(map(hosts.accepts_write, hosts.all)), "all members serve")
            yield hosts
        except BaseException:
            for host in hosts.all:
                print(host.name, *(host.folder / "log").read_text().splitlines()[-12:], sep="\n")
            raise
        finally:
            # A test's failure does not reach a fixture, and these lines explain a closed connection.
            for host in hosts.all:
                for line in (host.folder / "log").read_text().splitlines():
                    if "turning clients away" in line:
                        print(host.name, line)
