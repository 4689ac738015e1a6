"""test_managed_ca.py: the certificates of a cluster with a managed CA, over years and through a rotation.

Belongs here: renewal, applications, rotation and adoption. Never here: tokens (test_join.py), leaks (test_leaks.py).
"""

import shutil
import subprocess

import grpc
import pytest

from client import rejected
from launch.processes import wait_until
from managed_hosts import DAY, application, credentials, etcdctl, openssl
from migration import martlet
from schema import pb
from traffic import reconnecting_writers

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

YEAR = 365 * DAY
ADMINISTRATOR = ("PERMISSION_DENIED", "etcdserver: permission denied: this needs the administrator's certificate")


def load(hosts, identity):
    return reconnecting_writers(hosts, lambda host: host.client(identity()))


def flags_of(folder, host):
    return [f"--endpoints=https://{host.address}:2379", f"--cacert={folder}/ca.pem", f"--cert={folder}/client.pem",
            f"--key={folder}/client.key"]


def serves_its_file(host):
    """Whether the member presents the certificate in its file."""
    shown = subprocess.run(["openssl", "s_client", "-connect", f"{host.address}:2379"], input="", capture_output=True,
                           text=True).stdout
    return (host.pki / "member.pem").read_text() in shown


def test_five_lifetimes_under_load_with_one_member_off_for_two(managed):
    *steady, resting = hosts = managed.cluster(3)
    steady[0].run("ca", "issue", "shop", f"--out={managed.folder}/shop")
    keys = [(host.pki / "member.key").read_bytes() for host in hosts]
    running = hosts
    with load(steady, lambda: application(managed.folder / "shop")):
        for third in range(1, 16):
            shift = third * YEAR // 3
            for host in hosts:
                host.shift_clock(shift)
            wait_until(lambda now=shift, some=running: all(
                host.lasts(now + YEAR // 2 - DAY) and serves_its_file(host) for host in some), "the renewals")
            # This is the application's timer.
            steady[0].run("ca", "renew", managed.folder / "shop")
            if third == 4:
                resting.member.stop()
                running = steady
            elif third == 10:
                assert not resting.lasts(shift)
                resting.start()
                running = hosts
    assert keys == [(host.pki / "member.key").read_bytes() for host in hosts]
    assert not [kind for kind in resting.findings() if "cert" in kind or kind.startswith("ca-")]


def test_a_cluster_that_was_off_beyond_the_expiry_and_wrong_clocks(managed):
    hosts = managed.cluster(3)

    def restart(shift, some):
        for host in some:
            host.member.kill()
            host.shift_clock(shift)
        for host in some:
            host.member.start()

    for shift in -30 * YEAR, 20 * YEAR:
        hosts[0].member.log.write_text("")
        restart(shift, hosts[:1])
        wait_until(lambda: hosts[0].member.says("listening"), "the start with a wrong clock", alive=[hosts[0].member])
        openssl("verify", "-CAfile", hosts[0].pki / "ca.pem", hosts[0].pki / "member.pem", hosts[0].pki / "admin.pem")
    restart(3 * YEAR, hosts)
    for host in hosts:
        host.await_service()
        assert host.lasts(3 * YEAR)


def test_an_application_gets_only_what_it_was_given(managed):
    [member] = managed.cluster(1)
    shop, till = managed.folder / "shop", managed.folder / "till"
    member.refused("ca", "issue", "till", f"--out={till}", "--prefix=/till/", saying="authentication is off")
    for name in "root", "Root", "a b", "x/CN=root":
        member.refused("ca", "issue", name, f"--out={till}", saying="is reserved")
    assert not till.exists()
    member.run("ca", "issue", "shop", f"--out={shop}")
    text = openssl("x509", "-in", shop / "client.pem", "-text")
    assert "Client Authentication" in text and "Server Authentication" not in text and "Alternative" not in text

    for words in ["token", "create"], ["ca", "issue", "other", f"--out={till}"], ["ca", "rotate"], ["ca", "status"]:
        assert "administrator's certificate" in martlet(*words, *flags_of(shop, member), status=1).stderr
    with member.client(application(shop)) as client:
        client.put(b"key")
        with rejected(*ADMINISTRATOR):
            client.call("MemberAdd", pb.MemberAddRequest(peerURLs=["https://198.18.0.9:2380"], isLearner=True),
                        pb.MemberAddResponse)
        with rejected(*ADMINISTRATOR):
            client.call("MemberRemove", pb.MemberRemoveRequest(ID=1), pb.MemberRemoveResponse)

    etcdctl(member, "user", "add", "root", "--no-password")
    etcdctl(member, "user", "grant-role", "root", "root")
    etcdctl(member, "auth", "enable")
    member.run("ca", "issue", "till", f"--out={till}", "--prefix=/till/")
    with member.client(application(till)) as client:
        client.put(b"/till/key")
        with rejected("PERMISSION_DENIED", "etcdserver: permission denied"):
            client.put(b"/till0")
    before = (till / "client.pem").read_bytes()
    martlet("ca", "renew", till)
    assert (renewed := (till / "client.pem").read_bytes()) != before
    member.run("ca", "withdraw", "till", "--overlap=1h")
    assert "withdrawn" in martlet("ca", "renew", till, status=1).stderr
    # The withdrawn key gains nothing when its name is issued again.
    member.refused("ca", "issue", "till", f"--out={managed.folder}/successor", saying='withdraw till"')
    member.run("ca", "withdraw", "till", "--now")
    member.run("ca", "issue", "till", f"--out={managed.folder}/successor")
    assert "revoked" in martlet("ca", "renew", till, status=1).stderr
    assert (till / "client.pem").read_bytes() == renewed


def test_a_rotation_under_load_needs_no_copied_file(managed):
    first, second, third = hosts = managed.cluster(3)
    shop, old = managed.folder / "shop", managed.folder / "old"
    first.run("ca", "issue", "shop", f"--out={shop}")
    shutil.copytree(first.pki, old)
    shutil.copytree(shop, forgotten := managed.folder / "forgotten")
    words = first.invite()
    third.member.stop()
    with load(hosts[:2], lambda: application(shop)):
        wait_until(lambda: "waits for n3:" in first.run("ca", "rotate", "--wait=1s", status=1).stderr,
                   "only the stopped member is awaited")
        third.start()
        assert "folder of: shop" in second.run("ca", "rotate").stdout
        second.refused("ca", "rotate", "--clients-updated", saying="would be locked out: shop")
        assert "ca-rotation" in second.findings()
        martlet("ca", "renew", shop)
        assert "complete" in third.run("ca", "rotate", "--clients-updated", "--yes").stdout
    former = credentials(first.pki / "ca.pem", old / "admin.pem", old / "admin.key")

    def is_refused(host):
        with host.client(former, seconds=3) as client:
            try:
                client.put(b"key")
            except grpc.RpcError:
                return True

    for host in hosts:
        wait_until(lambda host=host: is_refused(host), "the old CA is dropped")
        assert (old / "ca.key").read_text() not in (host.pki / "ca.key").read_text()
        host.member.kill()
    for host in hosts:
        host.member.start()
    for host in hosts:
        host.await_service()
    assert "has a new CA" in martlet("ca", "renew", forgotten, status=1).stderr
    assert "is complete" in first.run("ca", "rotate", "--clients-updated").stdout
    assert "ca.key" not in (checked := first.run("check")).stdout + checked.stderr
    new = managed.host()
    new.refused(*words, *new.own, saying="rotation of the CA")
    new.join(first.invite())


def test_a_cluster_from_init_adopts_its_ca_under_load(managed):
    hosts, out = [managed.host() for _ in range(3)], managed.folder / "cluster"
    members = ",".join(f"{host.name}={host.address}" for host in hosts)
    martlet("init", f"--members={members}", "--out", out, "--san=etcd.example")
    for host in hosts:
        shutil.copytree(out / host.name, host.folder)
        host.settings.write_text(host.settings.read_text().replace("/var/lib/martlet", str(host.folder)))
        host.member.start()
    hosts[0].run("bootstrap")
    status = ["status", *flags_of(out / "admin", hosts[0])]

    def await_health():
        wait_until(lambda: "healthy, tolerates 1" in martlet(
            *status, "--ignore=ca-member,leader-changes,no-backups,slow-disk,slow-network,flapping,logged-error",
            status=None).stdout, "a healthy cluster", interval=0.5)

    await_health()
    assert "n1, n2, n3" in martlet("ca", "adopt", out, status=1).stderr
    for host in hosts:
        with load([other for other in hosts if other is not host], lambda: application(out / "admin")):
            host.run("ca", "adopt", f"--dir={host.folder}")
            host.member.stop()
            host.member.start()
            await_health()
    with load(hosts, lambda: application(out / "admin")):
        martlet("ca", "adopt", out)
        shutil.rmtree(out / "ca")
        martlet("ca", "renew", out / "admin")
    for host in hosts:
        host.await_service()
    managed.host().join(hosts[1].invite())
    assert "DNS:etcd.example" in openssl("x509", "-in", managed.hosts[-1].pki / "member.pem", "-text")
    assert "The folder admin" in hosts[0].run("ca", "rotate").stdout
    assert "withdrawn" in martlet("ca", "renew", out / "admin", status=1).stderr
    for host in managed.hosts:
        host.shift_clock(700 * DAY)
    wait_until(lambda: all(host.lasts(1000 * DAY) for host in managed.hosts), "the renewals")
