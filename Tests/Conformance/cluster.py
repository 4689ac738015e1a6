"""cluster.py: several members as processes, and every fault that a machine can do to one.

Belongs here: starting, ending, pausing, wiping and joining members; what all of them report.
Never here: load and what must hold of it (history.py). Which binary: server.py.

    with Cluster(3) as cluster:                       # three members that agree on a leader
        old = cluster.leader()
        cluster.members[old].kill()
        cluster.wait_agreed()
        cluster.members[old].start(wait=False)

Cluster(network=True) gives each member a namespace of its own, whose directions
`cluster.network` can cut (network.py). On failure the end of every member's log is printed.
A member that ended, and for whose end no test waited, is a failure too.
"""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Callable
from pathlib import Path

import grpc

from client import CHANNEL_OPTIONS, Client
from launch.certs import ClusterCertificates, Pair
from launch.flags import initial_cluster, member_flags, tls_flags
from launch.network import Network
from launch.processes import wait_until
from server import Server, ServerFailed, is_etcd

AGREE_SECONDS = 60.0
CALL_SECONDS = 3.0  # of the calls that only look: a paused member must not hold up the test
TOKEN = "cluster-under-test"
# Flags of a cluster whose leader goes only when it is told to, however busy the machine is.
STEADY = ("--election-timeout=5000", "--heartbeat-interval=500")
# Any explicit timeout disables fast failover, which replaces a leader that a busy machine starves for 250 ms.
NO_FAST_FAILOVER = "--election-timeout=1000"
# The long fault tests run serially, so the Makefile gives all their clusters the shipped default.
ALWAYS_FAST_FAILOVER = os.environ.get("MARTLET_FAST_FAILOVER") == "1"
# A member that came back is reached at once; one that is gone fails the call at once.
# Despite its name, grpc.min_reconnect_backoff_ms is the deadline of a connection attempt, with its TLS handshake.
OPTIONS = CHANNEL_OPTIONS + [
    ("grpc.enable_retries", 0), ("grpc.initial_reconnect_backoff_ms", 50),
    ("grpc.min_reconnect_backoff_ms", 5000), ("grpc.max_reconnect_backoff_ms", 200)]


class Member(Server):
    """One process of a cluster; `state` is what --initial-cluster-state says at the first start."""

    def __init__(self, cluster: Cluster, number: int, state: str) -> None:
        self.cluster, self.number, self.state = cluster, number, state
        if cluster.network:
            node = cluster.network.add()
            self.host, self.launcher = cluster.network.host(node), cluster.network.launcher(node)
        self.initial_cluster, self.token = "", TOKEN
        self.peer_pair = cluster.certificates and cluster.certificates.peer
        self.server_pair = cluster.certificates and cluster.certificates.server
        super().__init__(cluster.flags, name=f"n{number}", start=False,
                         certificates=cluster.certificates)
        self.slowness = self.folder / "slow"
        if cluster.shim:
            self.environment = {"LD_PRELOAD": str(cluster.shim), "SLOW_DISK": str(self.slowness)}

    @property
    def peer_url(self) -> str:
        return f"{self.scheme}://{self.host}:{self.peer_port}"

    def command(self) -> list[str]:
        line = [str(self.executable), *member_flags(self.name, self.data_dir, self.url, self.peer_url,
                                                    cluster=self.initial_cluster, state=self.state, token=self.token)]
        if self.cluster.certificates:
            line += tls_flags(self.server_pair, self.cluster.certificates.ca, self.peer_pair)
        return line + ([] if self.cluster.fast_failover else [NO_FAST_FAILOVER]) + self.flags

    def slow_disk(self, milliseconds: int) -> None:
        """From now on each sync of its disk takes so much longer; 0 ends that."""
        assert self.cluster.shim, "the cluster was made without the shim"
        self.slowness.write_text(str(milliseconds))

    def fail_disk(self) -> None:
        """From now on each sync of its disk fails; `slow_disk(0)` ends that."""
        self.slow_disk(-1)

    def wipe(self) -> None:
        """Removes the data of a member that is not running."""
        assert not self.running, "the member runs"
        shutil.rmtree(self.data_dir)

    def whole_log(self) -> str:
        """Of all starts."""
        return self.log_path.read_text(errors="replace")


class Cluster:
    """`size` members on loopback (or in namespaces), agreed on a leader when this returns.

    shim: slow_disk.c, compiled (conftest.py), for members whose disks can be slowed.
    fast_failover: keeps the default failure detection. Only for tests that survive an election at any moment, and
    for those marked `timed`.
    """

    def __init__(self, size: int = 3, *, certificates: ClusterCertificates | None = None,
                 network: bool = False, flags: tuple[str, ...] = (), shim: Path | None = None,
                 start: bool = True, fast_failover: bool = False) -> None:
        self.certificates, self.flags, self.shim = certificates, flags, shim
        self.fast_failover = fast_failover or ALWAYS_FAST_FAILOVER
        self.network = Network() if network else None
        self.metadata: list | None = None  # what the cluster's own clients send, as a token
        self.members: list[Member] = []
        self.former: list[Member] = []  # removed ones
        self._clients: dict[Member, Client] = {}
        try:
            for number in range(size):
                self.members.append(Member(self, number, "new"))
            for member in self.members:
                member.initial_cluster = self.initial_cluster()
                if start:
                    member.start(wait=False)
            if start:
                self.wait_agreed(self.members)
        except BaseException:
            self.close()
            raise

    def initial_cluster(self) -> str:
        return initial_cluster((member.name, member.peer_url) for member in self.members)

    # -- who is there -----------------------------------------------------------------------

    @property
    def running(self) -> list[Member]:
        return [member for member in self.members if member.running]

    @property
    def endpoints(self) -> str:
        """Of all members, as etcdctl takes them."""
        return ",".join(member.url for member in self.members)

    def credentials(self, pair: Pair | None = None) -> grpc.ChannelCredentials | None:
        """What a client shows and trusts; by default the cluster's own client certificate."""
        if not self.certificates:
            return None
        pair = pair or self.certificates.client
        return grpc.ssl_channel_credentials(
            self.certificates.ca.read_bytes(), pair.key.read_bytes(), pair.cert.read_bytes())

    def connect(self, member: Member, seconds: float = 20.0, **more: object) -> Client:
        """A new client of that member; the caller closes it."""
        return Client(member.endpoint, credentials=self.credentials(), seconds=seconds,
                      options=OPTIONS, **{"metadata": self.metadata, **more})

    def client(self, member: Member | int) -> Client:
        """The kept client of that member."""
        member = self.members[member] if isinstance(member, int) else member
        if member not in self._clients:
            self._clients[member] = self.connect(member)
        return self._clients[member]

    def status(self, member: Member):
        """The member's Status, or None when it does not answer in time."""
        if not member.running:
            return None
        with self.connect(member, CALL_SECONDS) as client:
            try:
                return client.status()
            except grpc.RpcError:
                return None

    def statuses(self) -> list:
        return [self.status(member) for member in self.members]

    def agreed(self, members: list[Member] | None = None) -> int | None:
        """The number of the leader that all of `members` (the running ones) name, if they do."""
        asked = members or self.running
        answers = [self.status(member) for member in asked]
        if not all(answers) or len({(a.leader, a.raftTerm) for a in answers}) != 1:
            return None
        for member, answer in zip(asked, answers, strict=True):
            if answer.header.member_id == answer.leader:
                return self.members.index(member)
        return None

    def wait_agreed(self, members: list[Member] | None = None,
                    seconds: float = AGREE_SECONDS) -> int:
        """The number of the leader, once all of `members` (the running ones) name the same."""
        deadline = time.monotonic() + seconds
        while (leader := self.agreed(members)) is None:
            dead = [m for m in members or () if not m.running]
            if dead or not self.running or time.monotonic() > deadline:
                raise ServerFailed(f"no agreement on a leader after {seconds:g} s; ended: "
                                   f"{[member.name for member in dead]}\n{self.statuses()}")
            time.sleep(0.1)
        return leader

    def leader(self) -> int:
        return self.wait_agreed()

    def follower(self, nth: int = 0) -> int:
        """The number of a running member that does not lead."""
        leader = self.leader()
        return [number for number, member in enumerate(self.members)
                if member.running and number != leader][nth]

    def member_id(self, member: Member) -> int:
        return self.client(member).status().header.member_id

    def reign(self) -> tuple[int, int]:
        """The leader's id and its term: the same later on if nobody else has led meanwhile."""
        leader = self.members[self.leader()]
        status = wait_until(lambda: self.status(leader), f"{leader.name} answers")
        return status.leader, status.raftTerm

    def hand_over(self, new: Member, among: list[Member] | None = None) -> None:
        """Has `new` lead; asked for again, for a handover is given up after one election timeout."""
        def leads() -> bool:
            leader = self.agreed(among)
            if leader is None or self.members[leader] is new:
                return leader is not None
            try:
                self.client(leader).move_leader(self.member_id(new))
            except grpc.RpcError:
                pass  # given up, or led by another by now
            return False
        wait_until(leads, f"{new.name} leads")

    # -- all the same -----------------------------------------------------------------------

    def hashes(self, revision: int) -> list[tuple[int, int]]:
        """(HashKV, compacted revision) of each running member at that revision."""
        answers = [self.client(member).hash_kv(revision) for member in self.running]
        return [(answer.hash, answer.compact_revision) for answer in answers]

    def wait_revision(self, revision: int, seconds: float = AGREE_SECONDS) -> None:
        """Every running member has applied that revision."""
        def reached() -> bool:
            states = [self.status(member) for member in self.running]
            return all(state and state.header.revision >= revision for state in states)
        wait_until(reached, f"all members at revision {revision}", seconds)

    def wait_same_pages(self, seconds: float = AGREE_SECONDS) -> None:
        """Every running member of Martlet has the same pages, once all have applied the same entry."""
        deadline = time.monotonic() + seconds
        while len(set(hashes := [self.client(m).hash().hash for m in self.running])) != 1:
            assert time.monotonic() < deadline, (
                f"databases still differ after {seconds:g} s: {hashes}\n{self.statuses()}")
            time.sleep(0.05)

    def check_same(self, quiet: bool = True) -> int:
        """All running members hold the same at the newest revision; that revision.

        quiet: nobody writes, so that whole databases can be compared too. Those of etcd differ.
        """
        leader = self.leader()
        revision = self.client(leader).revision()
        self.wait_revision(revision)
        hashes = self.hashes(revision)
        assert len(set(hashes)) == 1, f"members differ at revision {revision}: {hashes}"
        if quiet and not is_etcd():
            self.wait_same_pages()
        return revision

    # -- change of members ------------------------------------------------------------------

    def change(self, request: Callable[[Client], object], through: Member | None = None):
        """The reply to a change of members, sent again while the cluster calls itself unhealthy.

        etcd 3.5 refuses until it has been connected to every voter for five seconds (K3).
        """
        client = self.client(through or self.leader())

        def answered():
            try:
                return request(client)
            except grpc.RpcError as error:
                if error.details() != "etcdserver: unhealthy cluster":
                    raise
                return None
        return wait_until(answered, "the cluster takes a change of members", 30)

    def new_member(self) -> Member:
        """A member that nobody knows yet and that does not run, on ports of its own."""
        return Member(self, len(self.members), "existing")

    def add(self, learner: bool = False) -> tuple[Member, int]:
        """Adds a member by MemberAdd and starts it; the member and its id."""
        member = self.new_member()
        reply = self.change(lambda c: c.member_add(member.peer_url, learner=learner))
        self.members.append(member)
        member.initial_cluster = self.initial_cluster()
        member.start(wait=False)
        return member, reply.member.ID

    def drop(self, member: Member, through: Member | None = None) -> int:
        """Removes a member by MemberRemove, which another one is asked for unless `through` says whom.

        Its exit status once its process ended by itself.
        """
        number = self.member_id(member)
        through = through or next(m for m in self.running if m is not member)
        self.change(lambda c: c.member_remove(number), through)
        self.members.remove(member)
        self.former.append(member)
        return member.wait_exit()

    # -- the end ----------------------------------------------------------------------------

    def _tell(self) -> None:
        for member in self.members + self.former:
            print(f"--- {member.name} of {len(self.members)}, "
                  f"{'running' if member.running else 'ended'} ---\n{member.log_tail()}")

    def close(self) -> None:
        self._tell()  # pytest shows it where a test failed
        for client in self._clients.values():
            client.close()
        self._clients.clear()
        for member in self.members + self.former:
            member.close()
        if self.network:
            self.network.close()

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        ended = [str(member.failure(f"{member.name} ended by itself"))
                 for member in self.members + self.former
                 if member.process and not member.running and not member.awaited]
        self.close()
        if ended and kind is None:
            raise ServerFailed("\n".join(ended))
