"""backups.py: the actions that change settings, set up backups, and test them.

Belongs here: the manual's steps for them. Never here: restores that replace the cluster (disasters.py).
"""

from __future__ import annotations

import re
import shutil

from managed_hosts import Done
from offsite import PLACE

from .catalog import ALL_UP, BUCKET, ENCRYPTED, RESUMED, UPGRADED, Need, action
from .checks import check_restored, contents
from .hosts import Host
from .world import Point, World

CHOICES = {"quota-backend-bytes": ["3GiB", "4GiB"], "auto-compaction-retention": ["2h", "6h"]}


def assignments(settings: dict[str, str]) -> list[str]:
    return [f"{name}={value}" for name, value in settings.items()]


@action()
def settings(world: World) -> None:
    name = world.random.choice(sorted(CHOICES))
    if name in world.settings and world.random.random() < 0.3:
        world.require(world.attempt(world.any_member(), "config", "unset", name, "--yes"))
        del world.settings[name]
    else:
        change = {name: world.random.choice(CHOICES[name])}
        world.require(world.attempt(world.any_member(), "config", "set", *assignments(change), "--yes"))
        world.settings |= change


def unlocks(world: World, done: Done) -> bool:
    """Whether a command has refused a write-once bucket, which the operator then unlocks."""
    if not done.returncode or world.store.kind != "write-once-bucket" or "write-once" not in done.stderr:
        return False
    world.note("The operator unlocks the bucket, because it was refused.")
    world.store.kind = "bucket"
    return True


def new_recovery_key(world: World) -> None:
    words = ["backup", "encrypt", *(["--rotate"] if world.recovery_keys else [])]
    done = world.run(world.any_member(), *words)
    if unlocks(world, done):
        done = world.run(world.any_member(), *words)
    world.require(done)
    world.recovery_keys.append(world.new_file("recovery-key"))
    world.recovery_keys[-1].write_text(done.stdout)
    world.lines[-1] += f" >{world.recovery_keys[-1]}"
    world.backup_changes += 1


@action(Need(lambda world: not world.recovery_keys), ALL_UP, RESUMED)
def encrypt(world: World) -> None:
    new_recovery_key(world)
    # The plain backups stay, but a restore with a key no longer reads them.
    world.points = [point for point in world.points if point.file]
    world.held.clear()


@action(ALL_UP, RESUMED, ENCRYPTED, weight=0.7)
def rotate_recovery_key(world: World) -> None:
    new_recovery_key(world)


# Release 0.11.0 cannot use the other kinds of bucket.
@action(Need(lambda world: "backup-s3" not in world.settings), ALL_UP, RESUMED,
        Need(lambda world: world.store.kind == "bucket" or not world.outdated(), "upgrade"))
def bucket(world: World) -> None:
    change = {"backup-s3": f"{PLACE}/", "backup-continuous": "true", "backup-rpo": "1s", "backup-retention": "30d"}
    if world.chooses("scheduled-only", 0.5):
        change = {"backup-s3": f"{PLACE}/", "backup-interval": "1s"}
    if world.chooses("backup-keep"):
        change |= {"backup-interval": "1s", "backup-keep": "2"}
    words = ["config", "set", *assignments(change), "--send-credentials", "--yes"]
    done = world.attempt(world.any_member(), *words, variables=world.store.variables())
    if unlocks(world, done):
        done = world.run(world.any_member(), *words, variables=world.store.variables())
    world.require(done)
    world.settings |= change
    world.knows_lifecycle_rule = bool(world.outdated()) or bool(re.search("(?i)life-?cycle", done.stdout + done.stderr))
    world.backup_changes += 1


@action(ALL_UP, RESUMED, BUCKET, weight=0.7)
def credentials(world: World) -> None:
    """The members get a new access key, and the former one is revoked."""
    former, world.store.key = world.store.key, world.store.new_key("writer")
    world.require(world.attempt(world.any_member(), "config", "set", f"backup-s3={PLACE}", "--send-credentials",
                                "--yes", variables=world.store.variables()))
    world.note(f"The access key {former} is revoked.")
    world.store.keys.remove(former)
    world.backup_changes += 1


@action(Need(lambda world: world.is_paused), ALL_UP)
def resume(world: World) -> None:
    flags = ["--send-credentials"] if world.needs_credentials else []
    world.must(world.any_member(), "backup", "resume", "--yes", *flags, variables=world.store.variables())
    world.is_paused = world.needs_credentials = False


@action(weight=0.5)
def snapshot(world: World) -> None:
    file = world.new_file("snapshot")
    world.must(world.any_member(), "snapshot", "save", file)
    world.points.append(Point(world.revision, dict(world.data), dict(world.settings), world.backup_changes, file))


def restore_words(world: World, host: Host, mode: str) -> list[str]:
    return ["cluster", "restore", f"--from={PLACE}", f"--recovery-key-file={world.recovery_keys[-1]}", mode,
            *host.flags()]


@action(UPGRADED, ENCRYPTED, BUCKET, RESUMED)
def rehearse(world: World) -> None:
    """A copy has the data, and writes nothing to the bucket, whichever of the manual's endings the operator chooses."""
    host, key = world.new_host(), world.store.new_key("rehearsal")
    variables = world.store.variables(key)
    world.require(world.attempt(host, *restore_words(world, host, "--copy"), "--yes", variables=variables))
    if world.chooses("rehearsal-with-flags"):
        world.note(f"{host.name} has the bucket and an access key in its flags.")
        host.environment = host.environment | variables | {"ETCD_MARTLET_BACKUP_S3": PLACE,
                                                           "ETCD_MARTLET_BACKUP_CONTINUOUS": "true"}
    world.start(host)
    check_restored(world, contents(world, host), None)
    if world.random.random() < 0.7:
        world.must(host, "backup", "encrypt", "--off", "--yes")
        world.run(host, "backup", "off")
    else:
        world.must(host, "backup", "encrypt", "--rotate")

    def uploads() -> list[str]:
        return [upload.name for upload in world.store.received if upload.key == key]
    world.wait(lambda: not uploads(), 2)
    world.stop(host)
    shutil.rmtree(host.folder)
    if uploads():
        world.fail("3: a rehearsal writes nothing to the bucket", uploads(), is_fatal=True)


@action(UPGRADED, ENCRYPTED, BUCKET, RESUMED, weight=0.7)
def verify(world: World) -> None:
    """The command succeeds exactly if the key would restore the cluster, on a member and on any other host."""
    host = world.any_member() if world.random.random() < 0.6 else world.new_host(is_plain=True)
    key = world.recovery_keys[-1]
    if world.chooses("wrong-recovery-key"):
        unrelated = world.new_file("unrelated-key")
        unrelated.write_text(world.must(host, "backup", "keygen").stdout)
        key = world.random.choice([unrelated, *world.recovery_keys[:-1]])
    done = world.run(host, "backup", "verify", PLACE, f"--recovery-key-file={key}", variables=world.store.variables())
    if key == world.recovery_keys[-1]:
        world.require(done)
    elif done.returncode == 0:
        world.fail("4: backups are verified only with a key that restores them", done.stdout)
