"""checks.py: what the manual promises after every step. Each promise has the number of its kind.

    1   Every acknowledged write is readable, unless no backup held it, or a command named its loss before asking.
    2   What the operator has configured is in force on every member, or `martlet status` says that it is not.
    3   Current applications connect, retired keys get nothing, and no plain value reaches an encrypted bucket.
    4   Exit status 0 and "healthy" were true, and the commands work where the manual says so.

Belongs here: observations from outside. Never here: the fixes that `martlet status` prints (advice.py).
"""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import replace

from offsite import PLACE

from .applications import Application, Identity, can_read
from .hosts import Host
from .world import Point, Retired, World

BACKUP_FINDINGS = {"archive", "no-backups"}


def check_all(world: World) -> None:
    check_members(world)
    check_writes(world)
    check_settings(world)
    check_backups(world)
    check_applications(world)
    check_retired_keys(world)


def check_members(world: World) -> None:
    def problem() -> str | None:
        status = world.document(world.up()[0], "status")
        working = {member["name"]: member["working"] for member in status["members"]}
        voters = [member["name"] for member in status["members"] if member["role"] in ("leader", "follower", "voter")]
        spare = sum(host.name in voters for host in world.up()) - (len(voters) // 2 + 1)
        is_voter_down = any(host.name in voters for host in world.down())
        if working != {host.name: host.is_up for host in world.members} or not status["leader"]:
            return f"The hosts that run are {[host.name for host in world.up()]}, but it says: {json.dumps(status)}"
        if status["tolerated_failures"] > spare or (status["state"] == "healthy" and is_voter_down):
            return f"It says: {status['verdict']}"
        if len(world.members) >= 3 and not world.down() and status["tolerated_failures"] < 1:
            return f"Three members run, but it says: {status['verdict']} {status['findings']}"
        return None
    world.expect("4: status shows the members that the commands have added, as they are", problem, is_fatal=True)


def contents(world: World, host: Host) -> dict[bytes, bytes]:
    found = {}

    def read() -> None:
        with world.administrator(host) as client:
            found.update((each.key, each.value) for each in client.prefix(b"/data/").kvs)
    world.expect("1: every member that runs serves reads", read, is_fatal=True)
    return found


def check_writes(world: World) -> None:
    key, value = f"/data/{len(world.written)}".encode(), world.random.randbytes(24).hex().encode()
    host = world.any_member()

    def write() -> None:
        with world.source.client() if world.role == "following" else world.administrator(host) as client:
            revision = client.put(key, value).header.revision
        if revision <= world.revision:
            world.fail("1: revisions grow, also across restores", f"{revision} follows {world.revision}.")
        world.revision = revision
    world.expect("1: every member that runs accepts writes", write, is_fatal=True)
    world.lines.append(f"{host.name}$ etcdctl put {key.decode()} VALUE    # revision {world.revision}")
    world.data[key] = world.written[key] = value
    if world.recovery_keys:
        world.secrets.append(value)
    if world.role == "forwarding":
        with world.source.client() as client:
            if {each.key: each.value for each in client.prefix(b"/data/").kvs} != world.data:
                world.fail("1: etcd has every write until the promotion", key, is_fatal=True)
    for host in world.up():
        if differing := set(contents(world, host).items()) ^ set(world.data.items()):
            world.fail("1: every member has exactly the acknowledged writes", (host.name, differing), is_fatal=True)


def check_restored(world: World, found: dict[bytes, bytes], said: str | None) -> None:
    """The newest state has the last cluster's writes that a backup held, and `said` names the timelines of the rest."""
    lost = {key: timeline for key, timeline in world.held.items() if key not in found}
    if recent := lost.keys() & world.data.keys():
        world.fail("1: a restore returns the cluster that was lost, and no replaced one", f"{recent}\n{said}")
    if said is not None and set(lost.values()) - set(re.findall(r"--timeline=(\w+)", said)):
        world.fail("1: a restore names the timelines whose writes it lacks, before it asks", f"{lost}\n{said}")
    if invented := set(found.items()) - set(world.written.items()):
        world.fail("1: a restore returns only what was written", invented)


def is_reported(world: World, identifiers: set[str]) -> bool:
    return any(finding["id"] in identifiers for finding in world.findings())


def is_named(world: World, name: str) -> bool:
    return any(name in " ".join([finding["summary"], *finding["evidence"]]) for finding in world.findings())


def check_settings(world: World) -> None:
    def differences() -> object:
        listing = world.document(world.any_member(), "config", "list")
        actual = {each["name"]: each["value"] for each in listing["settings"] if each["origin"] == "cluster"}
        source = actual.pop("standby-of", "off")
        wrong = dict(set(actual.items()) ^ set(world.settings.items()))
        if source != (world.source.url if world.has_source else "off"):
            wrong["standby-of"] = source
        if bool(listing["recovery_key"]) != bool(world.recovery_keys):
            wrong["recovery key"] = listing["recovery_key"]
        if wrong and all(name.startswith("backup-") for name in wrong) and is_reported(world, BACKUP_FINDINGS):
            return None
        return wrong and f"The operator has set {world.settings}, but the cluster has {actual}: {wrong}"

    def other_quotas() -> list[str]:
        expected = int(world.settings["quota-backend-bytes"].removesuffix("GiB")) << 30
        return [each["name"] for each in world.document(world.up()[0], "status")["members"]
                if each["working"] and each["quota_bytes"] != expected]

    def lacking(name: str) -> list[str]:
        hosts = [host.name for host in world.up() if not is_admitted(Identity.read(host.pki, "admin"), host, name=name)]
        return [] if hosts and is_named(world, name) else hosts

    world.expect("2: the settings are those that the operator has made", differences)
    if "quota-backend-bytes" in world.settings:
        world.expect("2: every member has the quota", other_quotas)
    for name in world.names:
        origin = "the first member" if world.revision < 10**9 else "a restored cluster"
        world.expect(f"2: members have the names from --san after {origin}", lambda name=name: lacking(name),
                     world.options.patience / 3)


def check_backups(world: World) -> None:
    if "backup-s3" in world.settings and not world.is_paused:
        world.expect("2: the last write reaches the bucket", lambda: missing_backup(world), is_fatal=True)
    if "backup-keep" in world.settings and not world.knows_lifecycle_rule and not world.is_paused:
        world.expect("2: the bucket keeps as many scheduled backups as were asked for",
                     lambda: scheduled_backups(world)[int(world.settings["backup-keep"]) + 1:], 10)
    if plain := [upload.name for upload in list(world.store.received)
                 if any(secret in upload.body for secret in [*world.secrets, b"PRIVATE KEY", b"AGE-SECRET-KEY"])]:
        world.fail("3: no plain value or key reaches the bucket", plain)


def missing_backup(world: World) -> str | None:
    """Notes the timeline that holds the writes, once the bucket has the last one."""
    host, variables = world.any_member(), world.store.variables()
    if "backup-continuous" not in world.settings:
        names = [name for name in scheduled_backups(world) if int(name.split("-")[3]) >= world.revision]
        if not names:
            return f"No scheduled backup has revision {world.revision}."
        timeline = timeline_of(names[-1])
    else:
        # `backup check` needs every member.
        state = (world.document(host, "backup", "list", PLACE, variables=variables)["default_restore"] if world.down()
                 else world.document(host, "backup", "check", "--wait=5s", variables=variables))
        if not state or state["revision"] < world.revision:
            return f"A restore would not return revision {world.revision}, but {state}."
        timeline = state["timeline"]
        world.points.append(Point(world.revision, dict(world.data), dict(world.settings), world.backup_changes))
    world.held = dict.fromkeys(world.data, timeline) | world.held
    return None


def scheduled_backups(world: World) -> list[str]:
    """The name of one has the cluster's ID, the time and the revision."""
    cluster = world.document(world.up()[0], "status")["cluster_id"]
    return [name for name in list(world.store.objects) if re.search(rf"/martlet-0*{cluster}-", name)]


def timeline_of(backup: str) -> str:
    """It is a digest of the incarnation, with which the name ends."""
    incarnation = int.from_bytes(int(backup.split("-")[4].partition(".")[0], 16).to_bytes(8), signed=True)
    digest = hashlib.sha256(f"timeline {incarnation}".encode()).digest()
    return f"{int.from_bytes(digest[:8], 'big') | 1 << 63:016x}"


def is_admitted(identity: Identity, host: Host, key: bytes = b"/data/0", name: str | None = None) -> bool:
    with identity.connect(host, name) as client:
        return can_read(client, key)


def check_applications(world: World) -> None:
    for application in world.applications:
        if world.days_left(application.stored) > 0:
            world.expect("3: every member serves an application with current files", lambda each=application: [
                f"{host.name} refuses {each.folder}" for host in world.up()
                if not is_admitted(each.stored, host, each.key)])
        check_connection(world, application)


def check_connection(world: World, application: Application) -> None:
    """An application is served with the files that it has loaded, and is named while it could not reconnect."""
    def is_served() -> bool:
        return application.is_served(world.any_member())

    def unnamed() -> str | None:
        is_unnamed = is_served() and not is_named(world, application.name)
        return f"It does not name {application.name}: {world.findings()}" if is_unnamed else None

    days, seconds = world.days_left(application.loaded), world.options.patience / 3
    if any(each.identity == application.loaded for each in world.retired):
        world.expect("4: status names a client that is connected with a certificate of a former CA", unnamed, seconds)
    elif days < 9:
        world.expect("4: status names a client that is connected with a certificate near its end", unnamed, seconds)
    elif application.loaded.ca == application.stored.ca or world.is_rotating:
        world.expect("3: a running application is served", lambda: not is_served() and application.name)


def check_retired_keys(world: World) -> None:
    names = {application.name for application in world.applications} if world.has_users else set()
    usurpers = [Retired("a withdrawn key whose name was issued again", each.stored, each.key, each.connection)
                for each in world.withdrawn if each.name in names]
    # An attempt with a certificate near its end would be a finding that the operator cannot remove.
    for retired in [each for each in world.retired + usurpers if world.days_left(each.identity) > 14]:
        world.expect(f"3: {retired.kind} gets nothing", lambda retired=retired: access_of(world, retired),
                     world.options.patience / 6)


def access_of(world: World, retired: Retired) -> str | None:
    """The holder of a retired key knows all certificates, because they are public."""
    if retired.connection and can_read(retired.connection, retired.key):
        return "Its open connection can still read."
    certificates = [retired.identity.certificate]
    if retired.successor and retired.successor.exists():
        certificates.append(retired.successor.read_bytes())
    for host in world.up():
        for certificate in certificates:
            identity = replace(retired.identity, ca=(host.pki / "ca.pem").read_bytes(), certificate=certificate)
            if is_admitted(identity, host, retired.key):
                own = certificate == retired.identity.certificate
                return f"{host.name} lets it read with {'its certificate' if own else retired.successor}."
    return None
