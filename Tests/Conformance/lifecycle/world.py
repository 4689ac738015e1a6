"""world.py: what the operator of one cluster has done and been told, and the commands that the operator types.

Belongs here: the model's state, the transcript, and waiting for a promise. Never here: Martlet's internals.
"""

from __future__ import annotations

import copy
import json
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import grpc

from client import Client
from launch.processes import clean_environment
from managed_hosts import DAY, Done, Site
from shims import shim

from .applications import Application, Identity
from .hosts import Host
from .source import Source
from .store import Store


@dataclass(frozen=True)
class Options:
    release: Path
    old_release: Path | None = None
    without: frozenset[str] = frozenset()
    steps: int = 20
    patience: float = 30  # how many seconds a promise may take to come true
    keeps_going: bool = False
    planted_bug: str = ""


class Fault(NamedTuple):
    promise: str  # Two faults are the same if this is equal.
    transcript: str
    steps: int


class Ended(Exception):
    """A fault has ended the cluster's life."""


class Point(NamedTuple):
    """A state that can be restored: from the snapshot file, or without one from the archive."""

    revision: int
    data: dict[bytes, bytes]
    settings: dict[str, str]
    backup_changes: int
    file: Path | None = None


class Retired(NamedTuple):
    """A key that must get nothing. `successor` is a file with a public certificate that its holder might present."""

    kind: str
    identity: Identity
    key: bytes = b"/data/0"
    connection: Client | None = None
    successor: Path | None = None


@dataclass
class Model:
    members: list[Host] = field(default_factory=list)
    names: list[str] = field(default_factory=list)  # from --san
    departed: list[Host] = field(default_factory=list)  # hosts that were removed or replaced
    disks: list[Host] = field(default_factory=list)  # copies of the hosts that have left, or were lost with a cluster
    listed_disks: list[Host] = field(default_factory=list)  # those whose keys the cluster has certainly recorded
    predecessor: list[Host] = field(default_factory=list)  # the hosts of the cluster that this one has replaced
    predecessor_key: str = ""  # their access key for the bucket
    images: list[tuple[Host, Path]] = field(default_factory=list)
    imaged_members: list[Host] = field(default_factory=list)  # the members at the time of the image
    days: int = 0

    source: Source | None = None
    has_source: bool = False  # whether the setting standby-of is in force
    role: str = "primary"  # or "following" or "forwarding"

    data: dict[bytes, bytes] = field(default_factory=dict)  # the acknowledged writes that the cluster must have
    written: dict[bytes, bytes] = field(default_factory=dict)  # those of all timelines
    held: dict[bytes, str] = field(default_factory=dict)  # those that the bucket has, with their timeline
    secrets: list[bytes] = field(default_factory=list)  # the values that were written while backups were encrypted
    revision: int = 0
    points: list[Point] = field(default_factory=list)

    settings: dict[str, str] = field(default_factory=dict)
    recovery_keys: list[Path] = field(default_factory=list)  # the current one is the last
    backup_changes: int = 0  # counts the changes of backup settings, credentials and recovery keys
    is_paused: bool = False  # whether a restore has made the backup settings inactive
    needs_credentials: bool = False  # whether the members have an access key that may not write
    knows_lifecycle_rule: bool = False  # whether a command has asked for one

    applications: list[Application] = field(default_factory=list)
    withdrawn: list[Application] = field(default_factory=list)  # without being locked out
    retired: list[Retired] = field(default_factory=list)
    has_users: bool = False
    old_ca: Path | None = None  # the CA that a rotation is replacing
    copied: list[Retired] = field(default_factory=list)  # the keys on the members' disks before that rotation
    is_rotating: bool = False


class World(Model):
    def __init__(self, site: Site, options: Options, without: set[str], seed: int) -> None:
        super().__init__()
        self.site, self.options, self.without, self.random = site, options, without, Random(seed)
        self.lines: list[str] = []
        self.faults: list[Fault] = []
        self.used: set[str] = set()
        self.steps = self.files = 0
        self.began, self.kills_next = time.monotonic(), False
        self.clock = site.folder / "clock"
        inherited = {name: value for name, value in clean_environment().items()
                     if not re.search("(?i)^AWS_|^MARTLET_|_proxy$", name)}
        self.environment = inherited | {"LD_PRELOAD": str(site.library), "WRONG_CLOCK": str(self.clock),
                                        "AWS_EC2_METADATA_DISABLED": "true", "MARTLET_RESTORE_BUG": options.planted_bug}
        self.store = Store(site, self.pick("bucket", "bucket", "write-once-bucket", "virtual-hosted-bucket"))
        self.release = options.old_release if self.chooses("old-release", 0.4) else options.release
        self.has_ipv6 = self.chooses("ipv6", 0.4)
        if self.has_ipv6:
            address = f"fd00:{site.network.number}::fe/64"
            subprocess.run(["ip", "address", "add", address, "dev", site.network.bridge, "nodad"], check=True)

    def pick(self, usual: str, *variants: str) -> str:
        """Leaving one variant out does not change whether another is chosen, so a failure can be shrunk."""
        choice = self.random.choice([usual, *variants])
        self.used.add(choice)
        return usual if choice in self.without else choice

    def chooses(self, variant: str, probability: float = 0.7) -> bool:
        return self.random.random() < probability and self.pick(variant) not in self.without

    def new_host(self, is_plain: bool = False) -> Host:
        is_plain = is_plain or self.release != self.options.release or bool(self.outdated())
        usual, *others = (["ipv6", "temporary-address"] if self.has_ipv6
                          else ["one-address", "second-address", "floating-address", "nat"])
        host = Host(self.site, usual if is_plain else self.pick(usual, *others), self.release, self.environment)
        if self.random.random() < 0.5:
            host.renew_addresses()
        self.note(f"{host.name} is a new host at {host.address} ({host.kind}).")
        return host

    def new_file(self, stem: str) -> Path:
        self.files += 1
        return self.site.folder / f"{stem}-{self.files}"

    def up(self) -> list[Host]:
        return [host for host in self.members if host.is_up]

    def down(self) -> list[Host]:
        return [host for host in self.members if not host.is_up]

    def outdated(self) -> list[Host]:
        return [host for host in self.members if host.release != self.options.release]

    def any_member(self) -> Host:
        return self.random.choice(self.up())

    def shuffled_members(self) -> list[Host]:
        return self.random.sample(self.up(), len(self.up()))

    def keep_disk(self, host: Host, is_listed: bool) -> None:
        """Somebody keeps the keys of a host that is no member anymore."""
        disk = copy.copy(host)
        disk.pki = shutil.copytree(host.pki, self.new_file("disk"))
        self.disks.append(disk)
        if is_listed:
            self.listed_disks.append(disk)

    def lists_all_keys(self) -> bool:
        return not any(each["id"] == "ca-keys" for each in self.findings())

    def days_left(self, identity: Identity) -> float:
        return (identity.expiry - time.time()) / DAY - self.days

    def note(self, text: str) -> None:
        self.lines.append(f"# {text}")

    def fail(self, promise: str, evidence: object, is_fatal: bool = False) -> None:
        if not self.has_failed(promise):
            text = "\n".join([*self.lines, f"# BROKEN PROMISE {promise}", str(evidence).strip()])
            self.faults.append(Fault(promise, text.replace(f"{self.site.folder}/", ""), self.steps))
        if is_fatal or not self.options.keeps_going:
            raise Ended

    def has_failed(self, promise: str) -> bool:
        return any(fault.promise == promise for fault in self.faults)

    def wait(self, problem: Callable[[], object], seconds: float | None = None, interval: float = 0.1) -> object:
        """Calls `problem` until it returns nothing, or the time is over. Returns its last result."""
        deadline = time.monotonic() + (self.options.patience if seconds is None else seconds)
        while True:
            try:
                result = problem()
            except (grpc.RpcError, json.JSONDecodeError, FileNotFoundError) as error:
                result = error
            if not result or time.monotonic() > deadline:
                return result
            time.sleep(interval)

    def expect(self, promise: str, problem: Callable[[], object], seconds: float | None = None,
               is_fatal: bool = False) -> None:
        if not self.has_failed(promise) and (result := self.wait(problem, seconds)):
            self.fail(promise, result, is_fatal)

    def run(self, host: Host | Application, *words: object, stdin: str = "", variables: dict[str, str] | None = None,
            is_shown: bool = True, seconds: float = 0) -> Done:
        """Kills the command after `seconds`. A killed command has a negative exit status."""
        with subprocess.Popen(host.line(*words), env=host.environment | (variables or {}), text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as child:
            try:
                output, errors = child.communicate(stdin, seconds or 4 * self.options.patience)
            except subprocess.TimeoutExpired:
                child.kill()
                output, errors = child.communicate()
        if is_shown:
            shown = [f"{name}={value}" for name, value in (variables or {}).items() if name.endswith(("_ID", "_AT"))]
            self.lines.append(f"{host.name}$ {shlex.join([*shown, 'martlet', *map(str, words)])}")
            if child.returncode:
                self.lines += [*(output + errors).strip().splitlines()[-12:], f"[exit status {child.returncode}]"]
        return Done(words, child.returncode, output, errors)

    def attempt(self, host: Host, *words: object, variables: dict[str, str] | None = None) -> Done:
        """Runs a command that may be repeated after an interruption. Some are killed, and all after `kill`."""
        if self.kills_next or ("kill" not in self.without and self.random.random() < 0.15):
            self.kills_next = False
            killer = {"LD_PRELOAD": f"{self.site.library} {shim('kill_at', self.site.folder)}",
                      "KILL_AT": str(self.random.randint(1, 8))}
            done = self.run(host, *words, variables=(variables or {}) | killer, seconds=2 ** self.random.uniform(-5, 2))
            if done.returncode >= 0:
                return done
            if host.is_up and not self.down() and self.chooses("power-cut"):
                self.stop(host)
                self.start(*self.members)
        return self.run(host, *words, variables=variables)

    def require(self, done: Done) -> Done:
        """The manual says that this command works in the present state."""
        if done.returncode:
            self.fail(refusal(done), "", is_fatal=True)
        return done

    def must(self, host: Host | Application, *words: object, variables: dict[str, str] | None = None) -> Done:
        done = self.run(host, *words, variables=variables)
        if done.returncode:
            # A run that keeps going does what an operator would, and tries again.
            self.fail(refusal(done), "")
            time.sleep(1.5)
            done = self.run(host, *words, variables=variables)
        return self.require(done)

    def etcdctl(self, *words: str) -> None:
        """Makes a change that may have been made before."""
        host = self.any_member()
        self.lines.append(f"{host.name}$ etcdctl {shlex.join(words)}")

        def problem() -> str | None:
            done = host.etcdctl(*words)
            is_made = done.returncode == 0 or re.search("already exists|not found", done.stderr)
            return None if is_made else f"{done.stderr}[exit status {done.returncode}]"
        self.expect(f"4: etcdctl {words[0]} {words[1]} works", problem, is_fatal=True)

    def document(self, host: Host | Application, *words: object, variables: dict[str, str] | None = None) -> Any:
        done = self.run(host, *words, "--format=json", variables=variables, is_shown=False)
        if not done.stdout.startswith("{"):
            raise json.JSONDecodeError(f"martlet {words[0]} printed no JSON: {done.stderr}", done.stdout, 0)
        return json.loads(done.stdout)

    def findings(self, host: Host | Application | None = None) -> list[dict[str, Any]]:
        """The clock has jumped over the hourly backups of the months that passed, so their age says nothing."""
        return [each for each in self.document(host or self.up()[0], "status")["findings"]
                if not (self.days and each["id"] == "no-backups" and " days old" in each["evidence"][0])]

    def administrator(self, host: Host) -> Client:
        return Identity.read(host.pki, "admin").connect(host)

    def start(self, *hosts: Host) -> None:
        """Starts the members that do not run, and waits for /readyz as a script would."""
        for host in hosts:
            if not host.is_up:
                self.lines.append(f"{host.name}$ martlet &")
                host.launch()
        for host in hosts:
            self.wait(lambda host=host: host.member.status is None and not host.is_ready(), interval=0.02)
            if self.wait(lambda host=host: not host.is_ready(), 0 if host.member.status is not None else 3):
                kinds = ", ".join(sorted({each.kind for each in [*self.members[:1], host]}))
                log = "\n".join(line[:400] for line in host.member.log.read_text().splitlines()[-5:])
                self.fail(f"4: a member serves once it is started ({kinds})", f"{host.name}:\n{log}", is_fatal=True)

    def stop(self, *hosts: Host, is_graceful: bool = False) -> None:
        for host in hosts:
            self.lines.append(f"{host.name}$ pkill {'-TERM' if is_graceful else '-KILL'} martlet")
            host.halt(is_graceful)


def refusal(done: Done) -> str:
    """The promise that a failed command has broken, without the names and numbers of this run."""
    command = " ".join(re.findall(r"^[a-z]+(?: [a-z]+\b)?", " ".join(map(str, done.args))))
    reason = done.stderr.rpartition("martlet: ")[2].strip() or "it hangs"
    return f"4: martlet {command} works; it says: " + re.sub(r"\S*[\d/]\S*", "_", " ".join(reason.split()))[:70]
