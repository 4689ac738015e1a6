"""test_standby_access.py: a standby gives nobody data that its source would refuse them.

Belongs here: the source's certificates, revocation lists and logins. Never here: following it (test_standby.py).
"""

import grpc
import pytest

from auth import Auth
from client import Client, rejected
from forgery import files, reads
from launch.certs import Authority, Pair
from launch.flags import member_flags, tls_flags
from launch.processes import Process, wait_until
from managed_hosts import credentials
from migration import martlet, refused, tool
from releases import older_release, version_of
from server import Certificates, Server, ServerFailed, binary, free_port
from standbys import at, state, wait_following
from status import status

pytestmark = pytest.mark.martlet

DENIED = "etcdserver: permission denied: the source of this standby requires a "


class SecuredEtcd:
    def __init__(self, folder, address, launcher=(), asks_certificates=True, also=None):
        self.ca = Authority(folder / "etcd-ca")
        server, self.own, self.leaked = (self.ca.issue(name, [address]) for name in ("server", "root", "leaked"))
        self.key = server.key
        port = free_port()
        self.url, peer = f"https://{address}:{port}", f"http://127.0.0.1:{free_port((port,))}"
        tls = (tls_flags(server, self.ca.cert) if asks_certificates
               else [f"--cert-file={server.cert}", f"--key-file={server.key}"])
        self.command = [*launcher, tool("etcd-3.5"), *tls,
                        *member_flags("e", folder / "etcd", self.url, peer, cluster=f"e={peer}"),
                        *([f"--listen-client-urls={self.url},{also}"] if also else [])]
        self.process = Process(self.command, folder / "etcd.log").start()
        self.write_secret()

    def write_secret(self):
        identity = credentials(self.ca.cert, self.own.cert, self.own.key)
        with Client(self.url.removeprefix("https://"), credentials=identity) as client:
            wait_until(lambda: client.put(b"/secret", b"value"), "etcd serves", ignoring=(grpc.RpcError,))

    def require_certificates(self):
        self.process.kill()
        self.process = Process([*self.command, f"--trusted-ca-file={self.ca.cert}"], self.process.log).start()

    def access(self, prefix="--"):
        return [f"{prefix}cacert={self.ca.cert}", f"{prefix}cert={self.own.cert}", f"{prefix}key={self.own.key}"]


@pytest.fixture
def secured():
    started = []

    def start(*arguments, **options):
        started.append(SecuredEtcd(*arguments, **options))
        return started[-1]
    yield start
    for etcd in started:
        etcd.process.kill()


def stops_older_releases(server):
    identity = server.data_dir / "member/martlet/identity"
    return "releases before 0.13.0 must not run this member" in identity.read_text()


def findings(server):
    return [each["id"] for each in status(at(server))["findings"]]


@pytest.mark.parametrize("asks_certificates", [True, False])
def test_a_plain_port_is_closed_only_beside_a_source_that_requires_certificates(secured, tmp_path, asks_certificates):
    etcd = secured(tmp_path, "127.0.0.1", asks_certificates=asks_certificates)
    with Server([f"--martlet-standby-of={etcd.url}", *etcd.access("--martlet-standby-")]) as standby:
        wait_following(standby)
        assert ("standby-closed" in findings(standby)) == asks_certificates
        etcd.process.kill()
        standby.restart()
        assert stops_older_releases(standby) == asks_certificates
        with Client(standby.endpoint) as client:
            if not asks_certificates:
                assert client.get(b"/secret", serializable=True)
                return
            with rejected("PERMISSION_DENIED", DENIED + "client certificate"):
                client.get(b"/secret", serializable=True)
            for words in ["snapshot", "save", tmp_path / "copy"], ["history", "/"]:
                assert "requires a client certificate" in martlet(*words, at(standby), status=None).stderr
            martlet("promote", "--force", "--yes", at(standby))
        wait_until(lambda: not stops_older_releases(standby), "the promotion removes the mark")


def test_it_closes_when_the_source_begins_to_require_certificates_and_not_when_its_tls_fails(secured, tmp_path):
    etcd = secured(tmp_path, "127.0.0.1", asks_certificates=False)
    with Server([f"--martlet-standby-of={etcd.url}", f"--martlet-standby-cacert={etcd.ca.cert}"]) as standby:
        wait_following(standby)
        # etcd reads its key at every handshake, and sends an alert without it.
        hidden = etcd.key.rename(tmp_path / "hidden")
        standby.restart()
        wait_until(lambda: etcd.process.log.read_text().count("rejected connection") > 4, "failed handshakes")
        assert "standby-closed" not in findings(standby)
        hidden.rename(etcd.key)
        etcd.require_certificates()
        wait_until(lambda: "standby-closed" in findings(standby), "the standby closes")


class TrustingStandby(Server):
    """A standby that is configured by flags, and trusts both its own CA and that of its source's clients."""

    def __init__(self, folder, url, ca, login, trusted=None, **more):
        self.ca = own = Authority(folder / "own-ca", "own-ca")
        server, self.own = own.issue("server", ["127.0.0.1"]), own.issue("own", [])
        self.both = folder / "both.pem"
        self.both.write_text(own.cert.read_text() + (trusted or ca).read_text())
        flags = [f"--martlet-standby-cert={login.cert}", f"--martlet-standby-key={login.key}"] if login else []
        super().__init__([f"--martlet-standby-of={url}", f"--martlet-standby-cacert={ca}", *flags],
                         certificates=Certificates(self.both, server.cert, server.key, *[server.cert] * 4),
                         client_cert_auth=True, **more)
        self.access = at(self), f"--cacert={self.both}", f"--cert={self.own.cert}", f"--key={self.own.key}"
        wait_until(lambda: self.read_as(self.own) == "ok", "the copy")

    def connect(self, pair):
        return Client(self.endpoint, credentials=credentials(self.both, pair.cert, pair.key))

    def read_as(self, pair):
        with self.connect(pair) as client:
            try:
                client.range(b"/secret", serializable=True)
            except grpc.RpcError as error:
                return error.details()
        return "ok"

    def restart_with(self, flag):
        self.flags.append(flag)
        self.restart()
        self.flags.pop()

    def advice(self):
        return {each["id"]: each["fix"] for each in status(*self.access)["findings"]}

    def await_advice(self, finding):
        """A member's report follows its record with a short delay."""
        return wait_until(lambda: self.advice().get(finding), f"the finding {finding}")


def test_flags_must_say_which_certificates_of_the_source_count(secured, tmp_path):
    etcd = secured(tmp_path, "127.0.0.1")
    with TrustingStandby(tmp_path, etcd.url, etcd.ca.cert, etcd.own) as standby:
        assert "needs --client-crl-file" in standby.read_as(etcd.leaked)
        assert "--martlet-standby-clients=all" in standby.await_advice("standby-closed")
        for words in ["forward", "on", "--yes"], ["promote"]:
            refused(*words, *standby.access, saying="nothing was changed.*--client-crl-file")
        standby.restart_with(f"--client-crl-file={standby.ca.revoke()}")
        assert "needs --client-crl-file" in standby.read_as(etcd.leaked) and stops_older_releases(standby)
        standby.restart_with(f"--client-crl-file={etcd.ca.revoke(etcd.leaked)}")
        assert standby.read_as(etcd.own) == "ok" and standby.read_as(etcd.leaked) != "ok"
        standby.restart_with("--martlet-standby-clients=all")
        assert standby.read_as(etcd.leaked) == "ok" and not stops_older_releases(standby)
        assert not {"standby-closed", "etcd-ca"} & standby.advice().keys()
        etcd.process.kill()
        standby.flags = []
        standby.restart()
        assert "needs --client-crl-file" in standby.read_as(etcd.leaked)
        standby.await_advice("standby-closed")
        assert "also serves the clients" in martlet("promote", "--force", "--yes", *standby.access).stdout
        assert standby.read_as(etcd.own) == "ok"


@pytest.mark.parametrize("has_login", [True, False])
def test_a_source_that_begins_to_require_certificates_may_have_revoked_some(secured, tmp_path, has_login):
    etcd = secured(tmp_path, "127.0.0.1", asks_certificates=False)
    with (TrustingStandby(tmp_path, etcd.url, etcd.ca.cert, etcd.own if has_login else None) as standby,
          standby.connect(etcd.leaked) as client):
        watch = client.watch()
        watch.create(b"/secret")
        etcd.require_certificates()
        wait_until(lambda: "--client-crl-file" in standby.read_as(etcd.leaked), "the standby closes")
        assert standby.read_as(standby.own) == "ok"
        if has_login:
            etcd.write_secret()
            with pytest.raises(grpc.RpcError, match="--client-crl-file"):
                watch.receive()


def test_a_recovered_standby_stays_closed_and_opens_with_its_source(secured, tmp_path):
    etcd = secured(tmp_path, "127.0.0.1", asks_certificates=False)
    etcd.require_certificates()
    with Server([f"--martlet-standby-of={etcd.url}", *etcd.access("--martlet-standby-")]) as standby:
        wait_until(lambda: stops_older_releases(standby), "the mark")
        wait_following(standby)
        standby.stop()
        martlet("recover", f"--data-dir={standby.data_dir}", "--yes")
        assert stops_older_releases(standby)
        etcd.process.kill()
        etcd.process = Process(etcd.command, etcd.process.log).start()
        standby.start()
        wait_until(lambda: not stops_older_releases(standby), "the source admits everybody again")
        with Client(standby.endpoint) as client:
            assert client.get(b"/secret", serializable=True)


def test_a_standby_that_began_without_tls_must_say_it_too(secured, tmp_path):
    etcd = secured(tmp_path, "127.0.0.1", also=f"http://127.0.0.1:{(port := free_port())}")
    with TrustingStandby(tmp_path, f"http://127.0.0.1:{port}", etcd.ca.cert, etcd.own) as standby:
        standby.flags[0] = f"--martlet-standby-of={etcd.url}"
        standby.restart()
        standby.await_advice("standby-closed")
        assert "--client-crl-file" in standby.read_as(etcd.leaked)


@pytest.mark.parametrize("trusted", ["root", "intermediate"])
def test_an_intermediate_ca_of_the_source_counts_and_so_does_its_list(secured, tmp_path, trusted):
    etcd = secured(tmp_path, "127.0.0.1")
    middle = Authority(tmp_path / "middle", "middle", issuer=etcd.ca)
    good, leaked = middle.issue("good", []), middle.issue("leaked", [])
    revoked = middle.revoke(leaked)
    for pair in good, leaked:
        pair.cert.write_text(pair.cert.read_text() + middle.cert.read_text())
    with TrustingStandby(tmp_path, etcd.url, etcd.ca.cert, etcd.own,
                         trusted=middle.cert if trusted == "intermediate" else None) as standby:
        assert "--client-crl-file" in standby.read_as(leaked)
        standby.flags.append(f"--client-crl-file={revoked}")
        standby.restart()
        if trusted == "root":
            # The standby has never seen the list's issuer, which might be its own CA.
            assert "needs that flag beside it" in standby.await_advice("standby-closed")
            standby.restart_with("--martlet-standby-clients=all")
        assert standby.read_as(good) == "ok" and standby.read_as(leaked) != "ok"


@pytest.fixture
def old():
    if version_of(older_release()) >= (0, 13, 0):
        pytest.skip("the older release closes a standby too")
    return older_release()


@pytest.mark.target("upgrade")
def test_an_older_release_starts_only_where_it_would_serve_nobody_else(secured, tmp_path, old):
    etcd = secured(tmp_path, "127.0.0.1")
    with TrustingStandby(tmp_path, etcd.url, etcd.ca.cert, etcd.own) as standby:
        wait_until(lambda: stops_older_releases(standby), "the mark")
        standby.executable = old
        with pytest.raises(ServerFailed, match="identity"):
            standby.restart()
        standby.executable = binary()
        standby.flags.append(f"--client-crl-file={etcd.ca.revoke(etcd.leaked)}")
        standby.start()
        standby.executable = old
        standby.restart()
        assert standby.read_as(etcd.own) == "ok" and standby.read_as(etcd.leaked) != "ok"
        # The older release rewrites the standby's record, and the source's demands must outlast that.
        etcd.write_secret()
        standby.restart_with("--martlet-standby-compare-interval=1s")
        wait_until(lambda: status(*standby.access)["standby"]["compared_revision"] == 3, "a comparison")
        etcd.process.kill()
        standby.executable = binary()
        standby.flags.pop()
        standby.restart()
        assert "needs --client-crl-file" in standby.read_as(etcd.leaked)


@pytest.mark.target("upgrade")
def test_a_standby_of_an_older_release_keeps_its_clients_with_a_finding(secured, tmp_path, old):
    etcd = secured(tmp_path, "127.0.0.1")
    with TrustingStandby(tmp_path, etcd.url, etcd.ca.cert, etcd.own, executable=old) as standby:
        standby.executable = binary()
        standby.restart()
        standby.await_advice("etcd-ca")
        assert standby.read_as(etcd.leaked) == "ok" and not stops_older_releases(standby)
        standby.restart_with(f"--client-crl-file={etcd.ca.revoke(etcd.leaked)}")
        assert standby.read_as(etcd.leaked) != "ok" and "etcd-ca" not in standby.advice()


@pytest.mark.cluster
@pytest.mark.netns
def test_no_flag_lets_in_the_certificates_of_a_managed_source(managed):
    [source] = managed.cluster(1)
    source.run("ca", "issue", "site", f"--out={(site := managed.folder / 'site')}", "--grant=snapshots")
    login = Pair(*files(site))
    with TrustingStandby(managed.folder, f"https://{source.address}:2379", site / "ca.pem", login) as standby:
        standby.restart_with("--martlet-standby-clients=all")
        assert "no certificate from the managed CA of its source" in standby.read_as(login)
        assert standby.read_as(standby.own) == "ok"
        assert "a CA of its own" in standby.await_advice("standby-closed")


@pytest.mark.cluster
@pytest.mark.netns
def test_the_standby_of_a_managed_cluster_accepts_only_its_own_certificates(managed):
    [source], host = managed.cluster(1), managed.host()
    source.run("ca", "issue", "site", f"--out={(site := managed.folder / 'site')}", "--grant=snapshots")
    words = ["cluster", "create", f"--standby-of=https://{source.address}:2379", f"--cacert={site}/ca.pem",
             f"--cert={site}/client.pem", f"--key={site}/client.key", *host.own, "--yes"]
    host.refused(*words, "--source-clients=all", saying="has a managed CA")
    host.run(*words)
    host.port = 12379
    host.member.start()
    wait_until(lambda: reads(host, files(host.pki, "admin")), "the standby serves", alive=[host.member])
    assert not reads(host, files(site))
    host.run("ca", "issue", "shop", f"--out={managed.folder}/shop")
    assert reads(host, files(managed.folder / "shop"))
    source.run("demote", "--yes")
    host.run("promote")
    assert "ca-keys" not in host.findings()


def test_it_closes_when_the_source_enables_authentication_and_opens_with_its_users():
    with Server() as source, Client(source.endpoint) as theirs:
        theirs.put(b"/secret", b"value")
        with Server([f"--martlet-standby-of={source.url}"]) as standby:
            wait_following(standby)
            auth = Auth(theirs)
            auth.add_user("root", "password")
            auth.grant_role("root", "root")
            auth.enable()
            wait_until(lambda: "standby-closed" in findings(standby), "the standby closes")
            source.stop()
            standby.restart()
            assert stops_older_releases(standby)
            with Client(standby.endpoint) as client, rejected("PERMISSION_DENIED",
                                                              DENIED + "login, and its users are not copied"):
                client.get(b"/secret", serializable=True)
            source.start()
            standby.flags.append("--martlet-standby-user=root:password")
            standby.restart()
            wait_until(lambda: state(standby) and "standby-closed" not in findings(standby), "it has the users")
            wait_until(lambda: not stops_older_releases(standby), "the login removes the mark")
            with Client(standby.endpoint) as client:
                client.metadata = [("token", Auth(client).authenticate("root", "password"))]
                assert client.get(b"/secret")


@pytest.mark.cluster
@pytest.mark.netns
def test_the_operator_says_which_certificates_of_the_source_count_and_sees_who_uses_them(secured, managed):
    host = managed.host()
    etcd = secured(managed.folder, host.address, launcher=managed.network.launcher(host.node))
    own, leaked = (etcd.own.cert, etcd.own.key), (etcd.leaked.cert, etcd.leaked.key)
    later = etcd.ca.issue("later", [])
    words = ["cluster", "create", f"--standby-of={etcd.url}", *etcd.access(), *host.own, "--yes"]
    host.refused(*words, saying="--client-crl-file=FILE")
    host.refused(*words, f"--client-crl-file={etcd.ca.cert}", saying="revocation list")
    host.run(*words, f"--client-crl-file={etcd.ca.revoke(etcd.leaked, form='DER')}")
    host.port = 12379
    host.member.start()
    wait_until(lambda: reads(host, own), "the standby serves", alive=[host.member])
    assert not reads(host, leaked) and "etcd-ca" not in host.findings()
    with host.client(credentials(host.pki / "ca.pem", later.cert, later.key), seconds=5) as client:
        assert client.get(b"/secret")
        host.run("ca", "confirm", f"--client-crl-file={etcd.ca.revoke(later)}")
        with pytest.raises(grpc.RpcError):
            client.get(b"/secret")
    assert not reads(host, leaked)
    seen = [(each["client"], each["ca"]) for each in host.document("ca", "status")["clients"]]
    assert seen == [("root", "etcd-ca")]
    host.refused("ca", "withdraw", "etcd-ca", "--now", saying="root at")
    assert reads(host, own)
    host.run("ca", "withdraw", "etcd-ca", stdin="yes\n")
    assert not reads(host, own)
