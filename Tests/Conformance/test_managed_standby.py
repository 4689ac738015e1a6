"""test_managed_standby.py: from an etcd to a cluster with a managed CA on the same hosts, and back.

Belongs here: `cluster create --standby-of`, the setting standby-of, and etcd's CA. Never here: systemd and Patroni
(Packaging/try-migration.sh), the replay (test_rollback.py).
"""

import re
import shutil
import subprocess

import grpc
import pytest

from auth import Auth
from client import Client, rejected
from launch.certs import Authority
from launch.flags import member_flags, tls_flags
from launch.processes import Process, wait_until
from managed_hosts import credentials
from migration import etcdutl, tool
from traffic import Traffic

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

ADMINISTRATOR = ("PERMISSION_DENIED", "etcdserver: permission denied: this needs the administrator's certificate")


class Etcd:
    """One member with client certificates and users, on a host of the site."""

    def __init__(self, host):
        self.host, self.url, self.data = host, f"https://{host.address}:2379", host.site.folder / "etcd"
        self.ca = Authority(host.site.folder / "etcd-ca")
        self.server, self.root = self.ca.issue("server", [host.address]), self.ca.issue("root", [])
        self.access = [f"--cacert={self.ca.cert}", f"--cert={self.root.cert}", f"--key={self.root.key}"]
        flags = member_flags("default", self.data, self.url, "http://localhost:2380")
        self.process = Process([*host.site.network.launcher(host.node), tool("etcd-3.5"), *flags,
                                *tls_flags(self.server, self.ca.cert)], host.site.folder / "etcd.log").start()
        with self.client() as client:
            wait_until(lambda: client.put(b"/copied"), "etcd serves", ignoring=(grpc.RpcError,))
            auth = Auth(client)
            auth.add_user("root", "secret")
            auth.grant_role("root", "root")
            auth.enable()

    def client(self):
        identity = credentials(self.ca.cert, self.root.cert, self.root.key)
        return Client(self.url.removeprefix("https://"), credentials=identity)

    def moved_client(self, host):
        return host.client(credentials(host.pki / "ca.pem", self.root.cert, self.root.key), seconds=10)

    def has(self, key):
        with self.client() as client:
            return bool(client.get(key))


@pytest.fixture
def etcd(managed):
    made = Etcd(managed.host())
    yield made
    made.process.kill()


def follow(host):
    def has_copy():
        with host.client(seconds=3) as client:
            return client.get(b"/copied")
    host.port = 12379
    host.member.start()
    wait_until(has_copy, f"{host.name} follows etcd", interval=0.3, alive=[host.member], ignoring=(grpc.RpcError,))


def create(etcd, *flags):
    host = etcd.host
    host.run("cluster", "create", f"--standby-of={etcd.url}", *etcd.access, *host.own, "--yes", "--source-clients=all",
             *flags)
    follow(host)
    return host


def source_of(host):
    [setting] = [each for each in host.document("config", "list")["settings"] if each["name"] == "standby-of"]
    return setting["value"], setting["inactive_value"]


def test_a_client_moves_with_its_certificate_and_back_and_no_member_restarts(managed, etcd):
    first, others = create(etcd, "--user=root:secret"), [managed.host(), managed.host()]
    for host in others:
        host.run(*first.invite(), *host.own)
        follow(host)
    first.run("forward", "on", "--yes")
    with etcd.moved_client(others[0]) as client, Traffic([client]) as traffic:
        traffic.progress()
        assert etcd.has(b"/traffic/0")
        Auth(direct := etcd.client()).add_user("second", "other")
        Auth(direct).grant_role("second", "root")
        direct.close()
        new_login = ["config", "set", f"standby-of={etcd.url}", "--send-credentials", *etcd.access]
        others[1].refused(*new_login, "--user=second:mistyped", saying="authentication failed")
        others[1].run(*new_login, "--user=second:other")
        traffic.progress()
        first.run("promote", "--quiet-period=2s", "--renewal-interval=1s")
        etcd.process.kill()
        shutil.rmtree(etcd.data)
        with subprocess.Popen(first.line("rollback", "--yes", f"--etcd={etcd.url}"), env=first.environment, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as command:
            token = next(found[1] for line in command.stdout if (found := re.search(r"-token=(\S+)", line)))
            etcdutl("snapshot", "restore", first.folder / "back.db", f"--data-dir={etcd.data}",
                    f"--initial-cluster-token={token}")
            etcd.process.start()
            assert "Rolled back" in command.communicate(timeout=120)[0]
        traffic.progress()
    with etcd.client() as theirs:
        traffic.verify(theirs)
    story = first.run("events").stdout
    assert re.search("(?s)copied its source.*was promoted.*rollback to etcd began.*rolled back to etcd", story), story
    for host in first, *others:
        host.member.check()
        assert not host.member.says("secret") and not host.member.says("cannot use the source")


def test_the_ca_of_etcd_makes_nobody_an_administrator_or_a_peer_and_can_be_withdrawn(etcd):
    host = create(etcd)
    with etcd.moved_client(host) as client:
        assert Auth(client).users() == ["root"]
        with rejected(*ADMINISTRATOR):
            client.member_add("https://127.0.0.1:1")
        as_guest = [f"--endpoints=https://{host.address}:12379", f"--cacert={host.pki}/ca.pem",
                    *(flag for flag in etcd.access if not flag.startswith("--cacert="))]
        for words in ("token", "create"), ("config", "set", "standby-of=off", "--yes"):
            host.refused(*words, *as_guest, saying="administrator's certificate")

        def is_peer(certificate, key):
            done = subprocess.run(["openssl", "s_client", "-connect", f"{host.address}:12380", "-ign_eof",
                                   "-alpn", "martlet-peer/1", "-cert", certificate, "-key", key],
                                  input="\n" * 99, capture_output=True, text=True, timeout=60)
            return "alert unknown ca" not in done.stderr
        assert is_peer(host.pki / "member.pem", host.pki / "member.key")
        assert not is_peer(etcd.server.cert, etcd.server.key)

        assert "withdraw etcd-ca" in host.run("ca", "rotate").stdout
        host.refused("ca", "rotate", "--clients-updated", saying="withdraw etcd-ca")
        assert client.get(b"/copied")
        host.run("ca", "withdraw", "etcd-ca", "--now", "--yes")
        with pytest.raises(grpc.RpcError):
            client.get(b"/copied")
    host.member.stop()
    follow(host)
    with etcd.moved_client(host) as client, pytest.raises(grpc.RpcError):
        client.get(b"/copied")


@pytest.mark.parametrize("way", ["clone", "recover"])
def test_a_copy_does_not_forward_to_the_source(managed, etcd, way):
    host = create(etcd)
    host.run("forward", "on", "--yes")
    host.member.stop()
    if way == "clone":
        original, host = host, managed.host()
        shutil.copytree(original.folder, host.folder, symlinks=True)
        text = host.settings.read_text().replace(f"{original.folder}/", f"{host.folder}/")
        host.settings.write_text(text.replace(original.address, host.address))
        host.port = 12379
    else:
        host.run("recover", f"--data-dir={host.folder}/member", "--yes")
    host.member.start()
    wait_until(lambda: source_of(host) == ("off", etcd.url), "the setting is inactive", ignoring=(ValueError, KeyError))
    with host.client(seconds=2) as client, pytest.raises(grpc.RpcError):
        client.put(b"/from-the-copy")
    assert not etcd.has(b"/from-the-copy")
    assert "config set standby-of" in host.findings()["standby-flags"]
    host.run("config", "set", f"standby-of={etcd.url}")
    with etcd.client() as theirs, host.client() as ours:
        theirs.put(b"/later")
        wait_until(lambda: ours.get(b"/later"), "it follows again", ignoring=(grpc.RpcError,))


def test_only_an_unused_node_and_a_working_login_make_a_standby(managed, etcd):
    host = etcd.host
    words = ["cluster", "create", f"--standby-of={etcd.url}", *etcd.access, *host.own, "--yes", "--source-clients=all"]
    host.refused(*words, "--user=root:wrong", saying="authentication failed")
    host.refused(*words, f"--address={host.address}:2379", saying="cannot listen on port 2379")

    def run_node(*command):
        flags = member_flags("n", host.folder / "default", f"http://{host.address}:22379", "http://127.0.0.1:22380")
        node = Process(host.line(*flags), managed.folder / "node.log").start()
        with Client(f"{host.address}:22379") as client:
            wait_until(client.leases, "the node serves", ignoring=(grpc.RpcError,))
            for each in command:
                each(client)
        node.stop()

    for use in [[lambda node: node.put(b"k"), lambda node: node.delete(b"k")], [lambda node: node.grant(600)],
                [lambda node: Auth(node).add_role("role")]]:
        run_node(*use)
        host.refused(*words, saying="has been used")
        assert not host.settings.exists()
        shutil.rmtree(host.folder / "default")
    run_node()
    assert "unused store" in host.run(*words).stdout
    host.run(*words)
    follow(host)
    host.refused(*words[:2], "--standby-of=https://127.0.0.1:1", *words[3:], saying="this cluster has the source")
