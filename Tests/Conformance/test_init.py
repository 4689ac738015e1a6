"""test_init.py: `martlet init` and `martlet cert`, and clusters that are started from their output alone.

Belongs here: the folders, and an operator's steps with them. Never here: TLS itself (test_cluster_tls.py).
"""

from __future__ import annotations

import re
import shutil
import subprocess

import pytest

import init_hosts
from cluster import wait_until
from etcdctl import TOOLS
from init_hosts import files
from migration import martlet, refused
from server import binary

machines = init_hosts.machines

pytestmark = pytest.mark.martlet

THREE = "--members=n1=10.0.0.1,n2=db2.example:3379,n3=[fd00::3]"


def openssl(*words: object) -> str:
    return subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True, text=True).stdout


@pytest.mark.cluster
@pytest.mark.netns
def test_from_init_to_a_healthy_cluster_that_grows_and_is_renewed(machines):
    etcdctl, folder = TOOLS / "bin/etcdctl-3.5", f"--dir={machines.out}"
    martlet("init", "--members", ",".join(f"n{n}={machines.hosts[n]}" for n in range(3)), "--out", machines.out,
            "--days=20")
    for number in range(3):
        machines.copy(number)
        assert "from /etc/martlet/martlet.env is valid" in machines.run(number, "check").stdout
        machines.start(number)
    wait_until(lambda: "martlet bootstrap" in machines.status()["findings"][0]["fix"], "the advice")
    assert "bootstrapped cluster" in machines.run(1, "bootstrap --wait=60s").stdout
    wait_until(lambda: machines.client("admin", binary(), "status").returncode == 0, "no findings")
    assert machines.client("admin", etcdctl, "put", "/a/b/c", "v").stdout == "OK\n"
    wait_until(lambda: "healthy, tolerates 1 failure" in machines.run(0, "status").stdout, "the local verdict")
    assert "/a/b/" in machines.run(0, "top").stdout
    assert machines.run(2, "shell -f csv 'SELECT key FROM keys'").stdout == '"key"\n"/a/b/c"\n'

    martlet("cert", "add-client", "app", folder)
    martlet("cert", "add-member", f"n3={machines.hosts[3]}", folder)
    machines.copy(3)
    machines.start(3)
    wait_until(lambda: [m["condition"] for m in machines.status()["members"]] == ["up"] * 4, "n3 has joined")
    assert machines.client("app", etcdctl, "endpoint", "health").returncode == 0

    before = machines.status()["members"][0]["certificate_expiry"]
    martlet("cert", "renew", folder)
    machines.copy(0)
    wait_until(lambda: machines.status()["members"][0]["certificate_expiry"] > before, "the new certificate")

    # The others are found from the configuration of a member that is down.
    machines.stop(0)
    wait_until(lambda: "n0 is down" in machines.run(0, "status").stdout, "the finding")
    machines.start(0)

    # The administrator is root once authentication is on, and other clients are not.
    for words in ("user", "add", "root", "--no-password"), ("auth", "enable"):
        wait_until(lambda words=words: machines.client("admin", etcdctl, *words).returncode == 0, words[0])
    assert machines.client("admin", etcdctl, "put", "k", "v").returncode == 0
    assert "permission denied" in machines.client("app", etcdctl, "put", "k", "v").stderr


@pytest.mark.netns
def test_check_sees_a_service_as_systemd_does(machines):
    martlet("init", f"--members=n0={machines.hosts[0]},n1={machines.hosts[1]}", "--out", machines.out)
    machines.copy(0)
    etc = machines.folder / "host0/etc"
    (etc / "passwd").write_text("martlet:x:64999:64999::/:/bin/false\n")
    assert "warning: the user martlet cannot read member.key until" in machines.run(0, "check").stdout
    settings = (etc / "martlet/martlet.env").read_text()
    (etc / "martlet/member.key").rename(etc / "martlet/own.key")
    for text, error in [
        (settings.replace("member.key", "own.key"), "the user martlet cannot read own.key"),
        (settings.replace("\nETCD_", "\nexport ETCD_"), "systemd ignores 19 lines of /etc/martlet/martlet.env"),
        ("\ufeffETCD_NAME=n0\n" + settings, "systemd ignores 1 line of"),
        (settings + "ETCD_ENABLE_PPROF true\n", "/etc/martlet/martlet.env: ETCD_ENABLE_PPROF has no ="),
        (settings + "E\0T\0C\0D\0\n", "/etc/martlet/martlet.env has zero bytes"),
        (settings + "ETCD_INITIAL_CLUSTER_TOKEN=a # ours\n", "/etc/martlet/martlet.env: systemd reads the # comment"),
        (settings + "OTHER=a\\\r\nb\r\n", "/etc/martlet/martlet.env: OTHER continues after a CR"),
        ("ETCD_NAME: n0\n", "/etc/martlet/martlet.env: ETCD_NAME has no ="),
        (settings + "ETCD_WAL_DIR=/etc/wal/own\n", "the user martlet cannot create or write /etc/wal/own"),
        ((machines.out / "n1/martlet.env").read_text(), f"this host does not have the address {machines.hosts[1]}"),
    ]:
        (etc / "martlet/martlet.env").write_text(text)
        done = machines.run(0, "check")
        assert done.returncode == 1 and f"error: {error}" in done.stdout, done
    (etc / "martlet/martlet.env").write_text("ETCD_DATADIR=/x\n")
    assert "unknown variable ETCD_DATADIR" in machines.run(0, "check").stdout


def test_renewing_keeps_what_the_operator_added(tmp_path):
    out, other = tmp_path / "out", tmp_path / "other"
    martlet("init", THREE, "--out", out, "--san=lb.example", "--san=lb2.example")
    martlet("init", THREE, "--out", other)
    trusted = (out / "ca/ca.pem").read_text() + (other / "ca/ca.pem").read_text()
    own = {"n1/ca.pem": trusted, "n1/member.pem.new": "mine",
           "admin/env": "export ETCDCTL_ENDPOINTS=https://lb.example:2379\n"}
    for name, text in own.items():
        (out / name).write_text(text)
    (out / "n2/member.pem").unlink()
    martlet("cert", "renew", "--dir", out)
    assert "Updated ETCD_MARTLET_MEMBERS" in martlet("cert", "add-member", "n4=10.0.0.4", "--dir", out).stdout
    assert {name: (out / name).read_text() for name in own} == own
    assert martlet("cert", "list", "--dir", out).stdout.count("lb.example,lb2.example") == 4


def test_files_that_were_mixed_up_are_named(tmp_path):
    out, other = tmp_path / "out", tmp_path / "other"
    for folder in out, other:
        martlet("init", THREE, "--out", folder)
    shutil.copy(out / "n1/member.pem", out / "n2")
    shutil.copy(out / "n1/member.key", out / "n3")
    (out / "admin/client.key").write_text("")
    listed = martlet("cert", "list", "--dir", out, status=1).stdout
    assert re.search(r"n2 .*issued to n1.*\nn3 .*does not fit its key.*\nadmin .*it is empty", listed)
    shutil.copytree(out / "n1", out / "n1.bak")
    refused("cert", "renew", "--dir", out, saying="n1.bak has the settings of n1")
    shutil.rmtree(out / "n1.bak")
    shutil.copytree(other / "ca", out / "ca", dirs_exist_ok=True)
    before = files(out)
    refused("cert", "renew", "--dir", out, saying="a CA that no other folder trusts")
    assert files(out) == before


def test_the_folders(tmp_path):
    out = tmp_path / "out"
    said = martlet("init", THREE, "--out", f"{out}/", "--san=etcd.example").stdout
    assert f"scp {out}/n1/* root@10.0.0.1:/etc/martlet/" in said
    written = files(out)
    assert sorted(name for name in written if name.startswith(("n1/", "admin/", "ca/"))) == [
        "admin/ca.pem", "admin/client.key", "admin/client.pem", "admin/env", "ca/ca.key", "ca/ca.pem", "ca/san",
        "n1/ca.pem", "n1/martlet.env", "n1/member.key", "n1/member.pem"]
    assert [name for name, text in written.items() if written["ca/ca.key"] in text] == ["ca/ca.key"]
    assert {(out / name).stat().st_mode & 0o777 for name in written if name.endswith(".key")} == {0o600}
    assert out.stat().st_mode & 0o777 == 0o700
    assert b"ETCD_MARTLET_MEMBERS=10.0.0.1:2380,db2.example:3380,[fd00::3]:2380\n" in written["n3/martlet.env"]
    assert b"ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:3379\n" in written["n2/martlet.env"]
    week_ago = subprocess.check_output(["date", "-d", "-7 days", "+%s"], text=True).strip()
    for name, check in ("n1", "-verify_hostname=etcd.example"), ("n3", "-verify_ip=fd00::3"):
        openssl("verify", "-x509_strict", f"-attime={week_ago}", check, "-CAfile", out / "ca/ca.pem",
                out / name / "member.pem")
    assert "Alternative Name" not in openssl("x509", "-text", "-in", out / "admin/client.pem")
    listed = martlet("cert", "list", "--dir", out).stdout
    assert re.search(r"n2 +member .* 730 days left +db2.example,etcd.example", listed)

    refused("init", THREE, "--out", out, saying="exists: nothing was changed")
    refused("cert", "add-client", "admin", "--dir", out, saying="exists")
    refused("cert", "add-member", "n1=10.0.0.9", "--dir", out, saying="both use the name n1", status=2)
    refused("cert", "renew", "n9", "--dir", out, saying="no member or client named")
    refused("cert", "list", "--dir", tmp_path, saying="Name the directory")
    assert files(tmp_path) == {f"out/{name}": text for name, text in written.items()}


@pytest.mark.parametrize("members, words", [
    ("n1=localhost,n2=10.0.0.2", "cannot reach n1 at localhost"),
    ("10.0.0.1", "NAME=HOST"), ("n1=https://a:2379", "without a scheme"), ("../x=a", "not a valid name"),
    ("a=h,b=h", "both use port 2379 of h"), ("a=0.0.0.0", "others can reach"), ("a=10.0.0.256", "others can reach"),
    ("a=h:65535", "one port"), ("a=h:x", "one port"), ("admin=h", "cannot be named"), ("a=$(id)", "others can reach")])
def test_bad_members_are_refused(tmp_path, members, words):
    refused("init", f"--members={members}", "--out", tmp_path / "out", saying=words, status=2)
    assert list(tmp_path.iterdir()) == []


def test_certificates_and_their_ca_are_renewed_after_they_have_expired(tmp_path):
    out, ca = tmp_path / "out", tmp_path / "out/ca/ca.pem"
    martlet("init", THREE, "--out", out, "--san=etcd.example")
    issued = (out / "n1/member.pem").read_bytes()
    (tmp_path / "issued.pem").write_bytes(issued)
    openssl("x509", "-in", ca, "-key", out / "ca/ca.key", "-days", "-1", "-out", ca)
    openssl("x509", "-x509toreq", "-in", out / "n1/member.pem", "-key", out / "n1/member.key",
            "-copy_extensions", "copy", "-out", tmp_path / "request")
    openssl("x509", "-req", "-in", tmp_path / "request", "-CA", ca, "-CAkey", out / "ca/ca.key", "-days", "-1",
            "-copy_extensions", "copy", "-out", out / "n1/member.pem")
    (out / "n2/member.pem").write_text("-----BEGIN CERT")
    keys = {name: text for name, text in files(out).items() if name.endswith(".key")}
    refused("cert", "list", "--dir", out, saying="renew ca, n1, n2")
    refused("cert", "add-client", "app", "--dir", out, saying="cert renew")

    assert "Renewed the CA, n1, n2, n3, admin" in martlet("cert", "renew", "n1", "--dir", out).stdout
    martlet("cert", "list", "--dir", out)
    assert keys.items() <= files(out).items()
    # Members that still have an earlier certificate are trusted too.
    for certificate in out / "n1/member.pem", tmp_path / "issued.pem":
        openssl("verify", "-x509_strict", "-verify_hostname=etcd.example", "-CAfile", out / "n3/ca.pem", certificate)


def test_check_names_what_is_wrong_with_a_members_files(tmp_path):
    out = tmp_path / "out"
    martlet("init", THREE, "--out", out)

    def check(status: int, **more: str) -> str:
        variables = dict(re.findall(r"^(\w+)=(.*)$", (out / "n1/martlet.env").read_text(), re.M))
        variables = {name: value.replace("/var/lib/martlet", str(tmp_path)) for name, value in variables.items()}
        done = subprocess.run([binary(), "check"], env=variables | more, cwd=out / "n1", capture_output=True, text=True)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    assert check(0) == "the configuration of n1 from the environment is valid\n"
    assert "ETCD_QUOTA_BACKEND_BYTES" in check(2, ETCD_QUOTA_BACKEND_BYTES="8G")
    assert "warning: unknown variable ETCD_NAEM" in check(0, ETCD_NAEM="n1")
    assert "ETCD_DATA_DIR contains a # comment" in check(1, ETCD_DATA_DIR="/srv/data # the SSD")
    assert "ETCD_DATA_DIR contains a carriage return" in check(1, ETCD_DATA_DIR="/srv/data\r")
    assert "contains a # comment" in check(2, ETCD_QUOTA_BACKEND_BYTES="8000000000 # 8 GB")
    assert "missing.pem" in check(1, ETCD_TRUSTED_CA_FILE="missing.pem")
    shutil.copy(out / "ca/ca.key", out / "n1")
    assert "ca.key is on this host" in check(0)
    for name in "member.pem", "member.key":
        shutil.copy(out / "n2" / name, out / "n1")
    assert "is for db2.example, not for https://10.0.0.1:2380" in check(1)


@pytest.mark.netns
def test_check_reads_a_service_as_its_unit_does(machines):
    file = machines.folder / "host0/etc/default/etcd"
    file.parent.mkdir(parents=True)
    (machines.folder / "host0/lib").mkdir()
    for text, error in [("DAEMON_ARGS='--bogus'", "bogus"),
                        ("ETCD_INITIAL_CLUSTER=default=http://localhost:2380", "couldn't find local name")]:
        file.write_text(text)
        result = machines.run(0, "check")
        assert result.returncode != 0 and error in result.stdout + result.stderr
    file.unlink()
    file.mkdir()
    assert machines.run(0, "check").returncode == 1, "a file that cannot be read is not valid"


def test_adding_a_member_keeps_the_mode_of_settings(tmp_path):
    martlet("init", "--members=n1=127.0.0.1", "--out", tmp_path / "out")
    file = tmp_path / "out/n1/martlet.env"
    file.chmod(0o600)
    martlet("cert", "add-member", "n2=127.0.0.2", f"--dir={tmp_path}/out")
    assert "127.0.0.2" in file.read_text()
    assert file.stat().st_mode & 0o777 == 0o600
    certificate = file.with_name("member.pem")
    certificate.chmod(0o640)
    martlet("cert", "renew", f"--dir={tmp_path}/out")
    assert certificate.stat().st_mode & 0o777 == 0o644, "its new group may not be the member's"
