"""disasters.py: the actions that lose a quorum or all hosts, restore the cluster, and bring a replaced one back.

Belongs here: the manual's steps for them. Never here: which writes a restore may lose (checks.py).
"""

from __future__ import annotations

import shutil
import time

from offsite import PLACE

from .applications import Identity
from .backups import rehearse, restore_words, resume
from .catalog import ALL_UP, BUCKET, ENCRYPTED, PRIMARY, RESUMED, THREE, UPGRADED, Need, action
from .checks import check_restored, contents
from .hosts import Host
from .keys import add_users, issue_to, renew_folder
from .members import create_cluster, empty_data_directory
from .world import Point, Retired, World, refusal


def points(world: World, has_file: bool) -> list[Point]:
    return [point for point in world.points if bool(point.file) == has_file
            and (point.backup_changes == world.backup_changes or "older-settings" not in world.without)]


def one_of(world: World, candidates: list[Point]) -> Point:
    point = world.random.choice(candidates)
    if point.backup_changes != world.backup_changes:
        world.used.add("older-settings")
    return point


def earlier_point(world: World) -> Point | None:
    candidates = points(world, has_file=False)[:-1]
    return one_of(world, candidates) if candidates and world.chooses("earlier-point") else None


def larger_bump(world: World, point: Point) -> str:
    """The manual asks for this if the file predates an earlier restore."""
    return f"--bump-revision={world.revision - point.revision + 10**9}"


def accept(world: World, point: Point | None, said: str = "") -> None:
    """Checks the data of the restored cluster, which then is what the operator has. Users are those of that time."""
    found = contents(world, world.members[0])
    if point and found != point.data:
        world.fail("1: a restore returns the state that was asked for", set(found.items()) ^ set(point.data.items()))
    elif not point:
        if world.held.keys() - world.data.keys():
            world.used.add("second-restore")
        check_restored(world, found, said)
    world.data, world.has_source = found, False
    if not point or "second-restore" in world.without:
        world.held = {key: timeline for key, timeline in world.held.items() if key in found}
    world.points = [each for each in world.points if each.file]
    world.departed, world.images, world.predecessor = [], [], []
    world.is_paused = "backup-s3" in world.settings
    if world.has_users and point and point.revision < world.revision:
        add_users(world)
    if world.is_paused and world.random.random() < 0.6:
        resume(world)


def restore_in_place(world: World, point: Point | None, *source: object) -> None:
    first = world.any_member()
    world.stop(*world.members, is_graceful=True)
    for host in world.members:
        empty_data_directory(world, host)
    done = world.must(first, "snapshot", "restore", *source, f"--data-dir={first.data}", f"--name={first.name}",
                      f"--initial-advertise-peer-urls={first.peer_url()}", variables=world.store.variables())
    world.start(*world.members)
    if point:
        backups = {name: value for name, value in world.settings.items() if name.startswith("backup-")}
        world.settings = point.settings | backups
    accept(world, point, done.stdout + done.stderr)


@action(PRIMARY, UPGRADED, ALL_UP, RESUMED, Need(lambda world: points(world, has_file=True), "snapshot"))
def restore_snapshot(world: World) -> None:
    point = one_of(world, points(world, has_file=True))
    flags = ["--allow-plain"] if world.recovery_keys else []
    restore_in_place(world, point, point.file, larger_bump(world, point), *flags)


@action(PRIMARY, UPGRADED, ALL_UP, BUCKET, RESUMED)
def restore_archive(world: World) -> None:
    point = earlier_point(world)
    restore_in_place(world, point, f"--from={PLACE}", *([f"--to={point.revision}"] if point else []))


@action(PRIMARY, UPGRADED, THREE, ALL_UP, RESUMED)
def lose_quorum(world: World) -> None:
    """One member survives. The other hosts return with empty data directories, or never."""
    survivor = world.any_member()
    others = [host for host in world.members if host != survivor]
    world.stop(*others)
    world.stop(survivor, is_graceful=True)
    world.require(world.attempt(survivor, "recover", f"--data-dir={survivor.data}", "--yes"))
    world.members = [survivor]
    if world.random.random() < 0.6:
        for host in others:
            empty_data_directory(world, host)
        world.members += others
    world.start(*world.members)
    accept(world, Point(world.revision, world.data, world.settings, world.backup_changes))


@action(PRIMARY, UPGRADED, ENCRYPTED, BUCKET, RESUMED, weight=2)
def lose_all(world: World) -> None:
    lost, point = world.members, earlier_point(world)
    # The backups may lack the latest host.
    world.keep_disk(lost[0], is_listed=False)
    world.stop(*world.up())
    host = world.new_host()
    words = [*restore_words(world, host, "--replace"), *([f"--to={point.revision}"] if point else [])]
    variables = world.store.variables(world.store.new_key("reader") if world.chooses("read-only-restore") else None)
    question = world.run(host, *words, stdin="no\n", variables=variables)
    said = question.stdout + question.stderr
    done = world.attempt(host, *words, "--yes", variables=variables)
    world.require(done)
    world.needs_credentials = variables != world.store.variables()
    world.backup_changes += 1  # The members store the shell's access key.
    world.members, world.names = [host], [name for name in world.names if name not in said or has_name(host, name)]
    world.start(host)
    accept(world, point, said)
    world.predecessor, world.predecessor_key = lost, world.store.key
    for application in world.applications:
        renew_folder(world, application)


def has_name(host: Host, name: str) -> bool:
    return name.encode() in Identity.read(host.pki, "member").openssl("x509", "-noout", "-text").stdout


@action(PRIMARY, UPGRADED, Need(lambda world: not world.recovery_keys and "backup-s3" not in world.settings),
        Need(lambda world: points(world, has_file=True), "snapshot"), weight=0.7)
def lose_all_and_ca(world: World) -> None:
    """A plain backup has no CA, so the cluster gets a new one, and the applications get new certificates."""
    point, former = one_of(world, points(world, has_file=True)), world.applications
    world.stop(*world.up())
    for identity in [Identity.read(world.members[0].pki, "admin"), *(each.stored for each in former)]:
        world.retired.append(Retired("a certificate of a former CA", identity, b"/shop/key"))
    for application in former + world.withdrawn:
        application.disconnect()
    host = world.new_host()
    world.must(host, "snapshot", "restore", point.file, f"--data-dir={host.folder}/default", larger_bump(world, point))
    create_cluster(world, host)
    world.applications, world.withdrawn, world.settings = [], [], dict(point.settings)
    world.old_ca, world.is_rotating, world.points = None, False, []
    accept(world, point)
    for application in former:
        issue_to(world, application.name)


@action(Need(lambda world: "backup-continuous" in world.settings or "return-without-archive" not in world.without),
        Need(lambda world: world.predecessor, "lose-all"), RESUMED, weight=1.5)
def return_cluster(world: World) -> None:
    """The hosts that were declared lost start again, and the operator follows "The lost cluster has come back"."""
    hosts, world.predecessor = world.predecessor, []
    if "backup-continuous" not in world.settings:
        world.used.add("return-without-archive")
    world.start(*hosts)
    if world.predecessor_key in world.store.keys:
        world.expect("4: a replaced cluster says so", lambda: all(
            finding["id"] != "replaced" for finding in world.findings(hosts[0])), 60 + world.options.patience)
    # The old cluster gets the time to upload last.
    running = world.up()
    world.stop(*running, is_graceful=True)
    time.sleep(2.5)
    world.stop(*hosts, is_graceful=True)
    for host in hosts:
        shutil.rmtree(host.folder)
    # The next write would hide a restore's preference for the cluster that wrote last.
    if world.random.random() < 0.5:
        rehearse(world)
    world.start(*running)
    if (done := world.run(world.any_member(), "backup", "now")).returncode:
        world.fail(refusal(done), "")
