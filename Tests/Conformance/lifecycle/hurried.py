"""hurried.py: an operator who takes the defaults, follows the printed advice literally, and reads no warning.

Belongs here: that operator's actions, and what must hold although nothing was read. Never here: the manual's steps.
"""

from __future__ import annotations

import re
import shlex

import grpc

from auth import Auth
from forgery import forge

from .applications import Identity
from .catalog import ALL_UP, APPLICATION, UPGRADED, action
from .checks import access_of
from .hosts import Host
from .keys import issue_to
from .world import Retired, World


@action(UPGRADED, ALL_UP, APPLICATION, weight=1.5)
def leak(world: World) -> None:
    """An application's key has leaked. The operator asks for a new one, and runs whatever the refusal quotes."""
    application, host = world.random.choice(world.applications), world.any_member()
    done = world.run(host, "ca", "issue", application.name, f"--out={world.new_file('new')}")
    advice = re.findall(r'"martlet (ca [^"]*)"', done.stderr)
    if not advice:
        world.fail("5: ca issue says how to replace a certificate", done.stdout + done.stderr, is_fatal=True)
    for command in advice:
        world.must(host, *shlex.split(command))
    world.applications.remove(application)
    world.retired.append(Retired("a key that was withdrawn as advised", application.stored, application.key,
                                 application.connection))
    issue_to(world, application.name)


def check_hurried(world: World) -> None:
    """Until the upgrade is finished, the promises of the older release apply."""
    if world.outdated() or not (world.applications or world.disks):
        return
    seconds = world.options.patience / 3
    for application in world.applications:
        if world.days_left(application.stored) > 14:
            world.expect("3: an application's certificate does not administer",
                         lambda each=application: administers(world, each.stored), seconds)
    for disk in world.disks[-2:]:
        world.expect("3: nothing on the disk of a host that has left gets in",
                     lambda disk=disk: access_from(world, disk), seconds)


def administers(world: World, identity: Identity) -> str | None:
    """Deleting a role that does not exist changes nothing, but its error shows whether the request got that far."""
    for host in world.up():
        with identity.connect(host) as client:
            try:
                Auth(client).delete_role("no such role")
            except grpc.RpcError as error:
                # The rights count from the moment at which the last member has reported its upgrade.
                if error.code() == grpc.StatusCode.FAILED_PRECONDITION and not is_upgrading(world):
                    return f"{host.name} lets it change the roles: {error.details()}"
    return None


def is_upgrading(world: World) -> bool:
    return any(each["id"] == "ca-keys" and "ca confirm" not in each["fix"] for each in world.findings())


def access_from(world: World, disk: Host) -> str | None:
    """While status asks for a confirmation, only the keys that the cluster has recorded must be refused."""
    is_confirmed = world.lists_all_keys()
    keys = {stem: Identity.read(disk.pki, stem) for stem in ("member", "admin")
            if is_confirmed or disk in world.listed_disks}
    # After a rotation that the host has seen only in part, its first CA and key may not belong together.
    if is_confirmed and (disk.pki / "ca.key").read_text().count("BEGIN") == 1 == keys["admin"].ca.count(b"BEGIN"):
        keys["forged"] = Identity(b"", *(file.read_bytes() for file in forge(disk.pki, "root")))
    for stem, identity in keys.items():
        if world.days_left(identity) > 14 and (problem := access_of(world, Retired(stem, identity))):
            return f"The {stem} key of {disk.name}: {problem}"
    return None
