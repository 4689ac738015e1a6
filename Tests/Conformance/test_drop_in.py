"""test_drop_in.py: a command line, variables or a file with which etcd starts start this server too.

Belongs here: settings as people have them, each with what it must lead to. etcd 3.5 passes all but those marked
martlet. Never here: that every flag is known (test_flags.py), what single features do (the tests of their subjects).
"""

from __future__ import annotations

import re
import socket
import ssl
import subprocess
import urllib.request
from collections.abc import Callable
from pathlib import Path

import grpc
import pytest

from auth import DENIED, ROOT_PASSWORD, Auth
from client import Client, rejected
from cluster import Cluster, wait_until
from server import HOST, Certificates, Server, binary, free_port, make_certificates

HEALTHY = '"health":"true"'


class Variant(Server):
    """A server whose usual command line is changed."""

    def __init__(self, change: Callable[[Variant, dict[str, str]], None], **more) -> None:
        self.change = change
        super().__init__(**more)

    def command(self) -> list[str]:
        first, *words = super().command()
        flags = dict(word.removeprefix("--").partition("=")[::2] for word in words)
        self.change(self, flags)
        return [first, *(f"--{name}={value}" for name, value in flags.items())]


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    return make_certificates(tmp_path_factory.mktemp("tls"))


def serves(server: Server) -> None:
    with Client(server.endpoint) as client:
        client.put(b"k", b"v")
        assert client.get(b"k").value == b"v"


def health(url: str, **more) -> str:
    with urllib.request.urlopen(f"{url}/health", timeout=10, **more) as answer:
        return answer.read().decode()


# -- flags and variables ------------------------------------------------------------------------

@pytest.mark.parametrize("flags", [
    ["--enable-v2"], ["--v2-deprecation=write-only"], ["--proxy=off", "--proxy-read-timeout=5"],
    ["--discovery-fallback=proxy"], ["--max-request-bytes=33554432"], ["--max-request-bytes=0x200000"],
    ["--max-concurrent-streams=0"], ["--quota-backend-bytes=53248"], ["--quota-backend-bytes=-1"],
    ["--bcrypt-cost=3"], ["--auth-token-ttl=0"], ["--metrics=other"], ["--grpc-keepalive-interval=-1s"],
    ["--experimental-watch-progress-notify-interval=10ms"], ["--force-new-cluster"], ["--auto-tls"],
    ["--auto-compaction-mode=revision", "--auto-compaction-retention=5m"], ["--client-cert-auth"],
    ["--log-rotation-config-json={}"], ["--cipher-suites=TLS_RSA_WITH_AES_128_GCM_SHA256"],
    ["--peer-client-cert-auth"], ["--peer-cert-allowed-cn=x"], ["--discovery-srv-name=x"], ["--"],
], ids=" ".join)
def test_a_flag_that_etcd_takes_does_not_end_the_start(flags):
    with Server(flags) as server:
        serves(server)


@pytest.mark.parametrize("variables", [
    {"ETCD_ENABLE_V2": "true"}, {"ETCD_VERSION": "3.4.1"}, {"ETCD_HELP": "true"}, {"ETCD_PROXY": "off"},
    {"ETCD_PORT": "tcp://10.0.0.1:2379", "ETCD_SERVICE_HOST": "10.0.0.1"},
], ids=lambda variables: next(iter(variables)))
def test_a_variable_of_images_and_manifests_does_not_end_the_start(variables):
    with Server(environment=variables) as server:
        serves(server)


def test_an_address_of_ipv4_may_stand_in_brackets():
    def change(_, flags):
        for name in flags:
            if name.endswith("urls") or name == "initial-cluster":
                flags[name] = flags[name].replace(HOST, f"[{HOST}]")
    with Variant(change) as server:
        serves(server)
        with Client(server.endpoint) as client:
            member = client.members().members[0]
        assert list(member.clientURLs) == [f"http://[{HOST}]:{server.port}"]
        assert list(member.peerURLs) == [f"http://[{HOST}]:{server.peer_port}"]


@pytest.mark.martlet
def test_peer_urls_are_compared_by_address() -> None:
    # The C library resolves this short form of the address without a name server or an entry in the hosts file.
    def change(_: Variant, flags: dict[str, str]) -> None:
        flags["initial-cluster"] = flags["initial-cluster"].replace(HOST, "127.1")
    with Variant(change) as server:
        serves(server)
        with Client(server.endpoint) as client:
            assert list(client.members().members[0].peerURLs) == [f"http://127.1:{server.peer_port}"]
        server.stop()
        server.start()
        serves(server)


@pytest.mark.martlet
@pytest.mark.cluster
def test_a_cluster_whose_members_advertise_other_spellings_restarts() -> None:
    with Cluster(3, start=False) as cluster:
        for member in cluster.members:
            spelled = member.initial_cluster.replace("127.0.0.", "127.")
            assert spelled != member.initial_cluster
            member.initial_cluster = spelled
        for value in (b"first start", b"restart"):
            for member in cluster.members:
                member.start(wait=False)
            cluster.wait_agreed(cluster.members)
            for member in cluster.members:
                member.wait_ready()
                cluster.client(member).put(b"key", value)
            for member in cluster.members:
                member.stop()

        # The other spelling must not make a member count as a copy, which would ignore a reachable majority.
        forced, paused, _ = cluster.members
        with socket.create_server((paused.host, paused.peer_port)):
            # A label of 64 characters fails to resolve without a query.
            for url in forced.peer_url, forced.peer_url.replace(forced.host, "x" * 64):
                forced.flags += ["--force-new-cluster", f"--initial-advertise-peer-urls={url}"]
                forced.start(wait=False)
                wait_until(lambda: "a majority can be reached" in forced.log(), "the member waits for the majority")
                forced.kill()


def test_a_certificate_of_no_user_passes_the_health_check(certificates: Certificates) -> None:
    credentials = grpc.ssl_channel_credentials(
        certificates.ca.read_bytes(), certificates.client_key.read_bytes(), certificates.client_cert.read_bytes())
    with (Server(["--bcrypt-cost=4"], certificates=certificates, client_cert_auth=True) as server,
          Client(server.endpoint, credentials=credentials) as probe):
        auth = Auth(probe)
        auth.add_user("root", ROOT_PASSWORD)
        auth.grant_role("root", "root")
        auth.enable()
        # `etcdctl endpoint health` accepts this refusal of its read, and then lists the alarms.
        with rejected(*DENIED):
            probe.range(b"health")
        assert not probe.alarm("GET").alarms


def test_progress_is_told_ten_times_a_second_at_most():
    with Server(["--experimental-watch-progress-notify-interval=10ms"]) as server:
        with Client(server.endpoint) as client, client.watch() as watch:
            watch.create(b"k", progress_notify=True)
            assert not watch.receive().events


def test_a_small_quota_has_room_for_something_and_not_for_everything():
    with Server(["--quota-backend-bytes=53248"]) as server, Client(server.endpoint) as client:
        client.put(b"k", b"v")
        with rejected("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded"):
            for number in range(200):
                client.put(b"k%d" % number, b"v" * 1000)
        assert client.get(b"k").value == b"v"


@pytest.mark.martlet
def test_a_quota_counts_from_the_empty_store_on():
    """A page more or less in an empty store shows here."""
    with Server(["--quota-backend-bytes=1000"]) as server:
        serves(server)
    with Server(["--quota-backend-bytes=1"]) as server, Client(server.endpoint) as client:
        with rejected("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded"):
            client.put(b"k")


# -- places to listen at ------------------------------------------------------------------------

def test_http_moves_away_from_the_port_of_grpc():
    port = free_port()
    with Server([f"--listen-client-http-urls=http://{HOST}:{port}"]) as server:
        serves(server)
        assert HEALTHY in health(f"http://{HOST}:{port}")
        with pytest.raises(OSError):
            health(server.url)
        with pytest.raises(grpc.RpcError), Client(f"{HOST}:{port}") as client:
            client.put(b"k")


def test_http_and_https_share_a_port(certificates):
    def change(server, flags):
        flags["listen-client-urls"] += f",https://{HOST}:{server.port}"
        flags["cert-file"], flags["key-file"] = certificates.server_cert, certificates.server_key
    with Variant(change) as server:
        serves(server)
        credentials = grpc.ssl_channel_credentials(certificates.ca.read_bytes())
        with Client(server.endpoint, credentials=credentials) as client:
            assert client.get(b"k").value == b"v"
        assert HEALTHY in health(server.url)
        secure = ssl.create_default_context(cafile=certificates.ca)
        assert HEALTHY in health(f"https://{HOST}:{server.port}", context=secure)


def test_members_reach_each_other_by_unix_sockets():
    """The file is named as the place is, HOST:PORT, and lies where the member was started."""
    def change(_, flags):
        for name in ("listen-peer-urls", "initial-advertise-peer-urls", "initial-cluster"):
            flags[name] = flags[name].replace("http://", "unix://")
    with Variant(change) as server:
        serves(server)
        assert (server.folder / f"{HOST}:{server.peer_port}").is_socket()


# -- TLS ----------------------------------------------------------------------------------------

def test_old_ciphers_beside_good_ones_do_no_harm(certificates):
    suites = "TLS_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
    with Server([f"--cipher-suites={suites}", "--tls-max-version=TLS1.2"],
                certificates=certificates) as server:
        made = ssl.create_default_context(cafile=certificates.ca)
        assert HEALTHY in health(server.url, context=made)


def test_own_certificates_between_members_and_nobody_to_check_them():
    def change(_, flags):
        for name in ("listen-peer-urls", "initial-advertise-peer-urls", "initial-cluster"):
            flags[name] = flags[name].replace("http://", "https://")
        flags["peer-auto-tls"] = flags["peer-client-cert-auth"] = "true"
    with Variant(change) as server:
        serves(server)


def test_own_certificates_for_clients_and_nobody_to_check_theirs():
    def change(_, flags):
        for name in ("listen-client-urls", "advertise-client-urls"):
            flags[name] = flags[name].replace("http://", "https://")
        flags["auto-tls"] = flags["client-cert-auth"] = "true"
    with Variant(change) as server:
        anybody = ssl._create_unverified_context()
        assert HEALTHY in health(f"https://{server.endpoint}", context=anybody)


def test_without_an_authority_of_its_own_that_of_the_system_checks_clients(certificates):
    with Server(["--client-cert-auth"], certificates=certificates,
                environment={"SSL_CERT_FILE": str(certificates.ca)}) as server:
        made = ssl.create_default_context(cafile=certificates.ca)
        with pytest.raises(OSError):
            health(server.url, context=made)
        made.load_cert_chain(certificates.client_cert, certificates.client_key)
        assert HEALTHY in health(server.url, context=made)


@pytest.mark.martlet
def test_a_key_that_cannot_be_used_is_named_with_its_flag_and_fault(certificates, tmp_path):
    empty = tmp_path / "key.pem"
    empty.touch()
    with Server([f"--key-file={empty}"], certificates=certificates, start=False) as server:
        server.start(wait=False)
        assert server.wait_exit() == 1
        assert f"cannot use TLS file {empty}: it is empty (--key-file)" in server.log()


# -- configuration files ------------------------------------------------------------------------

class OfFile(Server):
    """A server that gets all of its settings from a file of these lines and encoding."""

    def __init__(self, *lines: str, encoding: str = "utf-8", end: str = "\n") -> None:
        self.lines, self.encoding, self.line_end = lines, encoding, end
        super().__init__()

    def command(self) -> list[str]:
        first, *words = super().command()
        flags = dict(word.removeprefix("--").partition("=")[::2] for word in words)
        del flags["data-dir"]
        lines = [f"{name}: {value}" for name, value in flags.items()] + list(self.lines)
        path = self.folder / "c.yml"
        path.write_bytes("".join(line + self.line_end for line in lines).encode(self.encoding))
        return [first, f"--config-file={path}"]

    def directories(self) -> list[str]:
        return sorted(path.name for path in self.folder.iterdir() if path.is_dir())


@pytest.mark.parametrize("lines", [
    ["Data-Dir: here"], ["DATA-DIR: here"], ["data-dir: there", "data-dir: here"],
    ["data-dir: here", "Data-Dir: there"], ["Data-Dir: there", "data-dir: here"],
    ["Data-Dir: here", "data-dir:"], ["data-dir: here", "---", "data-dir: there"],
    ["x: &x", "  data-dir: here", "<<: *x"],
], ids=" ".join)
def test_the_data_lies_where_etcd_would_have_it(lines):
    with OfFile(*lines) as server:
        serves(server)
        assert server.directories() == ["here"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-8"])
def test_a_file_as_editors_of_windows_save_it(encoding):
    with OfFile("data-dir: here", "# é", encoding=encoding, end="\r\n") as server:
        serves(server)
        assert server.directories() == ["here"]


@pytest.mark.parametrize("line", [
    "enable-v2: true", "strict-reconfig-check: no", "quota-backend-bytes: 5e9", "initial-cluster-state: ''",
    "listen-metrics-urls: ''", "max-request-bytes: 33554432", "client-transport-security:",
    "experimental-watch-progress-notify-interval: 10000000", "log-outputs: [stderr]",
])
def test_a_line_that_etcd_takes_does_not_end_the_start(line):
    with OfFile("data-dir: here", line) as server:
        serves(server)


# -- other ways to begin ------------------------------------------------------------------------

def test_discovery_means_nothing_to_a_member_that_has_data():
    with Variant(lambda _, flags: flags) as server:
        serves(server)
        server.stop()

        def change(_, flags):
            del flags["initial-cluster"]
            flags["discovery"] = f"http://{HOST}:{server.peer_port}/none"
        server.change = change
        server.start()
        with Client(server.endpoint) as client:
            assert client.get(b"k").value == b"v"


def test_the_first_line_of_the_version_is_what_scripts_cut_out(tmp_path):
    etcd = tmp_path / "etcd"
    etcd.symlink_to(binary())
    done = subprocess.run([etcd, "--version"], capture_output=True, text=True, timeout=20)
    assert done.returncode == 0
    assert re.fullmatch(r"etcd Version: 3\.\d+\.\d+", done.stdout.splitlines()[0])


@pytest.mark.martlet
@pytest.mark.parametrize("name", ["grpc-proxy", "gateway"])
def test_who_wants_a_proxy_is_told_whose_binary_has_it(name, tmp_path: Path):
    done = subprocess.run([binary(), name, "start", "--endpoints=127.0.0.1:1"],
                          capture_output=True, text=True, timeout=20, cwd=tmp_path)
    assert done.returncode == 2
    assert f'run "{name}" with etcd\'s own binary' in done.stderr
    assert not list(tmp_path.iterdir())
