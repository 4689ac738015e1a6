"""test_forwarding_health.py: what a standby that forwards serves and reports while it or its source has a fault.

Belongs here: outcomes on real processes. Never here: the lengths of outages (availability/standby, Tests/StandbyTests).
"""

import http.client
import os
import subprocess
from contextlib import ExitStack, closing

import grpc
import pytest

from auth import READWRITE, ROOT_PASSWORD, Guarded
from balancer import Balancer
from client import op_delete, op_put
from cluster import Cluster, wait_until
from launch.certs import make_cluster_certificates
from migration import martlet, serving, tool
from server import Server
from status import finding, status
from traffic import Traffic

pytestmark = pytest.mark.martlet
ROOT = f"--user=root:{ROOT_PASSWORD}"


@pytest.fixture
def stack():
    with ExitStack() as made:
        yield made


def forwarding(stack, source, *flags, login=()):
    standby, client = stack.enter_context(serving(flags=(f"--martlet-standby-of={source.endpoint}", *flags)))
    at = f"--endpoints={standby.url}"
    wait_until(lambda: martlet("forward", "on", at, *login, status=None).returncode == 0, "forwarding")
    return standby, client, at


def code(server, path):
    with closing(http.client.HTTPConnection(server.endpoint, timeout=20)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def test_an_alarm_of_the_source_is_reported_and_not_silently_left(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=("--quota-backend-bytes=5000000",)))
    standby, ours, at = forwarding(stack, source)
    wait_until(lambda: status(at)["standby"]["forwarding"]["source_quota_bytes"] == 5_000_000, "the quota")
    theirs.alarm("ACTIVATE", 7, "NOSPACE")
    assert finding("source-alarm", at, saying="NOSPACE")[1]["exit"] == 2
    paths = ("/health", "/health?exclude=NOSPACE", "/readyz")
    assert [code(standby, path) for path in paths] == [code(source, path) for path in paths] == [503, 200, 200]
    assert ours.alarm("GET").alarms == theirs.alarm("GET").alarms
    for call in (lambda: ours.alarm("DEACTIVATE", 7, "NOSPACE"), ours.defragment):
        with pytest.raises(grpc.RpcError, match="there"):
            call()
    theirs.alarm("DEACTIVATE", 7, "NOSPACE")
    wait_until(lambda: code(standby, "/health") == 200, "health")


def test_watches_that_require_a_leader_end_without_the_source(stack):
    source, _ = stack.enter_context(serving(etcd="3.5"))
    standby, ours, _ = forwarding(stack, source)
    ours.put(b"/k")
    watch = subprocess.Popen([tool("etcdctl-3.5"), f"--endpoints={standby.url}", "watch", "--rev=1", "/k"],
                             stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    stack.callback(watch.kill)
    assert watch.stdout.readline() == b"PUT\n"
    source.pause()
    assert b"no leader" in watch.communicate(timeout=60)[1]
    assert [code(standby, path) for path in ("/health", "/readyz", "/livez")] == [503, 503, 200]
    source.resume()
    wait_until(lambda: code(standby, "/readyz") == 200, "readiness")


def test_writes_do_not_wait_for_the_comparison_after_a_cleanup(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    for number in range(200):
        theirs.put(b"/%d" % number, bytes(50_000))
    link = stack.enter_context(Balancer(source.port))
    _, ours, _ = forwarding(stack, link)
    theirs.compact(ours.delete(b"/0").header.revision, physical=True)
    source.stop()
    link.bytes_per_second = 500_000  # A comparison now takes 20 s, and a write times out after 7 s.
    source.start()
    ours.put(b"/k")


def test_a_deletion_that_the_standby_could_not_apply_is_not_sent(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    lease = theirs.grant(600).ID
    for part in range(30):
        theirs.txn(success=[op_put(b"/%02d/%d" % (part, n) + b"k" * 800, lease=lease) for n in range(100)])
    _, ours, _ = forwarding(stack, source, f"--martlet-memory-limit={64 << 20}")
    for call in (lambda: ours.delete(b"/", b"0"), lambda: ours.txn(success=[op_delete(b"/", b"0")]),
                 lambda: ours.revoke(lease)):
        with pytest.raises(grpc.RpcError, match="too large"):
            call()
    with pytest.raises(grpc.RpcError, match="lease has more keys"):
        ours.txn(success=[op_put(b"/more", lease=lease)])
    ours.put(b"/00/0" + b"k" * 800, b"updated", lease=lease)
    assert [ours.delete(b"/", b"/%d" % end).deleted for end in (1, 2, 3)] == [1000] * 3


def test_a_user_renews_a_lease_through_a_full_standby(stack):
    source, _ = stack.enter_context(serving(etcd="3.5", flags=("--bcrypt-cost=4",)))
    guarded = stack.enter_context(closing(Guarded(source.endpoint)))
    guarded.auth.make("app", "secret", (READWRITE, b"/app"))
    standby, _, at = forwarding(stack, source, f"--martlet-standby-user=root:{ROOT_PASSWORD}",
                                "--quota-backend-bytes=2000000", login=[ROOT])
    app = guarded.user("app", "secret", standby.endpoint)
    app.put(b"/app", lease=(lease := app.grant(600).ID))
    for number in range(40):
        revision = guarded.root.put(b"/%d" % number, os.urandom(100_000)).header.revision
        # A standby that lags takes several revisions at once, and would be refused while it is far from full.
        wait_until(lambda revision=revision: (now := app.status()).errors or now.header.revision >= revision,
                   "the standby has the write, or is full")
    confirmed = finding("forwarding", at, ROOT, saying="NOSPACE")[1]["standby"]["users_confirmed"]
    assert app.keepalive().ping(lease).TTL == 600
    wait_until(lambda: status(at, ROOT)["standby"]["users_confirmed"] > confirmed, "a later check of the users")


@pytest.mark.cluster
@pytest.mark.timed
def test_a_second_user_changes_the_password_without_a_failed_request(stack):
    source, _ = stack.enter_context(serving(etcd="3.5", flags=("--bcrypt-cost=4",)))
    guarded = stack.enter_context(closing(Guarded(source.endpoint)))

    def add_user(name):
        guarded.auth.add_user(name, "secret")
        guarded.auth.grant_role(name, "root")
        return f"--martlet-standby-user={name}:secret"
    flags = (f"--martlet-standby-of={source.url}", add_user("standby-1"), "--martlet-anonymous-status")
    site = stack.enter_context(Cluster(3, flags=flags))
    at = f"--endpoints={site.endpoints}"
    wait_until(lambda: martlet("forward", "on", at, ROOT, status=None).returncode == 0, "forwarding")
    first, *others = site.members
    first.flags.append(flag := add_user("standby-2"))
    first.restart()
    with Traffic([guarded.user("root", ROOT_PASSWORD, first.endpoint)]) as traffic:
        for member in others:
            member.flags.append(flag)
            member.restart()
            traffic.progress()
        guarded.auth.delete_user("standby-1")
        traffic.progress()
    traffic.verify(guarded.root)


def test_status_names_an_expired_certificate_for_the_source(stack, tmp_path):
    pairs = make_cluster_certificates(tmp_path, ["127.0.0.1"])
    link = stack.enter_context(Balancer(None))
    standby = stack.enter_context(Server([
        f"--martlet-standby-of={link.endpoint}", f"--martlet-standby-cacert={pairs.ca}",
        f"--martlet-standby-cert={pairs.expired.cert}", f"--martlet-standby-key={pairs.expired.key}"]))
    finding("certificate-expiry", f"--endpoints={standby.url}", saying=str(pairs.expired.cert))
