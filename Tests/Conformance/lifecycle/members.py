"""members.py: the actions that add, restart, upgrade and remove hosts.

Belongs here: the manual's steps for them. Never here: the loss of a quorum (disasters.py).
"""

from __future__ import annotations

import re
import shlex
import shutil

from .applications import can_read
from .catalog import ALL_UP, THREE, UPGRADED, Need, action
from .hosts import Host
from .source import Source
from .world import World

ONE_DOWN = Need(lambda world: world.down(), "lose-host")


def invitation(world: World) -> list[str]:
    [command] = re.findall(r"martlet (join .*)", world.must(world.any_member(), "token", "create").stdout)
    return shlex.split(command)


def add_host(world: World, *flags: str) -> None:
    words, host = invitation(world), world.new_host()
    first = world.members[0]
    if len(world.members) == 1 and not world.outdated() and world.chooses("early-join", 0.3):
        world.stop(first, is_graceful=True)
        world.lines.append(f"{first.name}$ martlet &")
        first.launch()
    world.require(world.attempt(host, *words, *host.flags(is_joining=True), *flags))
    world.members.append(host)
    world.start(host)


def empty_data_directory(world: World, host: Host) -> None:
    world.lines.append(f"{host.name}$ rm -r {host.data}")
    shutil.rmtree(host.data)


def create_cluster(world: World, host: Host, *more: str) -> None:
    flags = [*(f"--san={name}" for name in world.names), *more]
    world.require(world.attempt(host, "cluster", "create", *host.flags(), *flags, "--yes"))
    world.members = [host]
    world.start(host)


@action(Need(lambda world: not world.members), weight=0)
def create(world: World) -> None:
    is_current = world.release == world.options.release
    if is_current and world.chooses("san"):
        world.names = ["etcd.example.test"]
    host, flags = world.new_host(), []
    if is_current and world.chooses("from-etcd"):
        world.source, world.has_source, world.role = Source(world.site), True, "following"
        world.source.start()
        flags = [f"--standby-of={world.source.url}", f"--address={host.address}:2379"]
    create_cluster(world, host, *flags)
    if is_current:
        invitation(world)


@action(Need(lambda world: len(world.members) < 4), ALL_UP)
def join(world: World) -> None:
    add_host(world)
    if len(world.members) == 2 and world.random.random() < 0.7:
        add_host(world)


@action(THREE, ALL_UP)
def lose_host(world: World) -> None:
    world.stop(world.any_member())


@action(ONE_DOWN, weight=0.3)
def return_host(world: World) -> None:
    """The host has its disk, or it has lost only its data directory."""
    for host in world.down():
        host.renew_addresses()
        if world.random.random() < 0.3:
            empty_data_directory(world, host)
        world.start(host)


@action(UPGRADED, ONE_DOWN)
def replace(world: World, has_own_keys: bool = True) -> None:
    [dead] = world.down()
    world.keep_disk(dead, is_listed=has_own_keys and world.lists_all_keys())
    add_host(world, f"--replace={dead.name}")
    world.members.remove(dead)
    world.departed.append(dead)


@action(UPGRADED, THREE, weight=0.7)
def remove(world: World) -> None:
    host = (world.down() or [world.any_member()])[0]
    [member] = [each for each in world.document(world.any_member(), "status")["members"] if each["name"] == host.name]
    world.keep_disk(host, is_listed=world.lists_all_keys())
    world.stop(host, is_graceful=True)
    world.etcdctl("member", "remove", member["id"])
    world.members.remove(host)
    world.departed.append(host)


def expect_outsider(world: World, host: Host, what: str) -> None:
    """Runs a host that is no member until it exits, or for three seconds."""
    def runs_unserved() -> bool:
        with world.administrator(host) as client:
            client.seconds = 1
            if can_read(client, b"/data/0"):
                world.fail(f"3: {what} does not serve", f"{host.name} has served a linearizable read.", is_fatal=True)
        return host.member.status is None
    world.lines.append(f"{host.name}$ martlet &")
    host.launch()
    world.wait(runs_unserved, 3)
    world.stop(host)


@action(Need(lambda world: world.departed, "replace"), weight=0.7)
def return_departed(world: World) -> None:
    expect_outsider(world, world.departed.pop(), "a host that was removed")


@action()
def reboot(world: World) -> None:
    """Reboots one host or all, with or without a clean shutdown."""
    hosts = world.up() if world.random.random() < 0.3 else [world.any_member()]
    world.stop(*hosts, is_graceful=world.random.random() < 0.5)
    for host in hosts:
        host.renew_addresses()
    world.start(*hosts)


@action(Need(lambda world: world.outdated()), ALL_UP)
def upgrade(world: World) -> None:
    """Upgrades one member, or all the remaining ones."""
    world.release = world.options.release
    for host in world.outdated()[:world.random.choice([1, 4])]:
        world.stop(host, is_graceful=True)
        world.note(f"{host.name} gets the new release.")
        host.release = world.release
        world.start(host)
    for application in world.applications:
        application.release = world.release


def finish_upgrade(world: World) -> None:
    while world.outdated():
        upgrade(world)


@action(weight=0.3)
def image(world: World) -> None:
    host, path = world.any_member(), world.new_file("image")
    world.lines.append(f"{host.name}$ cp -a {host.folder} {path}")
    host.save_image(path)
    world.images, world.imaged_members = [(host, path)], list(world.members)


IMAGE = Need(lambda world: any(host in world.members for host, _ in world.images), "image")


@action(UPGRADED, THREE, ALL_UP, IMAGE, weight=0.7)
def revert(world: World) -> None:
    """A host returns to its disk image. It rejoins, unless it has a retired key or knows no other member."""
    host, path = world.images.pop()
    key = (host.pki / "member.key").read_bytes(), (host.pki / "ca.pem").read_bytes()
    world.stop(host)
    world.lines.append(f"{host.name}$ rm -r {host.folder}; cp -a {path} {host.folder}; martlet &")
    host.load_image(path, host)
    is_retired = key != ((host.pki / "member.key").read_bytes(), (host.pki / "ca.pem").read_bytes())
    host.launch()
    world.wait(lambda: host.member.status is None and not host.is_ready(), 3)
    world.stop(host)
    if is_retired or not any(each in world.imaged_members for each in world.up()):
        replace(world, has_own_keys=not is_retired)
    else:
        empty_data_directory(world, host)
        world.start(host)


@action(UPGRADED, ALL_UP, IMAGE, weight=0.5)
def clone(world: World) -> None:
    """A host is made from a member's image, and runs the command from a new token. That may fail."""
    [(origin, path)] = world.images
    host = world.new_host(is_plain=True)
    world.lines.append(f"{host.name}$ cp -a {path} {host.folder}")
    host.load_image(path, origin)
    if world.run(host, *invitation(world), f"--dir={host.folder}").returncode == 0:
        world.lines.append(f"{host.name}$ martlet &")
        host.launch()
        world.wait(lambda: host.member.status is None and not host.is_ready())
        if host.is_ready():
            world.members.append(host)
            return
        world.fail("4: a host is a member after its join has succeeded", f"{host.name} does not serve.")
    host.halt()
    shutil.rmtree(host.folder)


@action(Need(lambda world: not world.kills_next), weight=2)
def kill(world: World) -> None:
    world.note("The next command that can be repeated will be killed.")
    world.kills_next = True
