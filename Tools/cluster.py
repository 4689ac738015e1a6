#!/usr/bin/env python3
"""cluster.py: a local three-member cluster with mTLS, for experiments; `make cluster`.

    cluster.py [--binary .build/release/martlet] [--folder cluster.martlet] [--port 23790] [--plain]

Runs `martlet init` once, starts and bootstraps the members, prints example commands, and stops all members on
Ctrl-C. The next run reuses the data. A member that exits is not restarted automatically: use the
scripts n1.sh to n3.sh in the folder.
Belongs here: what a first look needs. Never here: anything for production (Documentation/).
Standard library only.
"""

from __future__ import annotations

import argparse
import secrets
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

from launch.flags import as_variables, member_flags
from launch.ports import HOST
from launch.processes import Failure, Process, clean_environment, wait_until

ROOT = Path(__file__).resolve().parents[1]

SIZE = 3
START_SECONDS = 30.0
STOP_SECONDS = 20.0
ENVIRONMENT = clean_environment()


class Node:
    """One process: its ports, its command, its log."""

    def __init__(self, given: argparse.Namespace, number: int) -> None:
        self.given, self.number = given, number
        self.folder = given.folder / f"n{number}"
        self.scheme = "http" if given.plain else "https"
        self.client_port = given.port + 2 * (number - 1)
        self.log_path = given.folder / f"n{number}.log"
        self.script = given.folder / f"n{number}.sh"
        self.command = Process(["sh", self.script], self.log_path, environment=ENVIRONMENT)
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def url(self) -> str:
        return f"{self.scheme}://{HOST}:{self.client_port}"

    @property
    def peer_url(self) -> str:
        return f"{self.scheme}://{HOST}:{self.client_port + 1}"

    @property
    def metrics_port(self) -> int:
        return self.given.port + 2 * SIZE + self.number - 1

    def settings(self) -> str:
        """Shell lines that configure the node: what `martlet init` wrote, with the paths of this folder."""
        own = {"ETCD_DATA_DIR": self.folder, "ETCD_MARTLET_BACKUP_DIR": self.given.folder / "backups"}
        if self.given.plain:
            own |= as_variables(member_flags(self.folder.name, self.folder, self.url, self.peer_url))
            own["ETCD_MARTLET_JOIN_TOKEN_FILE"] = self.given.folder / "token"
        lines = [f"cd {shlex.quote(str(self.given.folder / 'init' / self.folder.name))}", "set -a", ". ./martlet.env"]
        lines += [f"{name}={shlex.quote(str(value))}" for name, value in own.items()]
        if self.given.plain:
            lines += [f"unset ETCD_{prefix}{name}" for prefix in ("", "PEER_")
                      for name in ("CERT_FILE", "KEY_FILE", "TRUSTED_CA_FILE", "CLIENT_CERT_AUTH")]
        return "\n".join(lines)

    def start(self) -> None:
        # A session of its own: Ctrl-C comes to this script alone, which stops them in order.
        self.process = self.command.start().child

    def write_script(self) -> None:
        """Leaves the command in a file, for whoever wants to start the node again."""
        self.script.write_text(
            f"#!/bin/sh\n# {self.script.name}: restarts n{self.number} after it has exited.\n"
            f"{self.settings()}\nexec {shlex.quote(str(self.given.binary))} "
            f"</dev/null >>{shlex.quote(str(self.log_path))} 2>&1\n")
        self.script.chmod(0o755)

    def answers(self) -> bool:
        try:
            socket.create_connection((HOST, self.client_port), timeout=0.2).close()
        except OSError:
            return False
        return True


def initialize(given: argparse.Namespace, nodes: list[Node]) -> None:
    members = [f"n{node.number}={HOST}:{node.client_port}:{node.client_port + 1}:{node.metrics_port}" for node in nodes]
    if not (given.folder / "init").exists():
        subprocess.run([given.binary, "init", f"--members={','.join(members)}", f"--out={given.folder / 'init'}"],
                       stdout=subprocess.DEVNULL, check=True)
    if f"{HOST}:{nodes[0].client_port}\n" not in (given.folder / "init/n1/martlet.env").read_text():
        sys.exit(f"cluster: {given.folder} has a cluster with other ports; choose another --folder")
    if given.plain and not (given.folder / "token").exists():
        (given.folder / "token").write_text(secrets.token_hex(32))


def bootstrap(given: argparse.Namespace, nodes: list[Node]) -> None:
    """Does nothing if the members have a cluster. If it fails, `wait_ready` says why."""
    script = f'{nodes[0].settings()}\nexec "$0" bootstrap --wait={START_SECONDS:g}s'
    with subprocess.Popen(["sh", "-c", script, given.binary], env=ENVIRONMENT, stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True) as command:
        while command.poll() is None and all(node.process.poll() is None for node in nodes):
            time.sleep(0.05)
        if command.poll():
            print(command.stderr.read().splitlines()[-1], file=sys.stderr)
        command.kill()


def wait_ready(nodes: list[Node]) -> None:
    try:
        wait_until(lambda: all(node.answers() for node in nodes),
                   f"all members are ready; the logs are {nodes[0].log_path.parent}/n*.log", START_SECONDS,
                   alive=[node.command for node in nodes])
    except Failure as failure:
        sys.exit(f"cluster: {failure}")


def explain(given: argparse.Namespace, nodes: list[Node]) -> None:
    tls = shlex.quote(str(given.folder / "init/admin"))
    print("\nThree members are running" + (":" if given.plain else " with TLS:"))
    for node in nodes:
        print(f"    n{node.number}  {node.url}  process {node.process.pid}  log {node.log_path}")
    print("\nIn another terminal (etcdctl is in the Debian package etcd-client):")
    print("    export ETCDCTL_API=3")
    print(f"    export ETCDCTL_ENDPOINTS={','.join(node.url for node in nodes)}")
    if not given.plain:
        print(f"    export ETCDCTL_CACERT={tls}/ca.pem "
              f"ETCDCTL_CERT={tls}/client.pem ETCDCTL_KEY={tls}/client.key")
    print("    etcdctl put greeting hello && etcdctl get greeting")
    print(f"    {shlex.quote(str(given.binary))} status")
    print(f"\nThe status page is at http://{HOST}:{nodes[0].metrics_port}/")
    print("\nTo kill a member and restart it (each member has such a script):")
    # Until it is gone it holds its data directory.
    print(f"    kill -9 {nodes[0].process.pid}; sleep 1")
    print(f"    {shlex.quote(str(nodes[0].script))} &")
    print("\nCtrl-C stops all three. The next run reuses the data in "
          f"{given.folder}.", flush=True)


def stop(nodes: list[Node]) -> None:
    running = [node for node in nodes if node.process and node.process.poll() is None]
    for node in running:
        node.process.terminate()
    for node in running:
        try:
            node.process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            print(f"cluster: n{node.number} did not exit {STOP_SECONDS:g} s after SIGTERM; killing it")
            node.process.kill()
            node.process.wait()


def watch(nodes: list[Node], ended: threading.Event) -> None:
    """Tells of a node that ends, until the script is told to end."""
    told: set[int] = set()
    while not ended.wait(0.2):
        for node in nodes:
            if node.process.poll() is not None and node.number not in told:
                told.add(node.number)
                print(f"cluster: n{node.number} exited (status {node.process.returncode}); "
                      f"restart it with {node.script} (Ctrl-C here will not stop that process)",
                      flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, default=ROOT / ".build/release/martlet")
    parser.add_argument("--folder", type=Path, default=Path("cluster.martlet"))
    parser.add_argument("--port", type=int, default=23790, help="the first of nine consecutive ports")
    parser.add_argument("--plain", action="store_true", help="disable TLS")
    given = parser.parse_args()
    if not given.binary.exists():
        sys.exit(f"cluster: cannot find {given.binary}: run make build first, or pass --binary")
    given.binary, given.folder = given.binary.resolve(), given.folder.resolve()
    given.folder.mkdir(parents=True, exist_ok=True)
    nodes = [Node(given, number) for number in range(1, SIZE + 1)]
    if busy := [node.url for node in nodes if node.answers()]:
        sys.exit(f"cluster: already in use: {', '.join(busy)}; stop any member that you have restarted by hand, "
                 "or choose other ports with --port")
    initialize(given, nodes)
    ended = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: ended.set())
    try:
        for node in nodes:
            node.write_script()
            node.start()
        bootstrap(given, nodes)
        wait_ready(nodes)
        explain(given, nodes)
        watch(nodes, ended)
        print("cluster: stopping", flush=True)
    finally:
        stop(nodes)


if __name__ == "__main__":
    main()
