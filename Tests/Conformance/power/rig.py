"""rig.py: records a cluster on its hosts, and then restarts it from many moments of that recording.

Belongs here: phases, the choice of crash states, and the load. Never here: what must hold after a restart (checks.py),
or what happens in a recording (scenarios/).

    rig.create_cluster(3)
    with rig.phase("bootstrap", ClusterCheck()):       # a period in which power failures will be tried
        rig.start()
        rig.write_small(10)
    rig.explore()
"""

from __future__ import annotations

import itertools
import signal
import subprocess
import traceback
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import grpc

from client import Client, prefix_end
from cluster import Cluster, Member, wait_until
from power.disk import Survival
from power.disk_server import DiskServer
from power.host import Host
from power.job import Job
from power.ledger import PREFIX, SMALL, Ledger, LostWrite
from power.tally import Outcome
from wal_files import BOUND, check_bound

# Nothing that works takes this long, even on an overloaded machine.
SECONDS = 150
SECOND_FAILURE_SHARE = 0.2
FLAGS = ("--max-request-bytes=12000000", "--martlet-log-retention-bytes=0")


def eventually(attempt: Callable[[], object], what: str, last_error: Callable[[], object]):
    """Like `wait_until`, with the reason for the last failed attempt."""
    try:
        return wait_until(attempt, what, SECONDS)
    except AssertionError as failure:
        failure.add_note(f"last error: {last_error()}")
        raise


@dataclass
class Phase:
    name: str
    begin: int
    end: int
    check: Callable[[Rig, Crash], None]
    weight: int
    settings: dict[Member, tuple[Path, list[str]]]  # each member's binary and flags


@dataclass
class Crash:
    """The first power failure of a crash state. What clients were told until then must survive."""

    phase: Phase
    moment: int

    @property
    def is_after_phase(self) -> bool:
        return self.moment >= self.phase.end


class Rig:
    def __init__(self, job: Job) -> None:
        self.job, self.random = job, job.random
        self.ledger = Ledger(lambda: job.disks.now)
        self.hosts: list[Host] = []
        self.host_of: dict[Member, Host] = {}
        self.phases: list[Phase] = []
        self.cleanup = ExitStack()
        self.cluster: Cluster
        self.activity = "recording"  # what a failure outside a crash state is reported as

    @property
    def now(self) -> int:
        return self.job.disks.now

    def close(self) -> None:
        self.power_off()
        self.cleanup.close()
        for host in self.hosts:
            host.forget(0)

    # -- hosts and members ------------------------------------------------------------------

    def create_host(self, name: str) -> Host:
        self.hosts.append(host := Host(self.job.disks, self.job.file_system, self.job.folder / name))
        return host

    def create_cluster(self, size: int, *flags: str) -> list[Member]:
        """Members that do not run yet, each on a host of its own."""
        self.cluster = Cluster(size, flags=(*FLAGS, *flags), start=False)
        self.cleanup.callback(self.cluster.close)
        for member in self.cluster.members:
            self.place(member)
        return self.cluster.members.copy()

    def place(self, member: Member) -> None:
        self.host_of[member] = self.create_host(member.name)
        member.data_dir = self.host_of[member].root / "data"

    def start(self, *members: Member) -> None:
        """Starts these members, or all, and waits until each serves a linearizable read."""
        for member in members or self.cluster.members:
            member.start(wait=False)
        for member in members or self.cluster.members:
            self.request(member, Client.revision)

    def stop(self, member: Member) -> None:
        member.end(signal.SIGTERM, SECONDS)

    def power_off(self, *members: Member) -> None:
        """Of these members' hosts, or of all hosts."""
        running = [member for member in members or self.host_of if member.running]
        for member in running:
            member.process.kill()
        for member in running:
            self.host_of[member].repair()  # A process that waits for a stalled disk cannot exit.
            member.process.wait()
        for host in [self.host_of[member] for member in members] or self.hosts:
            host.power_off()

    def reboot(self, member: Member) -> None:
        """Cuts the power of one host and mounts what is left, without starting the member."""
        self.power_off(member)
        self.host_of[member].boot(self.now, self.random.choice(self.survivals()), self.random.getrandbits(32))

    def request(self, member: Member, call: Callable[[Client], object]):
        """The response to a call, which is repeated after errors for as long as the member runs."""
        errors = []

        def attempt() -> list | None:
            member.check_alive()
            try:
                return [call(member.cluster.client(member))]
            except grpc.RpcError as error:
                errors[:] = [error.details()]
                return None
        return eventually(attempt, f"{member.name} responds", lambda: errors)[0]

    def listing(self, member: Member, **fields: object):
        return self.request(member, lambda client: client.range(PREFIX, prefix_end(PREFIX), **fields))

    def leader(self) -> Member:
        return self.cluster.members[self.cluster.wait_agreed(seconds=SECONDS)]

    def follower(self) -> Member:
        leader = self.leader()
        return self.random.choice([member for member in self.cluster.running if member is not leader])

    # -- load -------------------------------------------------------------------------------

    def write(self, group: bytes, keys: int, size: int, through: Member | None = None) -> int:
        """Writes through one member, or random ones, until a write is acknowledged."""
        def attempt() -> int | None:
            assert through or self.cluster.running, "no member runs"
            member = through or self.random.choice(self.cluster.running)
            return self.ledger.write(member.cluster.client(member), group, keys, size)
        return eventually(attempt, "a write is acknowledged", lambda: self.ledger.last_error)

    def write_small(self, count: int, writer: int = 0, through: Member | None = None) -> None:
        for _ in range(count):
            group = SMALL + b"%d-%d" % (writer, self.random.randrange(60))
            self.write(group, 3 if writer % 2 else 1,
                       self.random.choice((0, 20, 300, 300, 3000)), through)

    def write_large(self, megabytes: int, groups: int = 3, through: Member | None = None) -> None:
        """Transactions of 1 MB. They overwrite each other, and compactions keep the database small."""
        for number in range(megabytes):
            revision = self.write(PREFIX + b"large/%d" % (number % groups), 10, 100_000, through)
            self.write_small(1, through=through)
            if number % 10 == 9:
                self.compact(revision)

    def compact(self, revision: int) -> None:
        def unless_done(client: Client) -> None:
            try:
                client.compact(revision, physical=True)
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.OUT_OF_RANGE:
                    raise
        self.request(self.cluster.running[0], unless_done)

    # -- recordings -------------------------------------------------------------------------

    @contextmanager
    def phase(self, name: str, check: Callable[[Rig, Crash], None], weight: int = 1) -> Iterator[None]:
        """A period whose moments `explore` tries, in proportion to `weight`."""
        begin, self.activity = self.now, name
        yield
        self.add_phase(name, begin, check, weight)

    def add_phase(self, name: str, begin: int, check: Callable[[Rig, Crash], None], weight: int = 1) -> None:
        """A phase that ends now."""
        settings = {member: (member.executable, member.flags.copy()) for member in self.host_of}
        self.phases.append(Phase(name, begin, self.now, check, weight, settings))

    def branches(self) -> Iterator[None]:
        """Each iteration starts from the present disks and ledger with no member running, until the job is done."""
        self.power_off()
        base, ledger = self.now, self.ledger
        while self.job.continues():
            self.ledger = ledger.copy()
            for host in self.hosts:
                host.boot(base, Survival.ALL)
            yield
            self.power_off()
            self.phases.clear()
            for host in self.hosts:
                host.forget(base)

    @contextmanager
    def case(self, name: str) -> Iterator[None]:
        """Reports a failure within a branch, so that the next branch still runs."""
        self.activity = name
        try:
            yield
        except AssertionError:
            self.fail(name, traceback.format_exc())

    # -- crash states -----------------------------------------------------------------------

    def explore(self, states_max: int | None = None) -> None:
        """Ends the recording, and tries crash states of its phases."""
        self.power_off()
        queues = [(phase, self.moments(phase.begin, phase.end)) for phase in self.phases]
        self.random.shuffle(queues)
        crashes = [(position / phase.weight, Crash(phase, moment))
                   for phase, moments in queues for position, moment in enumerate([phase.end, *moments])]
        crashes.sort(key=lambda pair: pair[0])
        for _, crash in crashes[:states_max]:
            if not self.job.wants_states():
                break
            self.try_state(crash, crash.moment)
        self.phases.clear()

    def moments(self, begin: int, end: int) -> list[int]:
        """The moments before and after each flush, in a random order in which each shape of flush comes early."""
        shapes = defaultdict(list)
        for host in self.hosts:
            for boot in host.boots:
                last = min(end, boot.power_failure)
                for shape, flushes in self.job.disks.call(DiskServer.flushes_by_shape, boot.disk, begin, last).items():
                    # Most can be lost directly before a flush, so that moment is twice as likely.
                    shapes[shape] += [moment for flush in flushes for moment in (flush - 1, flush - 1, flush)]
        groups = [self.random.sample(moments, len(moments)) for moments in shapes.values()]
        self.random.shuffle(groups)
        mixed = itertools.chain.from_iterable(itertools.zip_longest(*groups))
        return [moment for moment in dict.fromkeys(mixed) if moment and moment < end]

    def survivals(self) -> list[Survival]:
        torn = Survival.SECTORS if self.job.file_system.tolerates_torn_blocks else Survival.BLOCKS
        return [Survival.NONE, Survival.ALL, Survival.BLOCKS, torn, torn]

    def try_state(self, crash: Crash, moment: int) -> None:
        """Restarts from a power failure at `moment`, which is that of `crash` or one during the recovery from it."""
        is_first = moment == crash.moment
        # Directly after a phase, a missing fsync shows best if nothing unflushed survives.
        choices = [Survival.NONE] if is_first and crash.is_after_phase else self.survivals()
        boots = {host: (self.random.choice(choices), self.random.getrandbits(32)) for host in self.hosts}
        for member, (executable, flags) in crash.phase.settings.items():
            member.executable, member.flags = executable, flags.copy()
        begin, again = self.now, []
        try:
            for host in self.hosts:
                host.boot(moment, *boots[host])
            booted = self.now  # Before this, some hosts still have the disks of the recording's end.
            for host in self.hosts:
                for path in host.root.rglob(BOUND):
                    check_bound(path.parent)
            crash.phase.check(self, crash)
        except AssertionError as failure:
            if self.job.is_control and isinstance(failure, LostWrite):
                self.job.report(crash.phase.name, Outcome.CAUGHT)
            else:
                self.fail_state(crash, moment, boots)
        else:
            self.job.report(crash.phase.name, Outcome.PASSED)
            if is_first and self.random.random() < SECOND_FAILURE_SHARE and self.job.wants_states():
                end = self.now
                self.power_off()
                again = self.moments(booted, end)[:1]
        self.power_off()
        for second in again:
            self.try_state(crash, second)
        for host in self.hosts:
            host.forget(begin)

    # -- failures ---------------------------------------------------------------------------

    def fail(self, name: str, text: str) -> Path:
        """Reports a failure, and keeps the ends of the logs in the folder that it returns."""
        folder = self.job.fail(name, text)
        for member in self.host_of:
            if member.log_path.exists():
                (folder / f"{member.name}.log").write_text(member.whole_log()[-200_000:])
        return folder

    def fail_state(self, crash: Crash, moment: int, boots: dict[Host, tuple[Survival, int]]) -> None:
        """Also keeps the hosts' files as the power failure left them."""
        phase = crash.phase
        again = "" if moment == crash.moment else f", and again at {moment} during the recovery"
        survivors = ", ".join(f"{host.root.name}: {survival.value}" for host, (survival, _) in boots.items())
        folder = self.fail(phase.name, (
            f"The power failed at {crash.moment} of {phase.begin} to {phase.end}{again}.\n"
            f"Unflushed writes that survived: {survivors}.\n{traceback.format_exc()}"))
        self.power_off()
        for host in self.hosts:
            try:
                host.boot(moment, *boots[host])
            except AssertionError:
                continue  # That it cannot be mounted is the failure.
            subprocess.run(["tar", "-czf", folder / f"{host.root.name}.tar.gz", "-C", host.root, "."])
