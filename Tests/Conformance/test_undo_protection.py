"""test_undo_protection.py: the existing keys that `martlet undo` leaves alone.

Belongs here: leases, finalizers, unreadable objects, their owners, and the plans of earlier releases. Never here: a
real API server (test_undo_kubernetes.py).
"""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing

import pytest

from archives import contents
from migration import martlet, serving
from undoing import asking, fill, printed, private_plans, run, wipe  # noqa: F401

pytestmark = pytest.mark.martlet

ENCRYPTED = b"k8s:enc:aescbc:v1:key:"


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, value):
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def builtin(kind, uid, *finalizers, owner="", spec=b"", terminating=False):
    metadata = field(1, "x") + field(5, uid) + b"".join(field(14, name) for name in finalizers)
    metadata += (field(13, field(4, owner)) if owner else b"") + (field(9, field(1, 1)) if terminating else b"")
    return b"k8s\0" + field(1, field(2, kind)) + field(2, field(1, metadata) + field(2, spec))


def custom(uid, *finalizers, kind="Shop", **more):
    metadata = {"name": "x", "uid": uid, "finalizers": finalizers}
    return json.dumps({"apiVersion": "v1", "kind": kind, "metadata": metadata, **more}, sort_keys=True).encode()


def volume(claim):
    return builtin("PersistentVolume", "v", "kubernetes.io/pv-protection", spec=field(4, field(4, claim)))


def reclaimed(policy):
    return builtin("PersistentVolume", "r", spec=field(5, policy))


# The value then, the value now, and why the key is left alone.
CASES = {
    "replaced": (builtin("Claim", "old", "f"), builtin("Claim", "new", "f"), "finalizers"),
    "deleted": (None, builtin("Service", "s", "f"), "finalizers"),
    "custom": (custom("c1"), custom("c2", "f"), "finalizers"),
    "custom-sorted": (None, custom("c3", "f", action="first"), "finalizers"),
    "namespace": (builtin("Namespace", "n1"), builtin("Namespace", "n2", spec=field(1, "kubernetes")), "finalizers"),
    "namespace-json": (None, custom("n3", kind="Namespace", spec={"finalizers": ["kubernetes"]}), "finalizers"),
    "by-ciphertext": (ENCRYPTED + b"1", builtin("Secret", "t", "f"), "finalizers"),
    "finalizer-dropped": (builtin("Service", "l"), builtin("Service", "l", "f"), "finalizers"),
    "encrypted": (ENCRYPTED + b"1", ENCRYPTED + b"2", "unreadable"),
    "encrypted-new": (None, ENCRYPTED + b"2", "unreadable"),
    "cbor": (None, b"\xd9\xd9\xf7\xa0", "unreadable"),
    "compressed": (None, b"\0k8s\1...", "unreadable"),
    "truncated": (None, builtin("Pod", "p", "f")[:-4], "unreadable"),
    "truncated-json": (None, custom("c4", "f")[:-4], "unreadable"),
    "rebound": (volume("old"), volume("new"), "binding"),
    "adopted": (builtin("Claim", "a", "f", owner="gone"), builtin("Claim", "a", "f"), "binding"),
    "a-grandparent": (builtin("Set", "set1"), builtin("Set", "set2"), "owner"),
    "b-parent": (None, builtin("Pod", "pod", owner="set2"), "owner"),
    "c-dependent": (None, builtin("Claim", "d", "f", owner="pod"), "finalizers"),
    "d-sibling": (None, builtin("Pod", "sibling", owner="set2"), "dependent"),
    "e-predecessor": (builtin("Secret", "s1", owner="set1"), builtin("Secret", "s2"), "dependent"),
    "0-its-dependent": (builtin("Map", "t1", owner="s1"), builtin("Map", "t1"), "dependent"),
    "f-recreated": (builtin("Set", "between", owner="set1"), None, None),
    "g-its-dependent": (builtin("Pod", "p1", owner="between"), builtin("Pod", "p2"), "dependent"),
    "h-same-owner": (builtin("Map", "h", owner="set2"), builtin("Map", "h", owner="set2", spec=b"2"), None),
    "i-owner-returns": (builtin("Pod", "i1", owner="m1"), builtin("Pod", "i2", owner="m2"), None),
    "retained": (reclaimed("Delete"), reclaimed("Retain"), "reclaim-policy"),
    "retained-json": (custom("j", kind="PersistentVolume", spec={"persistentVolumeReclaimPolicy": "Recycle"}),
                      custom("j", kind="PersistentVolume", spec={"persistentVolumeReclaimPolicy": "Retain"}),
                      "reclaim-policy"),
    "retained-again": (reclaimed("Retain"), reclaimed("Delete"), None),
    "definition": (None, custom("d1", kind="CustomResourceDefinition"), "definition"),
    "definition-replaced": (custom("d2", kind="CustomResourceDefinition"),
                            custom("d3", kind="CustomResourceDefinition"), "definition"),
    "definition-changed": (custom("d4", kind="CustomResourceDefinition"),
                           custom("d4", kind="CustomResourceDefinition", spec={}), None),
    "terminating-finalizer": (builtin("Service", "k"), builtin("Service", "k", "f", terminating=True), "finalizers"),
    "missing": (builtin("Claim", "m", "f"), None, None),
    "missing-encrypted": (ENCRYPTED + b"1", None, None),
    "same-uid": (builtin("Claim", "u", "f", spec=b"1"), builtin("Claim", "u", "f", spec=b"2"), None),
    "terminating": (builtin("Set", "g"), builtin("Set", "g", "foregroundDeletion", terminating=True), None),
    "no-finalizers": (builtin("Map", "m1", "f"), builtin("Map", "m2"), None),
    "unnamed": (None, b"k8s\0" + field(1, field(2, "RangeAllocation")) + field(2, field(1, b"")), None),
    "plain-json": (b"{}", b'{"kind":"a","metadata":1}', None),
}


def state(choose):
    return {b"/custom/prefix/" + name.encode(): value for name, case in CASES.items() if (value := choose(*case))}


def test_objects_are_left_alone_unless_that_is_safe_or_forced():
    with serving() as (server, client):
        before = fill(client, state(lambda then, now, reason: then))
        wipe(client, b"/")
        fill(client, state(lambda then, now, reason: now))
        undo = ("undo", "/custom/", f"--to={before}", "--yes")
        done = json.loads(run(server, *undo, "--format=json", status=1).stdout)
        protected = {"/custom/prefix/" + name: case[2] for name, case in CASES.items() if case[2]}
        assert {item["key"]: item["reason"] for item in done["left_alone"]} == protected
        assert contents(client) == state(lambda then, now, reason: now if reason else then)
        again = run(server, *undo, status=1)
        assert "Nothing to write" in again.stdout and f"left {len(protected)} keys alone" in again.stderr
        assert all(f"keep      {key}" in again.stdout for key in protected)
        run(server, *undo, "--deleted-only")
        run(server, *undo, "--force")
        assert contents(client) == state(lambda then, now, reason: then)


def test_keys_with_a_live_lease_are_left_alone_and_only_events_do_not_fail():
    with serving() as (server, client):
        before = client.put(b"/app/leader", b"old").header.revision
        lease = client.grant(600).ID
        held = {b"/app/leader": b"new", b"/app/lock/1": b"", b"/app/events/a/b": b"not of Kubernetes",
                b"/k8s/events/shop/plain": builtin("Event", "e"), b"/k8s/events/shop/secret": ENCRYPTED}
        for key, value in held.items():
            client.put(key, value, lease=lease)
        done = run(server, "undo", "/app/", f"--to={before}", "--yes", status=1)
        assert done.stdout.count("it has a live lease") == 3 and "left 3 keys alone" in done.stderr
        assert run(server, "undo", "/k8s/", f"--to={before}", "--yes").stdout.count("keep ") == 2
        assert contents(client) == held
        run(server, "undo", "/", f"--to={before}", "--yes", "--force")
        assert contents(client) == {b"/app/leader": b"old"}


def test_a_released_lock_stays_free():
    with serving() as (server, client):
        lease = client.grant(600).ID
        client.put(b"/app/registration", b"x", lease=lease)
        before = client.put(b"/app/lock/%x" % lease, b"", lease=lease).header.revision
        wipe(client)
        undo = ("undo", "/app/", f"--to={before}", "--yes")
        assert f"keep      /app/lock/{lease:x}: it is named after" in run(server, *undo, status=1).stdout
        assert contents(client) == {b"/app/registration": b"x"}
        run(server, *undo, "--force")
        assert len(contents(client)) == 2


def test_an_existing_key_whose_earlier_lease_has_ended_is_named():
    with serving() as (server, client):
        lease = client.grant(600).ID
        before = client.put(b"/app/leader", b"good", lease=lease).header.revision
        client.put(b"/app/leader", b"bad")
        client.revoke(lease)
        undo = ("undo", "/app/", f"--to={before}", "--yes")
        done = run(server, *undo, status=1)
        assert "keep      /app/leader: its lease has ended" in done.stdout
        assert "with --expired-leases=detach" in done.stderr
        run(server, *undo, "--force", status=1)
        run(server, *undo, "--expired-leases=detach")
        assert contents(client) == {b"/app/leader": b"good"}


def test_a_finalizer_or_lease_that_is_added_after_the_plan_protects_too():
    with serving() as (server, client):
        before = client.put(b"/app/same", b"1").header.revision
        fill(client, {b"/app/claim": builtin("Claim", "c"), b"/app/lock": b"", b"/app/same": b"2"})
        process = asking(server.endpoint, "/app/", f"--to={before}")
        client.put(b"/app/claim", builtin("Claim", "c", "f"))
        for key, value in [(b"/app/lock", b""), (b"/app/same", b"1")]:
            client.put(key, value, lease=client.grant(600).ID)
        assert "left 3 keys alone" in process.communicate("yes\n")[1] and process.returncode == 1
        assert len(contents(client)) == 3


def test_a_reversal_does_not_bypass_finalizers():
    with serving() as (server, client):
        before = client.put(b"/app/claim", builtin("Claim", "c", "f")).header.revision
        wipe(client)
        plan = json.loads(run(server, "undo", "/app/", f"--to={before}", "--yes", "-f", "json").stdout)["plan_file"]
        assert "it has finalizers" in run(server, "undo", "--reverse", plan, "--yes", status=1).stdout
        run(server, "undo", "--reverse", plan, "--yes", "--force")
        assert contents(client) == {}


def crc32c(data):
    value = 0xFFFFFFFF
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ 0x82F63B78 * (value & 1)
    return value ^ 0xFFFFFFFF


def write_earlier_plan(path, cluster, steps):
    """A plan file without previous values, as the first release of undo wrote it. Its first step is done."""
    header = (field(1, cluster) + field(2, "/app/ to revision 2") + field(3, "martlet undo /app/ --to 9")
              + field(5, len(steps)) + field(6, 1) + field(7, 1) + field(8, 1))
    with closing(sqlite3.connect(path)) as plan, plan:
        plan.executescript(f"""PRAGMA application_id = {0x4D554E31}; CREATE TABLE header(checksum INT, message BLOB);
            CREATE TABLE step(number INTEGER PRIMARY KEY, rank INT, uid TEXT, checksum INT, message BLOB)""")
        plan.execute("INSERT INTO header VALUES(?, ?)", (crc32c(header), header))
        for key, value, expected in steps:
            step = field(1, key) + field(4, expected) + (field(2, value) if value else field(5, 1))
            plan.execute("INSERT INTO step VALUES(NULL, ?, NULL, ?, ?)", (1 if value else 19, crc32c(step), step))


def test_the_plan_of_an_earlier_release_is_resumed_with_protection(tmp_path):
    with serving() as (server, client):
        kept = {b"/app/claim": builtin("Claim", "new", "f"), b"/app/written": b"1"}
        header = client.put(b"/app/lock", b"held", lease=client.grant(600).ID).header
        now = fill(client, kept | {b"/app/new": b"x"})
        write_earlier_plan(tmp_path / "plan", header.cluster_id, [
            (b"/app/done", b"1", 0), (b"/app/written", b"1", 0), (b"/app/a", b"1", 0), (b"/app/b", b"1", 0),
            (b"/app/claim", builtin("Claim", "old"), now), (b"/app/lock", None, header.revision),
            (b"/app/new", None, now)])
        assert "earlier release" in run(server, "undo", "--reverse", tmp_path / "plan", status=1).stderr
        resumed = run(server, "undo", "--resume", tmp_path / "plan", status=1)
        assert "left 2 keys alone" in resumed.stderr
        assert printed(resumed.stdout, "which an earlier release began") == ["undo", "/app/", "--to", "9"]
        assert contents(client) == kept | {b"/app/a": b"1", b"/app/b": b"1", b"/app/lock": b"held"}
        assert client.revision() == now + 3
        run(server, "undo", "--resume", tmp_path / "plan", "--force")
        assert client.get(b"/app/claim").value == builtin("Claim", "old") and not (tmp_path / "plan").exists()
        partial = martlet(*printed(resumed.stdout, "only the resumed part"), "--yes", status=1).stderr
        assert "the reversal is partial" in partial and "martlet undo /app/ --to 9" in partial


def test_a_value_of_an_unknown_encoding_is_protected_only_under_the_api_servers_prefix():
    with serving() as (server, client):
        before = fill(client, {b"/first": b"1"})
        fill(client, {b"/registry/pods/shop/p": b"\x01later", b"/registry-of-ours/p": b"\x01later"})
        assert "cannot be read" in run(server, "undo", "/reg", f"--to={before}", "--yes", status=1).stdout
        assert contents(client, b"/reg") == {b"/registry/pods/shop/p": b"\x01later"}
        run(server, "undo", "/reg", f"--to={before}", "--yes", "--force")
        assert contents(client, b"/reg") == {}
