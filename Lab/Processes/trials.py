#!/usr/bin/env python3
"""trials.py: trials of the failover lab with real members: world `processes`.

`martlet-lab` runs it, by as_root.sh, and makes the columns of what it prints: a line for each
answer that a client got. Each trial has a new cluster, every member in a network namespace of its own.
Belongs here: processes, faults, clients. Never here: figures (Lab/Results), latency and loss (relay.py).
Standard library only.
"""

from __future__ import annotations

import argparse
import base64
import http.client
import json
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from launch.flags import initial_cluster, member_flags
from launch.network import Network
from launch.processes import Failure, Process, wait_until
from relay import Relay

CLIENT_PORT, PEER_PORT = 2379, 2380
START_SECONDS = 60.0
PATIENCE_SECONDS = 5.0
RETRY_SECONDS = 0.001
PROBER = 1000  # a client's number


def now() -> int:
    """Microseconds of a clock that nobody sets."""
    return time.monotonic_ns() // 1000


class Member:
    """A process, and one connection to it for whoever looks after the cluster."""

    def __init__(self, given: argparse.Namespace, network: Network, folder: Path) -> None:
        self.place = network.add()
        self.host = network.host(self.place)
        self.name = f"n{self.place + 1}"
        self.given, self.network, self.folder = given, network, folder / self.name
        self.process: subprocess.Popen[bytes] | None = None
        self.takes_calls = False

    def start(self, members: list[Member]) -> None:
        cluster = initial_cluster((one.name, f"http://{one.host}:{PEER_PORT}") for one in members)
        own = f"http://{self.host}"
        flags = member_flags(self.name, self.folder, f"{own}:{CLIENT_PORT}", f"{own}:{PEER_PORT}", cluster=cluster)
        if self.given.priority:
            flags.append(f"--martlet-leader-priority={self.given.priority[self.place]}")
        command = [*self.network.launcher(self.place), self.given.program, *flags, *self.given.flag]
        # The threads that restart members end before them.
        self.process = Process(command, Path(f"{self.folder}.log"), has_session=False, is_tied=False).start().child
        self.takes_calls = True

    def run(self, *command: str) -> None:
        """Runs a command in its network."""
        subprocess.run([*self.network.launcher(self.place), *command], check=True)

    def transfer_leadership(self, target: Member) -> None:
        Connection(self).ask("/v3/maintenance/transfer-leadership", {"targetID": str(target.status()[0])})

    def send(self, number: signal.Signals) -> None:
        if self.process:
            self.process.send_signal(number)

    def status(self) -> tuple[int, int, int]:
        """Its id, whom it follows, and in which term."""
        answer = Connection(self, 1.0).ask("/v3/maintenance/status", {})
        return (int(answer["header"]["member_id"]), int(answer.get("leader", 0)),
                int(answer.get("raftTerm", 0)))


class Connection:
    """A client's connection to one member."""

    def __init__(self, member: Member, timeout: float = PATIENCE_SECONDS) -> None:
        self.member = member
        self.http = http.client.HTTPConnection(member.host, CLIENT_PORT, timeout=timeout)

    def hang_up(self) -> None:
        """Whoever waits for an answer learns that there will be none."""
        if self.http.sock:
            self.http.sock.shutdown(socket.SHUT_RDWR)

    def ask(self, path: str, body: dict[str, object]) -> dict[str, dict[str, str]]:
        self.http.request("POST", path, json.dumps(body))
        answer = self.http.getresponse()
        # Streams answer line by line, and the first one is enough.
        text = answer.readline() if "lease/keepalive" in path else answer.read()
        if answer.status != 200:
            raise OSError(text.decode(errors="replace"))
        return json.loads(text)


class Trial:
    """One cluster, from its start to its end."""

    def __init__(self, given: argparse.Namespace, seed: int) -> None:
        self.given, self.dice = given, random.Random(seed)
        self.folder = Path(tempfile.mkdtemp(prefix="martlet-lab-"))
        self.network = Network()
        self.members = [Member(given, self.network, self.folder) for _ in range(given.members)]
        self.relay = Relay(self.network, given.links, seed) if given.links else None
        self.hit: list[Member] = []
        self.is_over = False
        self.healing: threading.Timer | None = None
        self.lines: list[str] = []
        self.lease = ""
        self.connections: dict[int, Connection] = {}  # of each client

    def run(self) -> None:
        try:
            for member in self.members:
                member.start(self.members)
            leader, term = self.await_leader(self.given.leader)
            threads = self.clients()
            if self.relay:
                self.relay.begin_losses()
            if self.given.warmup:
                first = term
                time.sleep(self.given.warmup)
                leader, term = self.await_leader()
                self.lines.append(f"spurious {term - first}")
            time.sleep(self.given.usual + self.dice.random() * self.given.heartbeat)
            others = [member for member in self.members if member is not leader]
            self.dice.shuffle(others)
            self.begin(leader, others)
            self.watch_leaders(term)
            self.is_over = True
            for thread in threads:
                thread.join()
            self.lines.append(f"served {int(self.is_served())}")
        finally:
            self.close()

    def await_leader(self, wanted: int | None = None) -> tuple[Member, int]:
        """Waits until all members follow one leader, and transfers the leadership if that is not `wanted`."""
        def agreed() -> tuple[Member, int] | None:
            states = [member.status() for member in self.members]
            if states[0][1] and len({state[1:] for state in states}) == 1:
                place = [state[0] for state in states].index(states[0][1])
                if wanted in (None, place):
                    return self.members[place], states[0][2]
                self.members[place].transfer_leadership(self.members[wanted])
            return None
        try:
            return wait_until(agreed, "a leader", START_SECONDS, ignoring=(OSError, http.client.HTTPException))
        except Failure as failure:
            raise SystemExit(f"{failure}; logs are in {self.folder}") from None

    # The fault.

    def begin(self, leader: Member, others: list[Member]) -> None:
        target, kind = self.given.target, self.given.fault
        hit: list[Member] = []
        if kind not in ("none", "ways", "restarts"):
            hit = {"leader": [leader], "follower": others[:1], "both": [leader, *others[:1]]}[target]
        site = [self.members[place] for place in self.given.site_member]
        hit = site or hit
        outside = [member for member in self.members if member not in site]
        ways: list[tuple[Member, Member]] = []
        for member in hit:
            if kind in ("cut", "mute"):
                ways += [(member, other) for other in outside]
            if kind in ("cut", "deaf"):
                ways += [(other, member) for other in outside]
        if kind == "ways":
            order = [leader, *others]
            ways = [(one, other) for one, row in zip(order, self.given.ways.split("/"))
                    for other, way in zip(order, row) if way == "0"]
        self.cut(ways)
        self.lines.append(f"fault {now()}")
        self.hit = hit
        # Taking a link down is slow, so hosts that fail are paused first: all at one moment, and without a last word.
        for member in hit:
            if kind in ("kill", "power", "stop"):
                member.send(signal.SIGKILL if kind == "kill" else signal.SIGSTOP)
        for member in hit:
            if kind == "power":
                member.run("ip", "link", "set", "eth0", "down")
                member.send(signal.SIGKILL)
        self.move_clients()
        threading.Thread(target=self.probe, daemon=True).start()
        if kind == "move":
            leader.transfer_leadership(others[0])
        if kind == "restarts":
            threading.Thread(target=self.restart_all, daemon=True).start()
        if self.given.lasts and kind != "restarts":
            self.healing = threading.Timer(self.given.lasts, self.heal)
            self.healing.start()

    def cut(self, ways: list[tuple[Member, Member]]) -> None:
        """All of them at about one moment."""
        threads = [threading.Thread(target=self.network.cut, args=(source.place, target.place))
                   for source, target in ways if source is not target]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def heal(self) -> None:
        self.network.heal()
        for member in self.hit:
            if self.given.fault == "stop":
                member.send(signal.SIGCONT)
            if self.given.fault == "power":
                member.run("ip", "link", "set", "eth0", "up")
            if self.given.fault in ("kill", "power"):
                member.start(self.members)

    def restart_all(self) -> None:
        for member in self.members:
            if self.is_over:
                return
            member.takes_calls = False
            self.move_clients()
            member.send(signal.SIGTERM)
            if member.process:
                member.process.wait()
            time.sleep(self.given.lasts or 1)
            member.start(self.members)
            time.sleep(self.given.lasts or 1)

    def watch_leaders(self, term: int) -> None:
        """Notes who leads, by the word of members that the fault leaves alone."""
        end = time.monotonic() + self.given.length
        connections = {}
        newest = term
        while time.monotonic() < end:
            for member in self.reachable():
                try:
                    if member not in connections:
                        connections[member] = Connection(member, 1.0)
                    answer = connections[member].ask("/v3/maintenance/status", {})
                except (OSError, http.client.HTTPException, ValueError):
                    connections.pop(member, None)
                    continue
                seen = int(answer.get("raftTerm", 0))
                if seen > newest and int(answer.get("leader", 0)):
                    self.lines.append(f"led {now()} {seen - term}")
                    newest = seen
            time.sleep(0.002)

    # Clients.

    def reachable(self) -> list[Member]:
        left = [one for one in self.members if one.takes_calls and one not in self.hit]
        return left or self.members

    def move_clients(self) -> None:
        """Clients of members that are hit or gone go on elsewhere at once."""
        left = self.reachable()
        for connection in list(self.connections.values()):
            if connection.member not in left:
                try:
                    connection.hang_up()
                except OSError:
                    pass  # it is closed already

    def clients(self) -> list[threading.Thread]:
        kinds = ["write"] * self.given.clients + ["read"] * self.given.clients
        if self.given.clients:
            answer = Connection(self.members[0]).ask("/v3/lease/grant", {"TTL": "3600"})
            self.lease = answer["ID"]
            kinds += ["keepalive"]
        threads = [threading.Thread(target=self.work, args=(number, kind), daemon=True)
                   for number, kind in enumerate(kinds)]
        if self.given.clients:
            threading.Thread(target=self.watch, args=(len(kinds),), daemon=True).start()
        for thread in threads:
            thread.start()
        return threads

    def work(self, number: int, kind: str) -> None:
        """One request at a time, beside a member that the fault leaves alone."""
        place = number
        homes = self.given.home
        home = self.members[homes[number % len(homes)]] if homes else None
        key = base64.b64encode(f"client{number}".encode()).decode()
        while not self.is_over:
            members = self.reachable()
            member = home if home in members else members[place % len(members)]
            if number not in self.connections or self.connections[number].member is not member:
                self.connections[number] = Connection(member)
            began = now()
            value = base64.b64encode(str(began).encode()).decode()
            path, body = {
                "write": ("/v3/kv/put", {"key": key, "value": value}),
                "read": ("/v3/kv/range", {"key": key}),
                "keepalive": ("/v3/lease/keepalive", {"ID": self.lease})}[kind]
            try:
                self.connections[number].ask(path, body)
            except (OSError, http.client.HTTPException, ValueError):
                self.connections.pop(number, None)
                place += 1
                time.sleep(RETRY_SECONDS)
                continue
            self.lines.append(f"answer {number} {kind} {began} {now()}")
            if kind == "keepalive":
                self.connections.pop(number, None)  # its stream goes on
            time.sleep(max(0.0, self.given.pace - (now() - began) / 1e6))

    def probe(self) -> None:
        """Begins a new write again and again until one is answered: those of the clients may be lost for long."""
        done = threading.Event()

        def write(member: Member) -> None:
            began = now()
            try:
                Connection(member).ask("/v3/kv/put", {"key": "cHJvYmU=", "value": "YQ=="})
            except (OSError, http.client.HTTPException):
                return
            self.lines.append(f"answer {PROBER} write {began} {now()}")
            done.set()

        place = 0
        while self.given.clients and not done.is_set() and not self.is_over:
            members = self.reachable()
            place += 1
            threading.Thread(target=write, args=(members[place % len(members)],), daemon=True).start()
            done.wait(self.given.pace)

    def watch(self, number: int) -> None:
        """Notes when a watch tells of each write; a member that is hit tells nothing more."""
        while not self.is_over:
            connection = self.connections[number] = Connection(self.reachable()[-1])
            span = {name: base64.b64encode(text).decode()
                    for name, text in (("key", b"client"), ("range_end", b"clienu"))}
            try:
                connection.http.request("POST", "/v3/watch", json.dumps({"create_request": span}))
                stream = connection.http.getresponse()
                while not self.is_over and (line := stream.readline()):
                    for event in json.loads(line).get("result", {}).get("events", []):
                        began = int(base64.b64decode(event["kv"]["value"]))
                        self.lines.append(f"answer {number} watch {began} {now()}")
            except (OSError, http.client.HTTPException, ValueError):
                time.sleep(RETRY_SECONDS)

    def is_served(self) -> bool:
        for member in self.reachable():
            try:
                Connection(member, 3.0).ask("/v3/kv/put", {"key": "YQ==", "value": "YQ=="})
                return True
            except (OSError, http.client.HTTPException):
                continue
        return False

    def close(self) -> None:
        if self.healing:
            self.healing.cancel()  # the next trial's network has the same names
        for member in self.members:
            member.send(signal.SIGKILL)
            if member.process:
                member.process.wait()
        try:
            if self.relay:
                self.relay.close()
        finally:
            self.network.close()
            shutil.rmtree(self.folder, ignore_errors=True)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--program", required=True, help="martlet or etcd")
    parser.add_argument("--members", type=int, required=True)
    parser.add_argument("--seeds", required=True)
    parser.add_argument("--fault", required=True)
    parser.add_argument("--target", required=True)
    parser.add_argument("--ways", default="")
    parser.add_argument("--links", type=Path, help="the file for the relay")
    parser.add_argument("--leader", type=int, help="the member that leads first")
    parser.add_argument("--priority", type=int, action="append", default=[], help="of each member")
    parser.add_argument("--home", type=int, action="append", default=[], help="the member of each writer and reader")
    parser.add_argument("--site-member", type=int, action="append", default=[], help="in place of --target")
    parser.add_argument("--clients", type=int, required=True)
    for seconds in ("lasts", "pace", "length", "heartbeat", "usual", "warmup"):
        parser.add_argument(f"--{seconds}", type=float, default=0)
    parser.add_argument("--flag", action="append", default=[], help="for the members")
    given = parser.parse_args()
    if not shutil.which(given.program):
        raise SystemExit(f"cannot run {given.program}; set MARTLET, or ETCD for \"program etcd\", to the binary's path")
    first, last = map(int, given.seeds.split(".."))
    for seed in range(first, last + 1):
        trial = Trial(given, seed)
        trial.run()
        print("\n".join([f"trial {seed}", *trial.lines]), flush=True)


if __name__ == "__main__":
    main()
