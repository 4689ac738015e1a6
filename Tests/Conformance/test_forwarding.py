"""test_forwarding.py: a standby forwards writes to a real etcd, and is promoted while its clients keep working.

Belongs here: what Forwarding.md promises, on real processes. Never here: random faults
(test_forwarding_history.py, Tests/StandbyTests).
"""

from __future__ import annotations

import signal
import subprocess
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

import standbys
from auth import READWRITE, ROOT_PASSWORD, Auth, Guarded
from client import Client, compare, op_delete, op_put, op_range, op_txn
from cluster import Cluster, wait_until
from migration import etcdctl, etcdutl, martlet, refused, restore_flags, serving, tool
from releases import older_release
from schema import lock
from server import Server, binary, make_certificates
from standbys import at, error_of, repeating, restart, state
from status import finding

pytestmark = pytest.mark.martlet
stack, follow = standbys.stack, standbys.follow
QUIET = "--quiet-period=3s"
ROOT = f"--user=root:{ROOT_PASSWORD}"


def forward(standby, *flags):
    martlet("forward", "on", at(standby), *flags)


def direct_keys(standby):
    return state(standby)["forwarding"]["last_direct_keys"]


def page(server, path):
    with urllib.request.urlopen(server.url + path) as response:
        return response.read().decode()


def outcome(call):
    try:
        call()
    except grpc.RpcError as error:
        return error.details()
    return "ok"


def acquire(client, lease):
    return client.unary("/v3lockpb.Lock/Lock", lock.LockRequest(name=b"/lock", lease=lease), lock.LockResponse)


@pytest.mark.parametrize("release", standbys.SOURCES)
def test_clients_on_both_sides_share_keys_leases_and_locks(release, stack, follow):
    source, theirs = stack.enter_context(serving(etcd=release))
    standby, ours = follow(source)
    assert "read-only" in error_of(lambda: ours.put(b"/a"))
    forward(standby)
    header = ours.put(b"/a", b"1").header
    assert (header.cluster_id, header.revision) == (ours.status().header.cluster_id, theirs.get(b"/a").mod_revision)
    assert ours.get(b"/a", serializable=True).value == b"1"
    for _ in range(50):
        revision = theirs.put(b"/a", b"2").header.revision
        assert ours.get(b"/a", revision=revision).mod_revision == revision
    done = ours.txn([compare(b"/a", "value", "=", b"2")], [op_put(b"/a", b"3", prev_kv=True), op_range(b"/a")])
    assert (done.responses[0].response_put.prev_kv.value, done.responses[1].response_range.kvs[0].value) == (b"2", b"3")
    assert ours.delete(b"/a", prev_kv=True).prev_kvs[0].value == b"3"
    assert "lease not found" in error_of(lambda: ours.put(b"/a", lease=5))
    assert "read-only" in error_of(lambda: Auth(ours).add_role("app"))

    first, second = ours.grant(600).ID, theirs.grant(700).ID
    with ours.keepalive() as stream:
        assert [stream.ping(lease).TTL for lease in (first, second, 5)] == [600, 700, 0]
    assert {lease.ID for lease in ours.leases().leases} == {first, second}
    key = acquire(theirs, second).key
    assert ours.time_to_live(second, keys=True).keys == [key]
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(acquire, ours, first)
        wait_until(lambda: theirs.prefix(b"/lock/").count == 2, "the waiter's key")
        assert not waiting.done()
        ours.revoke(second)
        assert theirs.get(waiting.result().key).lease == first

    ours.compact(ours.revision(), physical=True)
    assert "compacted" in error_of(lambda: theirs.get(b"/a", revision=2))
    wait_until(lambda: "compacted" in outcome(lambda: ours.get(b"/a", revision=2)), "the standby's compaction")
    martlet("forward", "off", at(standby))
    assert "read-only" in error_of(lambda: ours.put(b"/a"))


def test_only_direct_clients_prevent_the_promotion(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    standby, ours = follow(source)
    forward(standby)
    lease = ours.grant(8).ID
    ours.put(b"/leader", lease=lease)
    stream, watch = stack.enter_context(ours.keepalive()), stack.enter_context(ours.watch())
    watch.create(b"/registry/masterleases/a")
    revisions, failures = [], []

    def work():
        try:
            assert stream.ping(lease).TTL == 8
            nested = op_txn(success=[op_put(b"/registry/masterleases/a")])
            revisions.append(ours.txn(success=[op_delete(b"/none"), nested]).header.revision)
            ours.put(b"/expiring%d" % len(revisions), lease=ours.grant(2).ID)
        except (grpc.RpcError, AssertionError) as error:
            failures.append(error)

    with repeating(work):
        theirs.put(b"/direct", lease=lease)
        wait_until(lambda: direct_keys(standby) == ["/direct"], "the direct write")
        assert "to /direct, at revision" in martlet("status", at(standby), status=None).stdout
        refused("promote", "--wait=0s", at(standby), saying="a client wrote /direct directly")
        ours.put(b"/deleted", lease=lease)
        theirs.delete(b"/deleted")
        wait_until(lambda: direct_keys(standby) == ["/deleted"], "the direct deletion")
        other = theirs.grant(600).ID
        theirs.put(b"/other", lease=other)
        refused("promote", "--wait=0s", QUIET, at(standby), saying=r"renewing lease \w+ \(key /other\) directly")
        with ours.keepalive() as moved, repeating(lambda: moved.ping(other)):
            assert "stop it now" in martlet("promote", QUIET, at(standby)).stdout
        count = len(revisions)
        wait_until(lambda: len(revisions) > count + 5, "writes after the promotion")
    assert not failures
    assert [event.kv.mod_revision for event in watch.events(len(revisions))] == revisions
    assert ours.get(b"/leader").lease == lease
    assert theirs.get(b"/registry/masterleases/a").version < len(revisions)
    theirs.put(b"/stray")
    finding("former-source-written", at(standby))


def test_a_write_with_an_unknown_outcome_is_not_repeated_and_blocks_the_promotion(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    standby, ours = follow(source)
    forward(standby)
    ours.put(b"/once")
    source.pause()
    with pytest.raises(grpc.RpcError) as raised:
        ours.put(b"/once")
    assert (raised.value.code(), raised.value.details()) == (
        grpc.StatusCode.UNAVAILABLE, "etcdserver: request timed out")
    assert "cannot forward to its source" in error_of(lambda: ours.put(b"/never"))
    finding("forwarding", at(standby), saying="no response")
    with pytest.raises(urllib.error.HTTPError, match="503"):
        page(standby, "/readyz")
    wait_until(lambda: "martlet_standby_unknown_outcomes_total 1" in page(standby, "/metrics"), "the abandoned write")
    source.process.send_signal(signal.SIGCONT)
    wait_until(lambda: "interrupted" not in state(standby)["summary"], "the reconnection")
    refused("promote", "--wait=0s", "--quiet-period=0s", at(standby), saying="may be unknown|wrote /once directly")
    ours.put(b"/later")
    assert (theirs.get(b"/once").version <= 2, theirs.get(b"/never")) == (True, None)
    source.stop()
    refused("forward", "on", at(standby), saying="is on, but default cannot forward.*refused")


def test_a_stall_of_the_source_does_not_fail_a_write(stack, follow):
    source, _ = stack.enter_context(serving(etcd="3.5"))
    standby, ours = follow(source)
    forward(standby)
    source.pause()
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(ours.put, b"/a")
        wait_until(lambda: "cannot forward to the source" in standby.log(), "the retirement of the connection")
        source.process.send_signal(signal.SIGCONT)
        assert writing.result().header.revision == 2


def test_permissions_are_those_of_the_source(stack):
    source, _ = stack.enter_context(serving(etcd="3.5", flags=("--bcrypt-cost=4",)))
    guarded = Guarded(source.endpoint)
    stack.callback(guarded.close)
    guarded.auth.make("app", "secret", (READWRITE, b"/app"))
    standby, anonymous = stack.enter_context(serving(flags=(
        f"--martlet-standby-of={source.url}", f"--martlet-standby-user=root:{ROOT_PASSWORD}")))
    wait_until(lambda: martlet("forward", "on", at(standby), ROOT, status=None).returncode == 0, "forwarding")
    refused("forward", "off", at(standby), "--user=app:secret", saying="permission denied")
    app = guarded.user("app", "secret", standby.endpoint)
    app.put(b"/app", lease=app.grant(60).ID)
    assert "user name is empty" in error_of(lambda: anonymous.put(b"/app"))
    lease = guarded.root.grant(600).ID
    guarded.root.put(b"/secret", lease=lease)
    for call in (lambda: app.revoke(lease), lambda: app.put(b"/app", lease=lease), lambda: app.delete(b"/secret"),
                 lambda: app.txn(failure=[op_txn(success=[op_put(b"/secret")])]), lambda: app.compact(2),
                 lambda: app.time_to_live(lease, keys=True), app.leases):
        assert "permission denied" in error_of(call)
    wait_until(lambda: "to /secret" in martlet("status", at(standby), ROOT, status=None).stdout, "the key for root")
    shown = martlet("status", at(standby), "--user=app:secret", status=None).stdout
    assert "last direct write" in shown and "/secret" not in shown
    # A restart ends the source's logins.
    source.stop()
    source.start()
    app.put(b"/app")
    Auth(guarded.user("root", ROOT_PASSWORD)).revoke_role("app", "app")
    wait_until(lambda: "permission denied" in outcome(lambda: app.put(b"/app")), "the revoked permission")
    Auth(guarded.user("root", ROOT_PASSWORD)).disable()
    wait_until(lambda: not Auth(anonymous).status().enabled, "the end of authentication")
    anonymous.put(b"/open")
    # The first of these may wait in the relay until the users are copied.
    Auth(stack.enter_context(Client(source.endpoint))).enable()

    def is_refused():
        result = outcome(lambda: anonymous.put(b"/open"))
        assert result != "ok"
        return "user name is empty" in result
    wait_until(is_refused, "authentication on the standby")


def test_it_is_no_open_door_to_a_source_with_certificates(stack, follow, tmp_path):
    files = make_certificates(tmp_path)
    source = stack.enter_context(Server(certificates=files, client_cert_auth=True, executable=tool("etcd-3.5")))
    flags = [f"--martlet-standby-cacert={files.ca}", f"--martlet-standby-cert={files.client_cert}",
             f"--martlet-standby-key={files.client_key}"]
    standby, _ = follow(source, *flags)
    refused("forward", "on", "--yes", at(standby), saying="requires none")
    standby.stop()
    closed = stack.enter_context(Server([*standby.flags, "--martlet-standby-clients=all"], certificates=files,
                                        client_cert_auth=True, data_dir=standby.data_dir))
    tls = (at(closed), f"--cacert={files.ca}", f"--cert={files.client_cert}", f"--key={files.client_key}")
    refused("forward", "on", *tls, saying="nothing was changed")
    martlet("forward", "on", "--yes", *tls)
    credentials = grpc.ssl_channel_credentials(*(path.read_bytes() for path in (
        files.ca, files.client_key, files.client_cert)))
    stack.enter_context(Client(closed.endpoint, credentials=credentials)).put(b"/a")
    closed.stop()
    assert "requires a client certificate" in error_of(lambda: restart(stack, standby).put(b"/a"))
    finding("forwarding", at(standby), saying="requires none")


def test_etcd_3_4_with_users_is_refused(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.4"))
    Auth(theirs).add_role("app")
    refused("forward", "on", at(follow(source)[0]), saying="upgrade it to 3.5")


def test_a_promoted_cluster_returns_to_etcd_without_moving_its_clients(stack, follow, tmp_path):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    theirs.put(b"/old")
    standby, ours = follow(source)
    martlet("promote", "--quiet-period=1s", at(standby))
    Auth(ours).add_role("new")
    martlet("demote", "--yes", at(standby))
    refused("forward", "on", at(standby), saying="older users.*restore the source from a new snapshot")
    martlet("demote", "--cancel", "--yes", at(standby))
    source.stop()
    lease = ours.grant(600).ID
    revision = ours.put(b"/new", lease=lease).header.revision
    watch = stack.enter_context(ours.watch())
    watch.create(b"/new")
    martlet("demote", "--yes", at(standby))
    etcdctl(standby, "snapshot", "save", str(tmp_path / "back.db"))
    refused("forward", "on", at(standby), saying="cannot follow its source yet")
    source.data_dir = tmp_path / "restored"
    etcdutl("snapshot", "restore", tmp_path / "back.db", *restore_flags(source))
    theirs = restart(stack, source)
    forward(standby)
    assert ours.put(b"/new", b"again", lease=lease).header.revision == revision + 1
    assert (theirs.get(b"/new").value, watch.events(1)[0].kv.value) == (b"again", b"again")
    assert ours.keepalive().ping(lease).TTL == 600


@pytest.mark.target("upgrade")
def test_it_needs_all_members_upgraded_and_can_return_to_the_older_release(stack):
    if "--martlet-standby-of" not in subprocess.check_output([older_release(), "--help"], text=True):
        pytest.skip("the older release has no standby")
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    cluster = stack.enter_context(Cluster(3, flags=(f"--martlet-standby-of={source.url}",), start=False))

    def run(members, executable):
        for member in members:
            if member.running:
                member.stop()
            member.executable = executable
            member.start(wait=False)
        cluster.wait_agreed()
        revision = theirs.put(b"/direct").header.revision
        cluster.wait_revision(revision)

    old, endpoints = older_release(), f"--endpoints={cluster.endpoints}"
    run(cluster.members, old)
    run(cluster.members[:2], binary())
    if "Version: 0.9." in subprocess.check_output([old, "--version"], text=True):
        refused("forward", "on", endpoints, saying="n2 is down or runs an older release")
    else:
        martlet("forward", "on", endpoints)
        for member in cluster.members:
            assert cluster.client(member).put(b"/mixed").header.revision == theirs.get(b"/mixed").mod_revision
    run(cluster.members[2:], binary())
    martlet("forward", "on", endpoints)
    stack.enter_context(Client(cluster.members[0].endpoint)).put(b"/forwarded")
    martlet("forward", "off", endpoints)
    run(cluster.members, old)
    ours = stack.enter_context(Client(cluster.members[0].endpoint))
    assert ours.get(b"/forwarded") and "read-only" in error_of(lambda: ours.put(b"/refused"))
