"""test_discovery_service.py: founders that find each other at a URL, members of Martlet and of etcd.

Belongs here: Martlet as the service and as its client, with real processes. Never here: which registrations found a
cluster (the unit tests FounderListTests), SRV records (test_discovery.py).
"""

from __future__ import annotations

import json
import subprocess
from contextlib import closing
from pathlib import Path

import grpc
import pytest

from auth import READWRITE, ROOT_PASSWORD, Guarded, guarded
from cluster import Cluster, wait_until
from discovery import SERVICE, founders, new_url
from etcdctl import TOOLS
from forward_proxy import ForwardProxy
from launch.flags import member_flags
from launch.processes import Process
from server import HOST, Server, free_port, make_certificates
from v2 import FORM, V2
from v2_accounts import basic

pytestmark = pytest.mark.cluster


def names(cluster: Cluster, place: int = 0) -> set[str]:
    return {member.name for member in cluster.client(place).members().members}


def test_three_found_a_cluster_and_need_the_url_no_more(tmp_path):
    with Cluster(0, start=False) as cluster:
        with Server(SERVICE) as service:
            url = new_url(service)
            members = founders(cluster, 3, f"--discovery={url}")
            members[0].start(wait=False)
            wait_until(lambda: "waiting for the initial members" in members[0].log(), "the first one waits")
            for member in members[1:]:
                member.start(wait=False)
            cluster.wait_agreed(members)
            late = founders(cluster, 1, f"--discovery={url}")[0]
            late.start(wait=False)
            assert late.wait_exit() == 1
            assert "discovery: cluster is full" in late.log()
            cluster.members.remove(late)
        for member in members:
            member.restart()
        cluster.wait_agreed(members)
        assert names(cluster) == {member.name for member in members}


def test_the_service_gives_nothing_else(tmp_path):
    with Server((*SERVICE, "--enable-v2")) as service:
        ask = V2(service.endpoint)
        assert ask("PUT", "/v2/keys/secret", "value=1", FORM).status == 201
        token = "/" + new_url(service).rpartition("/")[2]
        assert ask("GET", f"{token}/_config/size").json["node"]["value"] == "3"
        for size in ("0", "-1", "10", "x", ""):
            assert ask("GET", f"/new?size={size}").status == 400, size
        for path in (f"{token}/../../../secret", f"{token}/%2e%2e/x", f"{token}/_config/other", f"{token}/a/b"):
            assert ask("GET", path).status == 404, path
        assert ask("PUT", f"{token}/_config/size", "value=9", FORM).status == 405
        assert ask("PUT", f"{token}/12ab", "value=x", FORM).status == 403, "only what is new can be added"
        assert ask("PUT", f"{token}/12ab?prevExist=false", "value=x", FORM).status == 201
        assert ask("PUT", f"{token}/12ab?prevExist=false", "value=y", FORM).status == 412
        assert ask("DELETE", f"{token}/12ab").status == 405
        unknown = "/" + "0" * 32
        for query in ("", "?wait=true&waitIndex=1"):
            assert ask("GET", unknown + query).json["errorCode"] == 100, query
        assert ask("PUT", f"{unknown}/12ab?prevExist=false", "value=x", FORM).status == 404
    with Server() as other:
        assert V2(other.endpoint)("GET", "/new?size=3").status == 404, "it is off by default"


@pytest.fixture
def etcd() -> str:
    found = TOOLS / "bin" / "etcd-3.5"
    if not found.exists():
        pytest.skip("no etcd here: tools.sh --etcd")
    return str(found)


class RealEtcd:
    """A process of etcd 3.5 on free ports."""

    def __init__(self, program: str, folder: Path, name: str, *flags: str) -> None:
        self.client = free_port()
        self.peer = free_port((self.client,))
        urls = [f"http://{HOST}:{port}" for port in (self.client, self.peer)]
        command = [program, *member_flags(name, folder / name, *urls), *flags]
        self.process = Process(command, folder / f"{name}.log").start()

    @property
    def endpoint(self) -> str:
        return f"{HOST}:{self.client}"

    def names(self) -> set[str]:
        """Whom it names as members; nobody while it does not serve."""
        try:
            return {member["name"] for member in V2(self.endpoint)("GET", "/v2/members").json["members"]}
        except (OSError, json.JSONDecodeError, KeyError):
            return set()

    def close(self) -> None:
        self.process.kill()


def test_real_etcds_find_each_other_here(etcd, tmp_path):
    with Server(SERVICE) as service:
        url = new_url(service)
        members = [RealEtcd(etcd, tmp_path, f"e{n}", f"--discovery={url}", "--enable-v2") for n in range(3)]
        try:
            wait_until(lambda: all(m.names() == {"e0", "e1", "e2"} for m in members), "three etcds are one cluster")
        finally:
            for member in members:
                member.close()


def test_members_find_each_other_at_a_real_etcd(etcd, tmp_path):
    registry = RealEtcd(etcd, tmp_path, "registry", "--enable-v2")
    try:
        wait_until(registry.names, "etcd serves")
        ask = V2(registry.endpoint)
        assert ask("PUT", "/v2/keys/tokens/abc/_config/size", "value=3", FORM).status == 201
        with Cluster(0, start=False) as cluster:
            members = founders(cluster, 3, f"--discovery=http://{registry.endpoint}/v2/keys/tokens/abc")
            for member in members:
                member.start(wait=False)
            cluster.wait_agreed(members)
            assert names(cluster) == {member.name for member in members}
    finally:
        registry.close()


def test_members_find_each_other_by_the_protocol_of_etcd_3_6(tmp_path):
    made = make_certificates(tmp_path)
    shown = grpc.ssl_channel_credentials(*(path.read_bytes() for path in (made.ca, made.client_key, made.client_cert)))
    with Server(["--bcrypt-cost=4"], certificates=made, client_cert_auth=True) as registry, \
            closing(Guarded(registry.endpoint, shown)) as users, Cluster(0, start=False) as cluster:
        users.make("ann", (READWRITE, b"/_etcd/registry/", b"/_etcd/registry0"))
        users.root.put(b"/_etcd/registry/mine/_config/size", b"3")
        members = founders(
            cluster, 3, f"--discovery-endpoints=https://{registry.endpoint}", "--discovery-token=mine",
            f"--discovery-cacert={made.ca}", f"--discovery-cert={made.client_cert}",
            f"--discovery-key={made.client_key}", "--discovery-user=ann", "--discovery-password=ann-secret")
        for member in members:
            member.start(wait=False)
        cluster.wait_agreed(members)
        assert names(cluster) == {member.name for member in members}


@pytest.mark.parametrize("is_secure", [False, True], ids=["plain", "tls"])
def test_a_member_registers_through_a_proxy(tmp_path, is_secure):
    made = make_certificates(tmp_path) if is_secure else None
    with Server(SERVICE, certificates=made) as service, ForwardProxy() as proxy, Cluster(0, start=False) as cluster:
        answer = subprocess.run(["curl", "-sSk", f"{service.url}/new?size=1"], capture_output=True, text=True)
        member, = founders(cluster, 1, f"--discovery={answer.stdout}", f"--discovery-proxy={proxy.url}")
        if made:
            # As of a public service, the system's authorities count.
            member.environment = {"SSL_CERT_FILE": str(made.ca)}
        member.start()
        wanted = f"CONNECT {service.endpoint}" if made else f"GET {answer.stdout}/_config/size"
        assert wanted in proxy.requests


@pytest.mark.martlet
def test_where_users_are_checked_a_url_takes_one_and_founders_none():
    with guarded(*SERVICE) as (users, service), Cluster(0, start=False) as cluster:
        users.make("ann", (READWRITE, b"\0", b"\0"))
        for headers in ({}, basic("ann", "ann-secret"), basic("root", "wrong")):
            refusal = V2(service.endpoint, headers)("GET", "/new?size=1")
            assert refusal.status == 401 and "send the request as root" in refusal.text
        url = V2(service.endpoint, basic("root", ROOT_PASSWORD))("GET", "/new?size=1").text
        token = "/" + url.rpartition("/")[2]
        ask = V2(service.endpoint)
        assert ask("GET", f"{token}/_config/size").json["node"]["value"] == "1"
        assert ask("GET", "/" + "0" * 32).status == 404
        assert ask("PUT", f"/{'0' * 32}/12ab?prevExist=false", "value=x", FORM).status == 404
        assert ask("PUT", f"{token}/_config/size?prevExist=false", "value=9", FORM).status == 405
        members = founders(cluster, 1, f"--discovery={url}")
        members[0].start()
        assert len(ask("GET", token).json["node"]["nodes"]) == 1


def test_who_comes_late_joins_and_votes_if_told_to():
    with Server(SERVICE) as service, Cluster(0, start=False) as cluster:
        flags = (f"--discovery={new_url(service, 1)}", "--discovery-fallback=join")
        members = founders(cluster, 3, *flags)
        members[0].start()
        for member in members[1:]:
            member.start(wait=False)
        cluster.wait_agreed(members)

        def voters() -> set[str]:
            return {member.name for member in cluster.client(0).members().members if not member.isLearner}
        wait_until(lambda: voters() == {"n0", "n1", "n2"}, "all three vote")
        members[2].restart()
        cluster.wait_agreed(members)
