"""faults.py: the lasting faults. Each hits etcd and Martlet alike, and proves that it took effect.

Belongs here: causing, proving and ending a fault. Never here: what clients should see (verdict.py).
"""

from __future__ import annotations

import mmap
import os
import random
import re
import shutil
import socket
import ssl
import subprocess
import sys
import time
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import grpc

from availability.rig import Rig
from cluster import Member
from server import binary, is_etcd

# A member acts at once on what it knows, such as a full disk. Otherwise it first waits for a request's timeout of 7 s.
AT_ONCE, AFTER_TIMEOUT = 5, 10
MEGABYTES_MAX = 400  # Of the writes that exhaust what hides a faulty disk.


def run(*command: object) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True)
    assert done.returncode == 0, f"{command}: {done.stderr}"
    return done.stdout


class Fault:
    """The methods are called in this order, all by the thread that starts the members."""

    roles: tuple[str, ...] = ("leader", "follower")
    # How long after the sick member has stopped serving its clients may still suffer. None promises nothing: the member
    # cannot know that a peer serves, or stays open by design.
    grace_seconds: float | None = None

    def __init__(self, rig: Rig, on_leader: bool) -> None:
        self.rig, self.sick, self.on_leader = rig, rig.sick, on_leader

    def start_members(self) -> None:
        self.rig.start()

    def leader(self) -> Member:
        return self.sick if self.on_leader else self.rig.healthy

    def stage(self) -> None:
        """Does what needs connected clients, but is not measured."""

    def begin(self) -> None:
        """Returns once nothing hides the fault any longer."""

    def last(self, seconds: float) -> int:
        """Returns after that time, with the number of episodes."""
        due = time.time() + seconds

        def is_over() -> bool:
            self.sustain()
            return time.time() >= due
        self.rig.wait(is_over, "the fault has lasted", 2 * seconds)
        return 1

    def sustain(self) -> None:
        """Is called many times per second while the fault lasts."""

    def prove(self) -> str:
        """Returns the evidence that the fault took effect, or raises AssertionError."""
        raise NotImplementedError

    def end(self) -> None:
        self.rig.network.heal()

    def reset_connections(self, member: Member, *which: str) -> int:
        launcher = self.rig.network.launcher(member.number)
        return len(run(*launcher, "ss", "-HtnK", "state", "established", *which).splitlines())


class FullDisk(Fault):
    """The file system shrinks to its contents, also after the member has freed some space."""

    grace_seconds = AT_ONCE

    def start_members(self) -> None:
        self.sick.data_dir.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=4g,mode=700", "tmpfs", self.sick.data_dir)
        self.rig.cleanup.callback(run, "umount", "--lazy", self.sick.data_dir)
        self.rig.start()

    def begin(self) -> None:
        def is_enough(megabytes: int) -> bool:
            self.sustain()
            return megabytes >= MEGABYTES_MAX or self.rig.record.fails(f"{self.sick.name} put", count=3)
        self.megabytes = self.rig.write_until(is_enough)

    def sustain(self) -> None:
        usage = shutil.disk_usage(self.sick.data_dir)
        if usage.free:
            with suppress(AssertionError):  # The contents have grown meanwhile.
                self._resize(usage.used)

    def _resize(self, size: int) -> None:
        run("mount", "--options-mode=ignore", "-o", f"remount,size={size}", self.sick.data_dir)

    def prove(self) -> str:
        logged = re.search("no space left|disk is full|disk full", self.sick.whole_log(), re.IGNORECASE)
        assert logged, "the member logged no full disk"
        assert self.megabytes < MEGABYTES_MAX, f"the member still served after {self.megabytes} MiB"
        return f"it logged '{logged[0]}', and failed within {self.megabytes} MiB"

    def end(self) -> None:
        self._resize(4 << 30)


def intercept(member: Member, calls: str) -> memoryview:
    """Makes the member start under intercept.c, and returns the fields of its control file."""
    program, control = member.folder / "intercept", member.folder / "control"
    run(shutil.which("cc") or "clang", "-pthread", "-o", program, Path(__file__).with_name("intercept.c"))
    control.write_bytes(bytes(8 * len(Intercepted.FIELDS)))
    launcher = [str(program), calls, str(control)]
    run(*launcher, "/bin/true")  # This says why, if the kernel does not allow it.
    member.launcher = member.launcher + launcher
    with open(control, "r+b") as file:
        return memoryview(mmap.mmap(file.fileno(), 0)).cast("q")


class Intercepted(Fault):
    """Sets one field of the control file of intercept.c."""

    FIELDS = ("affected_calls", "sync_milliseconds", "is_hung", "is_read_only", "clock_seconds", "is_sync_stalled")
    calls, field, value = "disk", "", 1

    def start_members(self) -> None:
        self.control = intercept(self.sick, self.calls)
        self.rig.start()

    def begin(self) -> None:
        self.control[self.FIELDS.index(self.field)] = self.value

    def prove(self) -> str:
        assert self.control[0], "no system call was affected"
        return f"{self.control[0]} of its system calls were affected"

    def end(self) -> None:
        self.control[self.FIELDS.index(self.field)] = 0


class SlowDisk(Intercepted):
    grace_seconds, field, value = AT_ONCE, "sync_milliseconds", 1000


class HungDisk(Intercepted):
    """A follower applies entries in memory while its disk hangs, so large values are written until it fails."""

    grace_seconds, field = AFTER_TIMEOUT, "is_hung"

    def begin(self) -> None:
        super().begin()
        self.megabytes = self.rig.write_until(
            lambda megabytes: megabytes >= MEGABYTES_MAX or self.rig.record.fails(f"{self.sick.name} put"))

    def prove(self) -> str:
        assert self.megabytes < MEGABYTES_MAX, f"the member still served after {self.megabytes} MiB"
        return f"{super().prove()}, and it failed within {self.megabytes} MiB"


class ReadOnlyDisk(Intercepted):
    grace_seconds, field = AT_ONCE, "is_read_only"


class SteppedClock(Intercepted):
    grace_seconds, calls, field, value = AT_ONCE, "clock", "clock_seconds", 3600

    def prove(self) -> str:
        # Both stores log a requested compaction, with the time.
        self.rig.cluster.client(self.rig.healthy).compact(2)

        def ahead() -> float:
            stamps = re.findall(r'"ts":"([^"]+)"', self.sick.log())
            return datetime.fromisoformat(stamps[-1]).timestamp() - time.time()
        self.rig.wait(lambda: ahead() > self.value / 2, "the member's log shows the step", 5)
        return f"its log is {ahead():.0f} s ahead"


class CorruptPages(Fault):
    """Overwrites the pages of some keys under the running member, and reads these keys every second."""

    grace_seconds = AT_ONCE
    GARBAGE = b"\xa5" * 4096

    def start_members(self) -> None:
        self.rig.start()
        self.values = [random.randbytes(700) for _ in range(300)]
        for number, value in enumerate(self.values):
            self.rig.cluster.client(self.rig.healthy).put(b"/cold/%03d" % number, value)
        self.rig.cluster.client(self.sick).revision()
        self.sick.restart()  # The values are now in the file, and not in the member's cache.

    def begin(self) -> None:
        self.path = self.sick.data_dir / ("member/snap/db" if is_etcd() else "db")
        content, size = self.path.read_bytes(), len(self.GARBAGE)
        used = content.rstrip(b"\0")
        offsets = {match.start() // size * size for value in self.values[100:200]
                   for match in re.finditer(re.escape(value[100:132]), used)}
        self.pages = {offset: content[offset:offset + size] for offset in offsets}
        with open(self.path, "r+b") as file:
            for offset in offsets:
                os.pwrite(file.fileno(), self.GARBAGE, offset)
        self.rig.repeat(self._read, 1)

    def _read(self) -> None:
        with self.rig.cluster.connect(self.sick, 1) as client, suppress(grpc.RpcError):
            client.prefix(b"/cold/", serializable=True)

    def prove(self) -> str:
        logged = re.search(r"panic: .{,40}|repaired database pages|corrupt page|is corrupt", self.sick.whole_log())
        assert logged, f"the member noticed none of {len(self.pages)} corrupt pages"
        return f"{len(self.pages)} pages were overwritten, and it logged '{logged[0]}'"

    def end(self) -> None:
        with open(self.path, "r+b") as file:
            for offset, page in self.pages.items():
                if os.pread(file.fileno(), len(page), offset) == self.GARBAGE:
                    os.pwrite(file.fileno(), page, offset)


class Partition(Fault):
    """Drops the packets of `cuts`, whose numbers are 0 for the sick member, and 2 for the healthy one."""

    cuts: tuple[tuple[int, int], ...] = ()

    def begin(self) -> None:
        for source, target in self.cuts:
            self.rig.network.cut(source, target)

    def prove(self) -> str:
        for source, target in {tuple(sorted(cut)) for cut in self.cuts}:
            peer = self.rig.members[target]
            connect = f"import socket; socket.create_connection({(peer.host, peer.peer_port)}, 0.5)"
            done = subprocess.run([*self.rig.network.launcher(source), sys.executable, "-Sc", connect],
                                  capture_output=True, text=True)
            # A cut drops ARP requests too.
            assert re.search("timed out|No route to host", done.stderr), f"n{source} reaches n{target}: {done.stderr}"
        return "connections over the cut links failed"


class CutLink(Partition):
    """The observed member is always a follower, because that end suffers if the other one leads."""

    grace_seconds, cuts = AT_ONCE, ((0, 1), (1, 0))

    def leader(self) -> Member:
        return self.rig.other if self.on_leader else self.rig.healthy


class InboundLoss(Partition):
    cuts = ((1, 0), (2, 0))


class OutboundLoss(Partition):
    cuts = ((0, 1), (0, 2))


class Isolated(Partition):
    cuts = InboundLoss.cuts + OutboundLoss.cuts


class IsolatedClosing(Isolated):
    grace_seconds = AT_ONCE
    FLAG = "--martlet-close-when-isolated"

    def start_members(self) -> None:
        if not is_etcd():
            assert self.FLAG in run(binary(), "--help"), f"this release lacks {self.FLAG}"
            for member in self.rig.members:
                member.flags.append(self.FLAG)
        self.rig.start()


class StarvedCPU(Fault):
    """The member runs for 20 ms per second. A cgroup's quota would starve the store that needs more CPU sooner."""

    def begin(self) -> None:
        self.began, self.stopped_seconds = time.monotonic(), 0.0
        self.sick.pause()

    def sustain(self) -> None:
        self.sick.resume()
        time.sleep(0.02)
        self.sick.pause()
        paused = time.monotonic()
        time.sleep(0.9)
        if self.sick.is_paused():
            self.stopped_seconds += time.monotonic() - paused

    def prove(self) -> str:
        share = self.stopped_seconds / (time.monotonic() - self.began)
        assert share > 0.75, f"it was seen stopped for only {share:.0%} of the time"
        return f"all its threads were seen stopped for {share:.0%} of the time"

    def end(self) -> None:
        self.sick.resume()


class CrashLoop(Fault):
    """The member is killed 3 s after each start, and starts 1 s later."""

    kills, due = 0, 0.0

    def sustain(self) -> None:
        if time.monotonic() < self.due:
            return
        if self.sick.running:
            self.sick.kill()
            self.kills += 1
        else:
            self.sick.start(wait=False)
        self.due = time.monotonic() + (3 if self.sick.running else 1)

    def prove(self) -> str:
        assert self.kills >= 3, f"it was killed only {self.kills} times"
        return f"it was killed {self.kills} times"

    def end(self) -> None:
        if not self.sick.running:
            self.sick.start(wait=False)


class Snapshot(Fault):
    """A follower misses 150 MiB, and gets a snapshot over a slow link. It or its leader is observed."""

    grace_seconds = AFTER_TIMEOUT

    def start_members(self) -> None:
        flags = ["--martlet-log-retention-bytes=0"]
        if is_etcd():
            prefix = "experimental-" if re.search(r"Version: 3\.5", run(binary(), "--version")) else ""
            flags = ["--snapshot-count=200", f"--{prefix}snapshot-catchup-entries=100"]
        for member in self.rig.members:
            member.flags += flags
        self.rig.start()

    def stage(self) -> None:
        self.receiver = self.rig.other if self.on_leader else self.sick
        # It keeps running, because clients that have backed off from a stopped member would miss the transfer.
        self.rig.network.isolate(self.receiver.number)
        self.rig.write_until(lambda megabytes: megabytes >= 150)
        for _ in range(200 if is_etcd() else 0):  # etcd counts entries.
            self.rig.cluster.client(self.rig.healthy).put(b"/small")
        peers = [member for member in self.rig.members if member is not self.receiver]
        self.rig.cluster.hand_over(self.leader(), among=peers)
        self.rig.network.heal()
        self.rig.network.slow_inbound(self.receiver.number, megabits=16)
        for peer in peers:  # This saves waiting for TCP's next retransmission.
            self.reset_connections(peer, "dst", self.receiver.host)
            self.reset_connections(self.receiver, "dst", peer.host)
        self.rig.wait(lambda: re.search("fetching a snapshot|receiving database snapshot", self.receiver.log()),
                      "the transfer of a snapshot begins")

    def prove(self) -> str:
        assert not re.search("fetched a snapshot|saved database snapshot", self.receiver.log()), "it ended too soon"
        return f"{self.receiver.name} logged the beginning of a transfer, and not its end"


class ExpiredCertificate(Fault):
    """Both certificates of the member expire. Its connections are reset, because they would hide that."""

    def begin(self) -> None:
        for pair in (self.sick.server_pair, self.sick.peer_pair):
            pair.replace_by(self.rig.certificates.expired)
        self.rig.wait(self._is_expired, "the member presents the expired certificate", 30)
        self.resets = self.reset_connections(self.sick)

    def _is_expired(self) -> bool:
        tls = ssl.create_default_context(cafile=self.rig.certificates.ca)

        def is_expired(port: int) -> bool:
            try:
                with socket.create_connection((self.sick.host, port), 5) as connection:
                    tls.wrap_socket(connection, server_hostname=self.sick.host).close()
            except ssl.SSLCertVerificationError as error:
                return "expired" in error.verify_message
            return False
        return is_expired(self.sick.port) and is_expired(self.sick.peer_port)

    def prove(self) -> str:
        assert self.resets, "this kernel cannot reset connections (CONFIG_INET_DIAG_DESTROY)"
        assert self._is_expired(), "the member presents a valid certificate"
        return f"{self.resets} connections were reset, and both ports present an expired certificate"

    def end(self) -> None:
        self.sick.server_pair.replace_by(self.rig.certificates.server)
        self.sick.peer_pair.replace_by(self.rig.certificates.peer)


FAULTS: dict[str, type[Fault]] = {
    "full-disk": FullDisk, "slow-disk": SlowDisk, "hung-disk": HungDisk, "read-only-disk": ReadOnlyDisk,
    "corrupt-pages": CorruptPages, "cut-link": CutLink, "inbound-loss": InboundLoss, "outbound-loss": OutboundLoss,
    "isolated": Isolated, "isolated-closing": IsolatedClosing, "snapshot": Snapshot, "starved-cpu": StarvedCPU,
    "crash-loop": CrashLoop, "expired-certificate": ExpiredCertificate, "stepped-clock": SteppedClock,
}
