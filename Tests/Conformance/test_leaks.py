"""test_leaks.py: the remedies for a leaked key of an application or of a member, with a managed CA.

Belongs here: what a former key can still do, and what the commands claim. Never here: renewals (test_managed_ca.py).
"""

import json
import shutil
import socket
import ssl
from contextlib import closing
from pathlib import Path

import grpc
import pytest
import requests

from launch.processes import wait_until
from managed_hosts import DAY, application, credentials, etcdctl
from migration import martlet
from offsite import PLACE, access, back_up, bucket_for

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]


class Watcher:
    """A client that reads its files once, and keeps its one connection."""

    def __init__(self, host, folder, holder="client"):
        context = ssl.create_default_context(cafile=host.pki / "ca.pem")
        context.load_cert_chain(folder / f"{holder}.pem", folder / f"{holder}.key")
        self.socket = context.wrap_socket(socket.create_connection((host.address, 2379), 20),
                                          server_hostname=host.address)
        body = json.dumps({"create_request": {"key": "bmV2ZXI="}})
        self.socket.sendall(f"POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        received = b""
        while b"created" not in received:
            assert (part := self.socket.recv(4096)), received
            received += part

    def is_open(self):
        self.socket.settimeout(0.5)
        try:
            while self.socket.recv(4096):
                pass
        except TimeoutError:
            return True
        except OSError:
            pass
        return False

    def close(self):
        self.socket.close()


def writes(host, identity, key=b"key"):
    with host.client(identity, seconds=10) as client:
        try:
            return bool(client.put(key))
        except grpc.RpcError as error:
            assert error.code() != grpc.StatusCode.DEADLINE_EXCEEDED
            return False


def issue(host, name, folder_name, *flags):
    host.run("ca", "issue", name, f"--out={host.site.folder / folder_name}", *flags)
    return host.site.folder / folder_name


def restore_alone(host, snapshot):
    host.member.kill()
    shutil.rmtree(host.folder / "member")
    host.run("snapshot", "restore", snapshot, f"--data-dir={host.folder}/member", f"--name={host.name}",
             f"--initial-advertise-peer-urls=https://{host.address}:2380")
    host.start()


def test_a_locked_out_key_loses_its_connections_and_never_returns(managed):
    [member] = managed.cluster(1)
    member.run("snapshot", "save", snapshot := managed.folder / "snapshot")
    shop, bank = issue(member, "shop", "shop"), issue(member, "bank", "bank")
    with closing(Watcher(member, shop)) as leaked, closing(Watcher(member, bank)) as bystander:
        member.run("ca", "withdraw", "shop", "--overlap=1h")
        assert leaked.is_open()
        member.run("ca", "withdraw", "shop")
        assert not leaked.is_open() and bystander.is_open()
    assert not writes(member, application(shop))
    restore_alone(member, snapshot)
    assert not writes(member, application(shop)) and writes(member, application(bank))
    kinds = {each["name"]: each["kind"] for each in member.document("ca", "status")["certificates"]}
    assert kinds == {"n1": "member", "bank": "application", "shop": "locked-out"}
    assert Path(f"/proc/{member.member.child.pid}/coredump_filter").read_text() == "00000000\n"


def test_a_member_that_is_down_is_named_and_its_older_record_takes_no_lock_out_back(managed):
    first, _, third = hosts = managed.cluster(3)
    shop = issue(first, "shop", "shop")
    first.run("snapshot", "save", snapshot := managed.folder / "snapshot")
    wait_until(lambda: b"shop" in (third.pki / "ca.record").read_bytes(), "the copy of the record")
    third.member.stop()
    said = first.run("ca", "withdraw", "shop", "--now", status=1).stderr
    [key] = [each["key"] for each in first.document("ca", "status")["certificates"] if each["name"] == "shop"]
    assert "have not confirmed it: n3 (it does not respond)" in said and f'withdraw {key[:8]}"' in said
    assert not writes(first, application(shop))
    for host in hosts:
        host.member.kill()
    restore_alone(third, snapshot)
    # The restored record changes, so the newer copy of the first host cannot replace it.
    bank = issue(third, "bank", "bank")
    shutil.rmtree(first.folder / "member")
    first.start()
    wait_until(lambda: not writes(third, application(shop)), "the lock-out returns with the host")
    assert writes(first, application(bank))


def test_a_former_key_works_beside_its_successor_only_without_users(managed):
    [member] = managed.cluster(1)
    former = issue(member, "shop", "former")
    member.run("ca", "withdraw", "shop", "--overlap=1h")
    successor = issue(member, "shop", "successor")
    assert writes(member, application(former))
    for name in "root", "shop":
        etcdctl(member, "user", "add", name, "--no-password")
        etcdctl(member, "user", "grant-role", name, "root")
    etcdctl(member, "auth", "enable")
    wait_until(lambda: not writes(member, application(former)), "the former key is refused", 5)
    assert writes(member, application(successor))

    def logs_in(folder):
        """Presents the password through the JSON gateway, with a certificate that is valid."""
        login = {"name": "pg", "password": (folder / "password").read_text().strip()}
        return requests.post(f"https://{member.address}:2379/v3/auth/authenticate", json=login, timeout=20,
                             verify=successor / "ca.pem", cert=(successor / "client.pem", successor / "client.key")).ok

    issue(member, "pg", "without", "--prefix=/service/")
    member.run("ca", "withdraw", "pg", "--now")
    patroni = issue(member, "pg", "patroni", "--prefix=/service/", "--with-password")
    assert logs_in(patroni) and writes(member, application(patroni), b"/service/leader")
    assert (patroni / "password").stat().st_mode & 0o077 == 0
    martlet("ca", "renew", patroni)
    member.run("snapshot", "save", before := managed.folder / "before")
    member.run("ca", "withdraw", "pg", "--now")
    assert not logs_in(patroni)
    newest = issue(member, "pg", "newest", "--prefix=/service/", "--with-password")
    member.run("snapshot", "save", after := managed.folder / "after")
    restore_alone(member, after)
    assert logs_in(newest)
    restore_alone(member, before)
    assert not logs_in(patroni)


def test_a_rotation_retires_a_copied_disk_and_names_the_clients_that_it_leaves_behind(managed):
    first, second, third = hosts = managed.cluster(3)
    shop = issue(first, "shop", "shop")
    copies = [shutil.copytree(host.pki, managed.folder / f"copy-{host.name}") for host in hosts]
    intruder = Watcher(first, copies[0], "admin")
    # No key changes while a member is down, and a kill loses none that is prepared.
    third.member.stop()
    wait_until(lambda: "waits for n3:" in first.run("ca", "rotate", "--wait=1s", status=1).stderr, "the first step")
    assert (second.pki / "next.key").exists()
    assert (second.pki / "member.key").read_bytes() == (copies[1] / "member.key").read_bytes()
    third.start()
    second.member.kill()
    second.start()
    first.refused("ca", "rotate", "--clients-updated", saying="has only begun")
    assert "ca-rotation" in first.findings()
    with closing(Watcher(second, shop)) as unreloaded, closing(intruder):
        first.run("ca", "rotate")
        martlet("ca", "renew", shop)
        first.refused("ca", "rotate", "--clients-updated", saying="  shop at")
        assert "certificates of the old CA: shop at" in first.run("ca", "rotate", "--clients-updated", "-y").stdout
        assert unreloaded.is_open() and not intruder.is_open()
        assert "shop at" in first.findings()["client-ca"]
    wait_until(lambda: "client-ca" not in first.findings(), "the finding ends with the connection")
    for host, copy in zip(hosts, copies, strict=True):
        for holder in "member", "admin":
            assert (host.pki / f"{holder}.key").read_bytes() != (copy / f"{holder}.key").read_bytes()
            assert not writes(host, credentials(host.pki / "ca.pem", copy / f"{holder}.pem", copy / f"{holder}.key"))
    # The cluster knows a host that has lost its data by the new key.
    third.member.kill()
    shutil.rmtree(third.folder / "member")
    third.start()


def test_a_rotation_does_not_wait_for_a_host_that_a_recovery_has_dropped(managed):
    lost, survivor = managed.cluster(2)
    survivor.run("ca", "rotate")
    lost.member.kill()
    survivor.member.stop()
    survivor.run("recover", f"--data-dir={survivor.folder / 'member'}", "--yes")
    survivor.start()
    survivor.refused("ca", "rotate", "--clients-updated", saying="would be locked out: n1")
    survivor.run("ca", "rotate")
    survivor.refused("ca", "rotate", "--clients-updated", "--wait=20s", saying="n1 had the present CA's key and left")
    assert survivor.document("ca", "status")["rotation"] == "none"


def test_a_rotation_waits_for_a_host_that_has_joined_and_not_started(managed):
    [first], late = managed.cluster(1), managed.host()
    first.run("ca", "rotate")
    late.run(*first.invite(), *late.own)
    for _ in range(2):
        first.refused("ca", "rotate", "--clients-updated", saying="would be locked out: n2")
    late.start()
    first.run("ca", "rotate", "--clients-updated")


def test_a_member_that_starts_as_it_takes_its_new_key_opens_its_ports(managed):
    [member] = managed.cluster(1)
    former = {name: (member.pki / name).read_bytes() for name in ("member.key", "member.pem")}
    member.run("ca", "rotate")
    successor = (member.pki / "member.key").read_bytes()
    for _ in range(10):
        member.member.kill()
        for name, content in (former | {"next.key": b"1\n" + successor}).items():
            (member.pki / name).write_bytes(content)
        member.start()
        wait_until(lambda: (member.pki / "member.key").read_bytes() == successor, "the new key")


def test_the_daily_renewal_hides_no_client_that_has_not_reloaded(managed):
    [member] = managed.cluster(1)
    shop = issue(member, "shop", "shop")
    with closing(Watcher(member, shop)):
        member.shift_clock(360 * DAY)
        member.run("ca", "renew", shop)
        assert writes(member, application(shop))
        assert "The client shop connects" in member.findings()["client-certificate"]


def test_a_replacement_keeps_the_lock_outs_and_the_shared_names(managed):
    old, new = managed.host(), managed.host()
    old.run("cluster", "create", *old.own, "--san=etcd.example")
    old.start()
    with bucket_for(managed) as bucket:
        key = back_up(old, bucket)
        shop, bank = issue(old, "shop", "shop"), issue(old, "bank", "bank")
        with old.client() as client:
            early = client.put(b"key").header.revision
        wait_until(lambda: old.run("backup", "check", status=None).returncode == 0, "the archive")
        old.run("ca", "withdraw", "shop", "--now")
        old.member.kill()
        new.run("cluster", "restore", f"--from={PLACE}", *new.own, "--replace", "--yes", f"--to={early}",
                variables=access(bucket) | {"MARTLET_RECOVERY_KEY": key})
        new.start()
        assert not writes(new, application(shop)) and writes(new, application(bank))
    context = ssl.create_default_context(cafile=bank / "ca.pem")
    context.wrap_socket(socket.create_connection((new.address, 2379), 20), server_hostname="etcd.example").close()
