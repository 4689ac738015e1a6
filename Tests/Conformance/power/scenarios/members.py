"""members.py: the ordinary work of a cluster, during which the power fails.

Belongs here: recordings without disk errors. Never here: standbys (standby.py), commands that write files
(commands.py).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import grpc

from cluster import Member, wait_until
from migration import martlet, tool
from power.checks import ClusterCheck, Promise
from power.ledger import PREFIX
from power.rig import SECONDS, Rig
from server import binary

# The weight of phases whose crash states are cheap, because the log is still short.
CHEAP = 4


@contextmanager
def meanwhile(*tasks: Callable[[], None]) -> Iterator[None]:
    """Runs each task in a thread, and waits for them at the end of the block."""
    with ThreadPoolExecutor(len(tasks)) as pool:
        futures = [pool.submit(task) for task in tasks]
        yield
        for future in futures:
            future.result()


def watch_all(rig: Rig) -> None:
    for member in rig.cluster.running:
        rig.request(member, rig.ledger.revisions.watch)


def oldest_segment(member: Member) -> str:
    return min(path.name for path in (member.data_dir / "log").glob("*.wal"))


def write_until_segment_released(rig: Rig) -> None:
    """Afterward no running member has the entries that are in its log now."""
    before = {member: oldest_segment(member) for member in rig.cluster.running}
    for _ in range(40):
        rig.write_large(10)
        if all(oldest_segment(member) > name for member, name in before.items()):
            return
    raise AssertionError("400 MB of writes released no log segment")


def lifetime(rig: Rig, size: int) -> None:
    members = rig.create_cluster(size)
    check = ClusterCheck()
    with rig.phase("bootstrap", ClusterCheck(majority_first=False), CHEAP):
        rig.start()
        rig.write_small(3)
    watch_all(rig)
    with rig.phase("isolated writes", check, CHEAP):
        rig.write_small(100)
    with rig.phase("concurrent writes", check, CHEAP):
        with meanwhile(*(partial(rig.write_small, 20, writer) for writer in range(1, 7))):
            rig.write_small(20)
    with rig.phase("shutdown and restart", check, CHEAP):
        for member in members:
            rig.stop(member)
            rig.start(member)
            rig.write_small(5)
    with rig.phase("kill -9 and restart", check, CHEAP):
        for member in rig.random.choices(members, k=2):
            kill_under_load(rig, member)
    with rig.phase("format changes", check, CHEAP // 2):
        change_formats(rig, check)
    with rig.phase("checkpoints", check, CHEAP // 2):
        rig.write_large(20, groups=6)
    with rig.phase("large batches", check):
        for size_bytes in (100_000, 100_000, 0):
            revision = rig.write(PREFIX + b"batch", 110, size_bytes)
    with rig.phase("compaction and defragmentation", check):
        rig.compact(revision)
        rig.request(rig.leader(), lambda client: client.defragment())
        rig.write_small(10)
    with rig.phase("segment recycling", check):
        # The first segment is reused as the third or fourth, after the spare ones.
        for _ in range(3):
            write_until_segment_released(rig)
    rig.explore()


def kill_under_load(rig: Rig, member: Member) -> None:
    with meanwhile(partial(rig.write_small, 30, through=member)):
        time.sleep(rig.random.uniform(0, 0.1))
        member.kill()
        rig.start(member)


def change_formats(rig: Rig, check: ClusterCheck) -> None:
    def run_format(member: Member, *words: str):
        return martlet("format", *words, f"--endpoints={member.url}", status=None)

    def has_format_2(member: Member) -> bool:
        return wait_until(lambda: run_format(member).stdout, "the format", SECONDS).startswith("format 2")

    for number in "12":
        wait_until(lambda number=number: run_format(rig.leader(), number).returncode == 0, f"format {number}", SECONDS)
        rig.write_small(10)
    check.promises.append(Promise(rig.now, "the format is 2", has_format_2))
    rig.write_large(1)


def without_fsync(rig: Rig) -> None:
    # The store is durable before the flag is set, so that a loss shows in the keys and not as a refusal to start.
    [member] = rig.create_cluster(1)
    rig.start()
    rig.write_small(5)
    rig.stop(member)
    member.flags.append("--unsafe-no-fsync")
    rig.start()
    with rig.phase("writes without fsync", ClusterCheck()):
        rig.write_small(20)
    rig.explore(1)


def two_disks(rig: Rig) -> None:
    [member] = rig.create_cluster(1, f"--wal-dir={rig.create_host('wal').root}/wal")
    with rig.phase("bootstrap", ClusterCheck(), CHEAP):
        rig.start()
        rig.write_small(3)
    with rig.phase("restart", ClusterCheck(), CHEAP):
        rig.stop(member)
        rig.start()
        rig.write_small(3)
    with rig.phase("checkpoints", ClusterCheck(), CHEAP // 2):
        rig.write_large(25, groups=25)
    rig.explore()


def delayed(rig: Rig) -> None:
    # A follower saves late only while the quorum responds within 4 ms, which these disks do only on a slow clock.
    members = rig.create_cluster(3)
    environment = rig.job.preloading("slow_clock")
    for member in members:
        member.environment = environment
        member.flags += ["--heartbeat-interval=40", "--election-timeout=200"]
    rig.start()
    for member in members:
        member.environment, member.flags = {}, list(rig.cluster.flags)  # for the restarts
    watch_all(rig)
    rig.write_small(60)
    for _ in range(10):
        before = [host.flush_count() for host in rig.hosts]
        with rig.phase("delayed saves", ClusterCheck()):
            rig.write_small(100)
        flushes = [host.flush_count() - count for host, count in zip(rig.hosts, before, strict=True)]
        if min(flushes) < 0.8 * max(flushes):
            return rig.explore()
        rig.phases.clear()
    raise AssertionError(f"no follower delayed its saves: the members' disks had {flushes} flushes")


def staggered(rig: Rig) -> None:
    rig.create_cluster(3)
    rig.start()
    for role, choose in (("leader", rig.leader), ("follower", rig.follower)):
        watch_all(rig)
        rig.write_small(40)
        victim = choose()
        with rig.phase(f"a {role} fails first", ClusterCheck()):
            with meanwhile(partial(rig.write_small, 60)):
                time.sleep(rig.random.uniform(0, 0.1))
                rig.reboot(victim)
            rig.start(victim)
            rig.write_small(10)
    rig.explore()


def leave_behind(rig: Rig) -> Member:
    """Creates three members, and returns one that is down and will need a snapshot."""
    rig.create_cluster(3)
    rig.start()
    rig.write_small(40)
    rig.reboot(victim := rig.follower())
    write_until_segment_released(rig)
    return victim


def snapshot(rig: Rig) -> None:
    victim = leave_behind(rig)
    with rig.phase("snapshot installation", ClusterCheck()):
        with meanwhile(partial(rig.write_small, 10, through=rig.leader())):
            rig.start(victim)
        rig.write_small(3)
    assert "installed a snapshot" in victim.log(), "the member caught up without a snapshot"
    rig.explore()


def membership(rig: Rig) -> None:
    first = rig.create_cluster(3)
    rig.place(new := rig.cluster.new_member())
    rig.start()
    rig.write_small(40)
    promises: list[Promise] = []

    def peer_urls(member: Member) -> dict[str, int]:
        return {each.peerURLs[0]: each.ID for each in rig.request(member, lambda client: client.members()).members}

    def change(request: Callable, through: Member, is_done: Callable[[], bool]) -> None:
        """Repeats the request, whose earlier attempt may have succeeded without a response."""
        def attempt() -> bool:
            try:
                return bool(request(rig.cluster.client(through)))
            except grpc.RpcError:
                return is_done()
        wait_until(attempt, "the membership changes", SECONDS)

    with rig.phase("member add", ClusterCheck(False, first, promises=promises)):
        change(lambda client: client.member_add(new.peer_url), first[0], lambda: new.peer_url in peer_urls(first[0]))
        promises.append(Promise(rig.now, "a member was added", lambda member: new.peer_url in peer_urls(member)))
        rig.write_small(3)
    rig.cluster.members.append(new)
    new.initial_cluster = rig.cluster.initial_cluster()
    with rig.phase("first start of the added member", ClusterCheck(False, promises=promises)):
        rig.start(new)
        rig.write_small(10)
    old = rig.random.choice(first)
    old_id = peer_urls(new)[old.peer_url]
    with rig.phase("member remove", ClusterCheck(False, removed=old, promises=promises)):
        change(lambda client: client.member_remove(old_id), new, lambda: old.peer_url not in peer_urls(new))
        promises.append(Promise(rig.now, "a member was removed", lambda member: old.peer_url not in peer_urls(member)))
        rig.write_small(3, through=new)
    rig.explore()


def run_etcd_first(rig: Rig, size: int) -> list[Member]:
    """Creates stopped members with etcd's data, whose next start is an in-place migration."""
    members = rig.create_cluster(size)
    for member in members:
        member.executable, member.flags = tool("etcd-3.5"), []
    rig.start()
    rig.write_small(60)
    rig.write_large(2)
    for member in members:
        rig.stop(member)
        member.executable, member.flags = binary(), list(rig.cluster.flags)
    return members


def migration(rig: Rig, size: int) -> None:
    run_etcd_first(rig, size)
    with rig.phase("migration", ClusterCheck(majority_first=False)):
        rig.start()
        rig.write_small(3)
    rig.explore()
