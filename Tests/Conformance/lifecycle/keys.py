"""keys.py: the actions that issue, renew, withdraw and rotate certificates, and the passing of months.

Belongs here: the manual's steps for them, and which keys they retire. Never here: trying those keys (checks.py).
"""

from __future__ import annotations

import math
import time
from functools import cache
from pathlib import Path
from subprocess import run

from managed_hosts import DAY, Done

from .applications import Application, Identity
from .backups import credentials, new_recovery_key, resume
from .catalog import ALL_UP, APPLICATION, PRIMARY, UPGRADED, Need, action
from .checks import check_members
from .hosts import Host
from .members import finish_upgrade
from .world import Retired, World

NAMES = ("shop", "till")
UPGRADING = Need(lambda world: world.release == world.options.release, "upgrade")


@cache
def has_flag(release: Path, command: str, flag: str) -> bool:
    return flag in run([release, "ca", command, "--help"], capture_output=True, text=True).stdout


def unable(world: World, host: Host, command: str) -> tuple[list[Host], list[str]]:
    """The members that cannot confirm a command, and the flag that shortens its wait for them."""
    hosts = world.down() + world.outdated()
    return hosts, ["--wait=3s"] if hosts and has_flag(host.release, command, "--wait") else []


def maybe_lose_member(world: World) -> None:
    if len(world.members) >= 3 and not world.down() and not world.outdated() and world.chooses("member-down"):
        world.stop(world.any_member())
        check_members(world)


def expect_named(world: World, done: Done, hosts: list[Host]) -> None:
    if done.returncode == 0 or not any(host.name in done.stdout + done.stderr for host in hosts):
        world.fail(f"4: martlet ca {done.args[1]} fails, and names a member that has not confirmed",
                   done.stdout + done.stderr)


def upgraded_member(world: World) -> Host:
    return world.random.choice([host for host in world.up() if host not in world.outdated()] or world.up())


def add_users(world: World) -> None:
    world.etcdctl("user", "add", "root", "--no-password")
    world.etcdctl("user", "grant-role", "root", "root")
    for name in [application.name for application in world.applications]:
        world.etcdctl("role", "add", name)
        world.etcdctl("role", "grant-permission", name, "readwrite", f"/{name}/", "--prefix")
        world.etcdctl("user", "add", name, "--no-password")
        world.etcdctl("user", "grant-role", name, name)
    world.etcdctl("auth", "enable")


@action(Need(lambda world: not world.has_users), PRIMARY)
def enable_auth(world: World) -> None:
    add_users(world)
    world.has_users = True


def issue_to(world: World, name: str) -> None:
    host, folder = world.any_member(), world.new_file(name)
    words = ["ca", "issue", name, f"--out={folder}", *world.random.choice([[], ["--ttl=100d"], ["--ttl=100d"]])]
    if world.has_users:
        words.append(f"--prefix=/{name}/")
    done = world.run(host, *words)
    is_taken = any(each.name == name and world.days_left(each.stored) > 0 for each in world.withdrawn)
    if done.returncode and is_taken and has_flag(host.release, "withdraw", "--now"):
        lock_out(world, name)
        done = world.run(host, *words)
    world.require(done)
    reloads, has_timer = not world.chooses("no-reload"), not world.chooses("no-timer", 0.5)
    world.note(f"{name} {'reloads' if reloads else 'never reloads'} its files, "
               f"and has {'a' if has_timer else 'no'} daily renewal.")
    world.applications.append(Application(name, folder, host, reloads, has_timer))
    world.applications[-1].restart(world.shuffled_members())


@action(Need(lambda world: len(world.applications) < len(NAMES)), weight=1.5)
def issue(world: World) -> None:
    free = [name for name in NAMES if all(each.name != name for each in world.applications)]
    issue_to(world, free[0])


def renew_folder(world: World, application: Application) -> None:
    """An expired certificate cannot be renewed."""
    if world.days_left(application.stored) <= 0:
        return
    known = (application.folder / "env").read_text()
    has_moved = not any(f"//{host.address}:" in known for host in world.up())
    flags = [f"--endpoints=https://{world.any_member().address}:2379"] if has_moved else []
    world.must(application, "ca", "renew", application.folder, *flags)
    application.stored = Identity.read(application.folder, "client")
    if application.reloads:
        application.restart(world.shuffled_members())


@action(APPLICATION, weight=0.5)
def renew(world: World) -> None:
    renew_folder(world, world.random.choice(world.applications))


def withdraw_from(world: World, application: Application) -> None:
    """Lets the key work on, which a release without --overlap does by default."""
    flags = ["--overlap=90d"] if has_flag(world.options.release, "withdraw", "--overlap") else []
    world.must(world.any_member(), "ca", "withdraw", application.name, *flags)
    world.applications.remove(application)
    world.withdrawn.append(application)


@action(UPGRADED, ALL_UP, APPLICATION)
def withdraw(world: World) -> None:
    """The operator may delete the user too, and may give the application a new key at once."""
    application = world.random.choice(world.applications)
    withdraw_from(world, application)
    if world.has_users and world.random.random() < 0.5:
        world.etcdctl("user", "delete", application.name)
    if world.random.random() < 0.5:
        issue_to(world, application.name)


def lock_out(world: World, name: str) -> None:
    host = upgraded_member(world)
    missing, flags = unable(world, host, "withdraw")
    done = world.run(host, "ca", "withdraw", name, "--now", *flags)
    if missing:
        expect_named(world, done, missing)
        # The operator has been told that the key may still work, and repeats the command once all can confirm it.
        world.start(*world.down())
        finish_upgrade(world)
        done = world.run(host, "ca", "withdraw", name, "--now")
    world.require(done)
    for group in (world.applications, world.withdrawn):
        for each in [each for each in group if each.name == name]:
            group.remove(each)
            world.retired.append(Retired("a key that was locked out", each.stored, each.key, each.connection))


@action(Need(lambda world: has_flag(world.options.release, "withdraw", "--now")), UPGRADING, APPLICATION)
def withdraw_now(world: World) -> None:
    maybe_lose_member(world)
    lock_out(world, world.random.choice(world.applications).name)


def copy_member_keys(world: World) -> None:
    """Keeps what a copy of the members' disks would have before a rotation."""
    if not world.old_ca:
        world.old_ca = world.new_file("old-ca")
        world.old_ca.write_bytes((world.up()[0].pki / "ca.pem").read_bytes())
        world.copied = [Retired(f"a key in {stem}.key from before a rotation", Identity.read(host.pki, stem),
                                successor=host.pki / f"{stem}.pem")
                        for host in world.members for stem in ("member", "admin")]


@action(Need(lambda world: not world.is_rotating), UPGRADING)
def begin_rotation(world: World) -> None:
    if not world.is_paused:
        maybe_lose_member(world)
    request_rotation(world)


def request_rotation(world: World) -> None:
    if world.is_paused:
        world.start(*world.down())
        resume(world)
    copy_member_keys(world)
    host = upgraded_member(world)
    missing, flags = unable(world, host, "rotate")
    done = world.attempt(host, "ca", "rotate", *flags)
    if missing:
        if not (world.recovery_keys and "--key-rotated" in done.stderr):
            expect_named(world, done, missing)
        return
    if world.recovery_keys and done.returncode and "--key-rotated" in done.stderr:
        new_recovery_key(world)
        if "backup-s3" in world.settings:
            credentials(world)
        done = world.attempt(host, "ca", "rotate", "--key-rotated")
    world.require(done)
    world.is_rotating = True


@action(UPGRADED, ALL_UP, Need(lambda world: world.is_rotating, "begin-rotation"), weight=1.5)
def finish_rotation(world: World) -> None:
    forgets = world.chooses("forgotten-restart")
    former = [each.stored for each in world.applications] + [each.loaded for each in world.applications]
    for application in list(world.applications):
        if world.days_left(application.stored) <= 0:
            withdraw_from(world, application)
            continue
        renew_folder(world, application)
        if not forgets:
            restart_application(world, application)
    host = world.any_member()
    done = world.attempt(host, "ca", "rotate", "--clients-updated")
    if "If they are gone" in done.stderr:
        world.must(host, "ca", "rotate")
        done = world.run(host, "ca", "rotate", "--clients-updated")
    if "--yes skips the question" in done.stderr:
        done = world.run(host, "ca", "rotate", "--clients-updated", stdin="yes\n")
    # If a host has left meanwhile, the command finishes, and asks for another rotation.
    state = world.document(host, "ca", "status")
    if state["rotation"] != "none" or not state["exposed_to"]:
        world.require(done)
    for identity in {*former, *(each.stored for each in world.withdrawn)}:
        if identity.is_signed_by(world.old_ca):
            world.retired.append(Retired("a certificate of a former CA", identity, b"/shop/key"))
    for application in [each for each in world.withdrawn if each.stored.is_signed_by(world.old_ca)]:
        application.disconnect()
        world.withdrawn.remove(application)
    world.retired += world.copied
    world.old_ca, world.is_rotating = None, False


def restart_application(world: World, application: Application) -> None:
    world.note(f"{application.name} restarts.")
    application.restart(world.shuffled_members())


@action(UPGRADED, ALL_UP, weight=1.5)
def months(world: World) -> None:
    """Time passes until shortly before or after the next expiry of a certificate that is in use, or for some months."""
    ends = [math.floor(world.days_left(each.loaded)) for each in world.applications]
    days = min([end for end in ends if end > 5], default=100) + world.random.choice([-5, 5])
    world.points, start = [point for point in world.points if point.file], world.days
    for application in world.withdrawn:
        application.disconnect()
    while days > 0:
        # No jump is so long that a certificate with a daily renewal would expire.
        renew_daily(world)
        jump = min(days, 90)
        days, world.days = days - jump, world.days + jump
        world.note(f"{jump} days pass.")
        world.clock.with_suffix(".new").write_text(str(world.days * DAY))
        world.clock.with_suffix(".new").replace(world.clock)
        world.expect("2: members renew their certificates after half a year", lambda: [
            f"{host.name}: {stem}.pem" for host in world.up() for stem in ("member", "admin")
            if world.days_left(Identity.read(host.pki, stem)) < 170], is_fatal=True)
        time.sleep(1)  # A member looks at its renewed files once per second, in which no further months may pass.
    renew_daily(world)
    if world.days - start >= 90 and has_flag(world.options.release, "withdraw", "--overlap"):
        world.retired += [Retired("a key whose overlap has ended", each.stored, each.key) for each in world.withdrawn]
        world.withdrawn = []
    for application in world.applications:
        if world.random.random() < 0.4:
            restart_application(world, application)


def renew_daily(world: World) -> None:
    for application in world.applications:
        if application.has_timer:
            renew_folder(world, application)
