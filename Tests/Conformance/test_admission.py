"""test_admission.py: a managed cluster admits the keys that its record lists, and locks nobody else out.

Belongs here: removed hosts, stale and restored records, overlaps, and the events of these. Never here: what an
admitted key may do (test_rights.py), rotations after a leak (test_leaks.py).
"""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from forgery import files, forge, is_peer, reads
from launch.processes import wait_until
from managed_hosts import etcdctl

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]


def issue(host, name, *flags):
    host.run("ca", "issue", name, f"--out={host.site.folder / name}", *flags)
    return files(host.site.folder / name)


def remove(survivor, host):
    [member] = [each for each in survivor.document("status")["members"] if each["name"] == host.name]
    wait_until(lambda: etcdctl(survivor, "member", "remove", member["id"]), "the removal",
               ignoring=(subprocess.CalledProcessError,))


def test_nothing_on_a_removed_hosts_disk_opens_a_port(managed):
    first, second, third = managed.cluster(3)
    shop, disk = issue(first, "shop"), shutil.copytree(third.pki, managed.folder / "disk")
    assert reads(first, files(disk, "admin")) and is_peer(first, files(disk, "member"))
    third.member.stop()
    remove(first, third)
    forged = forge(disk, "n3", third.address)
    for host in first, second:
        wait_until(lambda host=host: not reads(host, files(disk, "admin")), "the administrator is refused", 5)
        for pair in files(disk, "member"), forged, forge(disk, "root"), forge(disk, "root", key=shop[1]):
            assert not reads(host, pair)
        assert reads(host, shop)
        assert not is_peer(host, files(disk, "member")) and not is_peer(host, forged)
    third.member.start()
    wait_until(lambda: third.member.says("was removed from the cluster"), "it learns of its removal")
    third.member.kill()

    assert "ca wiped n3" in first.findings()["ca-exposed"]
    first.refused("ca", "wiped", "n2", saying="is a member")
    first.run("ca", "wiped", "n3")
    assert "ca-exposed" not in first.findings()
    # It returns with its folder, but not with its keys, and its next removal is reported again.
    shutil.rmtree(third.folder / "member")
    third.join(first.invite())
    assert reads(first, files(third.pki, "admin")) and not reads(first, files(disk, "admin"))
    third.member.stop()
    remove(first, third)
    wait_until(lambda: "ca-exposed" in first.findings(), "the next warning")
    story = first.run("events").stdout
    assert re.search("(?s)admitted the host n3.*former host n3 were locked out.*declared wiped.*admitted the host n3",
                     story), story


def test_a_member_that_has_missed_two_joins_forms_a_quorum_with_the_last_host(managed):
    first, second, stale = managed.cluster(3)

    def replace(dead, through):
        dead.member.kill()
        host, words = managed.host(), through.invite()
        words[1] = through.address
        wait_until(lambda: host.run(*words, *host.own, f"--replace={dead.name}", status=None).returncode == 0,
                   f"{dead.name} is replaced", interval=1)
        host.start()
        wait_until(lambda: "tolerates 1" in host.run("status", status=None).stdout, "three voters", interval=0.5)
        return host

    # Putting the member's copy back makes it one that has missed both joins, without costing the quorum meanwhile.
    record = (stale.pki / "ca.record").read_bytes()
    stale.member.stop()
    image = shutil.copytree(stale.folder / "member", managed.folder / "image")
    stale.start()
    fourth = replace(first, through=second)
    fifth = replace(second, through=fourth)
    stale.member.stop()
    fifth.member.stop()
    fourth.member.stop()
    shutil.rmtree(stale.folder / "member")
    shutil.copytree(image, stale.folder / "member")
    (stale.pki / "ca.record").write_bytes(record)
    stale.member.start()
    fifth.start()
    stale.await_service()


def test_a_restored_cluster_admits_and_names_unknown_keys_until_the_list_is_confirmed(managed):
    first, second = managed.cluster(2)
    old_record = (first.pki / "ca.record").read_bytes()
    first.run("snapshot", "save", snapshot := managed.folder / "snapshot")
    late, disk = issue(first, "late"), second.pki
    for host in first, second:
        host.member.stop()
    (first.pki / "ca.record").write_bytes(old_record)
    shutil.rmtree(first.folder / "member")
    first.run("snapshot", "restore", snapshot, f"--data-dir={first.folder}/member", f"--name={first.name}",
              f"--initial-advertise-peer-urls=https://{first.address}:2380")
    first.start()
    assert reads(first, late)
    wait_until(lambda: "admitted 1 unknown key" in first.findings().get("ca-keys", ""), "the warning")
    [client] = first.document("ca", "status")["clients"]
    assert client["client"] == "late" and "unknown key" in client["state"]
    assert "n2 had is still an administrator" in first.findings()["ca-exposed"]
    said = first.run("ca", "confirm", status=1).stderr
    assert "late at" in said and "The host n2 is no member" in said and reads(first, late)
    first.run("ca", "confirm", stdin="yes\n")
    assert not reads(first, late) and not reads(first, files(disk, "admin"))
    assert "ca-keys" not in first.findings() and "impersonate" in first.findings()["ca-exposed"]


def test_root_on_a_member_regains_access_with_a_new_key(managed):
    first, second = managed.cluster(2)
    lost = shutil.copytree(second.pki, managed.folder / "lost")
    second.member.stop()
    for file in files(second.pki, "admin"):
        file.unlink()
    second.member.start()
    wait_until(lambda: (second.pki / "admin.pem").exists() and reads(first, files(second.pki, "admin")), "access")
    second.run("token", "create")
    assert not reads(first, files(lost, "admin"))
    # A recovery admits unknown keys, but neither that one, nor those of a host that is withdrawn afterward.
    for host in second, first:
        host.member.stop()
    first.run("recover", f"--data-dir={first.folder}/member", "--yes")
    first.start()
    assert not reads(first, files(lost, "admin")) and reads(first, files(second.pki, "admin"))
    first.refused("ca", "withdraw", "n1", saying="remove its member")
    first.refused("ca", "withdraw", "n2", saying='until you run "martlet ca confirm"')
    assert not reads(first, files(second.pki, "admin"))


def test_an_overlap_ends_at_its_deadline_even_without_a_quorum(managed):
    first, second = managed.cluster(2)
    shop, till = issue(first, "shop"), issue(first, "till")
    first.refused("ca", "withdraw", "shop", "--overlap=1h", "--now", saying="contradicts", status=2)
    assert "will refuse the key of shop from" in first.run("ca", "withdraw", "shop", "--overlap=1h").stdout
    assert reads(first, shop)
    for host in first, second:
        host.shift_clock(3601)
    second.member.kill()
    wait_until(lambda: not reads(first, shop), "the overlap ends", 15)
    second.start()
    wait_until(lambda: "locked-out" in first.run("ca", "status").stdout, "the lock-out is recorded")
    for host in first, second:
        host.shift_clock(0)
        assert reads(host, till) and not reads(host, shop)


def test_events_say_who_changed_the_users_and_only_root_sees_that(managed):
    [host] = managed.cluster(1)
    shop = issue(host, "shop", "--grant=snapshots")
    host.run("token", "revoke", host.document("token", "create")["id"])
    for words in "user add ann@example.com --no-password", "user add root --no-password", "user grant-role root root":
        etcdctl(host, *words.split())
    etcdctl(host, "auth", "enable")
    host.run("ca", "rotate")
    wanted = (r'(?s)rights "snapshots" was issued for the key \w+ of shop.*token \w+ was created.*was revoked'
              r".*root at \S+ added the user ann@example.com.*gave root the role root.*enabled authentication"
              r".*a rotation added the CA")
    wait_until(lambda: re.search(wanted, host.run("events").stdout), "the events")
    told = host.run("events", f"--cert={shop[0]}", f"--key={shop[1]}", f"--cacert={host.pki}/ca.pem",
                    f"--endpoints=https://{host.address}:2379").stdout
    assert "access has changed" in told and "ann@" not in told


def test_the_audit_log_is_a_setting_that_a_joining_host_follows(managed):
    [first] = managed.cluster(1)
    first.refused("config", "set", "audit-log=/etc/passwd", saying="on or off", status=2)
    first.run("config", "set", "audit-log=on")
    (second := managed.host()).join(first.invite())
    with second.client() as client:
        wait_until(lambda: client.put(b"/logged") and '"/logged"' in (second.folder / "audit.log").read_text(),
                   "the put is logged", ignoring=(FileNotFoundError,))
        first.run("config", "set", "audit-log=off")
        wait_until(lambda: second.member.says("audit-log=off"), "the member follows")
        client.put(b"/unlogged")
    second.member.stop()
    assert "/unlogged" not in (second.folder / "audit.log").read_text()


def test_the_process_list_does_not_show_a_token(managed):
    [first] = managed.cluster(1)
    words, host = first.invite("--uses=2"), managed.host()
    first.member.stop()
    with subprocess.Popen(host.line(*words, *host.own), env=host.environment) as command:
        arguments = Path(f"/proc/{command.pid}/cmdline")
        try:
            wait_until(lambda: "--token=xxxx" in arguments.read_text(), "the token is overwritten", 20)
            assert "mlt1" not in arguments.read_text()
        finally:
            command.kill()
