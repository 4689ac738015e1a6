"""test_authorization.py: ways around auth: the other API, the command line, and limits under concurrent requests.

Belongs here: what an anonymous client must not get from a real process. Never here: lagging members (the unit tests
StalePermissionTests), what permissions allow (test_auth_access.py, test_v2_users.py).
"""

from __future__ import annotations

import json
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import grpc
import pytest

from auth import Auth
from client import Client
from cluster import Cluster
from discovery import SERVICE, founders, new_url
from migration import etcdctl, martlet, refused
from server import Server, binary, make_certificates
from v2 import FORM, V2
from v2_accounts import basic

pytestmark = pytest.mark.martlet

ROOT = basic("root", "v2-password")


@pytest.fixture
def v2_guarded() -> Iterator[Server]:
    """A member with v2 auth on, no rights for guests, a secret in v2, and v3 auth off."""
    with Server(["--enable-v2", "--bcrypt-cost=4"]) as server:
        root = V2(server.endpoint, ROOT)
        assert root("PUT", "/v2/auth/users/root", '{"user":"root","password":"v2-password"}').status == 201
        assert root("PUT", "/v2/auth/roles/guest", '{"role":"guest"}').status == 201
        assert root("PUT", "/v2/auth/enable").status == 200
        assert root.put("/secret", "TOPSECRET").status == 201
        yield server


def test_no_snapshot_or_query_has_the_keys_of_v2(v2_guarded: Server, tmp_path: Path) -> None:
    endpoints = f"--endpoints={v2_guarded.url}"
    refused("snapshot", "save", tmp_path / "own.db", endpoints, saying="v2 auth is enabled")
    assert not (tmp_path / "own.db").exists()
    etcdctl(v2_guarded, "snapshot", "save", str(tmp_path / "etcd.db"))
    saved = (tmp_path / "etcd.db").read_bytes()
    assert b"TOPSECRET" not in saved and b'"password"' not in saved
    refused("shell", endpoints, "SELECT * FROM v2_node", saying="v2_node")
    assert V2(v2_guarded.endpoint, ROOT)("DELETE", "/v2/auth/enable").status == 200
    martlet("snapshot", "save", tmp_path / "own.db", endpoints)
    assert b"TOPSECRET" in (tmp_path / "own.db").read_bytes()


def test_the_certificate_of_v2s_root_gets_a_whole_snapshot(tmp_path: Path) -> None:
    made = make_certificates(tmp_path)
    subject = subprocess.run(["openssl", "x509", "-noout", "-subject", "-in", made.client_cert],
                             check=True, capture_output=True, text=True).stdout
    name = subject.rpartition("=")[2].strip()
    tls = [f"--cacert={made.ca}", f"--cert={made.client_cert}", f"--key={made.client_key}"]
    with Server(["--enable-v2", "--bcrypt-cost=4"], certificates=made, client_cert_auth=True) as server:
        def put(path: str, body: object) -> None:
            subprocess.run(["curl", "-fsS", "--noproxy", "*", *" ".join(tls).replace("=", " ").split(), "-XPUT",
                            "-u", "root:p", "-d", json.dumps(body), f"{server.url}/v2/auth/{path}"], check=True)
        put("users/root", {"user": "root", "password": "p"})
        put(f"users/{name}", {"user": name, "password": "p"})
        put("enable", {})
        save = ("snapshot", "save", tmp_path / "own.db", f"--endpoints={server.url}", *tls)
        refused(*save, saying="v2 auth is enabled")
        put(f"users/{name}", {"user": name, "grant": ["root"]})
        martlet(*save)


def test_nobody_becomes_root_of_v2_by_enabling_v3_auth(v2_guarded: Server) -> None:
    root = V2(v2_guarded.endpoint, ROOT)
    with Client(v2_guarded.endpoint) as client:
        auth = Auth(client)
        auth.add_user("root", "mine")
        auth.grant_role("root", "root")
        with pytest.raises(grpc.RpcError) as refusal:
            auth.enable()
        assert refusal.value.code() == grpc.StatusCode.FAILED_PRECONDITION
        assert "disable v2 auth first" in refusal.value.details()
        assert V2(v2_guarded.endpoint, basic("root", "mine")).get("/secret").status == 401
        assert root.get("/secret").json["node"]["value"] == "TOPSECRET"
        assert root("DELETE", "/v2/auth/enable").status == 200
        auth.enable()


@pytest.mark.cluster
def test_no_endpoint_or_log_line_has_the_discovery_token() -> None:
    with Server(SERVICE) as service, Cluster(0, start=False) as cluster:
        url = new_url(service, 1)
        [member] = founders(cluster, 1, "--discovery", url, "--discovery-fallback=join", "--log-level=debug",
                            "--discovery-password=PASSWORD", "--enable-v2")
        member.start()
        ask = V2(member.endpoint)
        paths = ["/debug/vars", "/metrics", "/version", "/health", "/readyz?verbose", "/v2/members", "/v2/stats/self"]
        shown = member.log() + service.log() + "".join(ask("GET", path).text for path in paths)
        assert url.rpartition("/")[2] not in shown and "PASSWORD" not in shown
        assert {"--discovery", "[redacted]", "--log-level=debug"} <= set(ask("GET", "/debug/vars").json["cmdline"])


def test_a_refused_start_does_not_repeat_a_password(tmp_path: Path) -> None:
    for flags in (["--discovery=http://u:PASSWORD@127.0.0.1:1/t"],
                  ["--discovery-endpoints=http://u:PASSWORD@127.0.0.1:1", "--discovery-token=t"]):
        done = subprocess.run([binary(), *flags], cwd=tmp_path, capture_output=True, text=True, timeout=60)
        assert done.returncode != 0 and "--discovery" in done.stderr
        assert "PASSWORD" not in done.stdout + done.stderr


def at_once(server: Server, requests: list[tuple[str, str, str | None]]) -> Counter[int]:
    """Sends all requests, each on its own connection, before it reads a response; counts the statuses."""
    with ExitStack() as stack:
        clients = [stack.enter_context(closing(V2(server.endpoint))) for _ in requests]
        for client in clients:
            assert client("GET", "/version").status == 200
        for client, request in zip(clients, requests, strict=True):
            client.send(*request, FORM)
        return Counter(client.receive().status for client in clients)


def test_discovery_takes_no_more_registrations_than_its_limit() -> None:
    with Server(SERVICE) as service:
        token = "/" + new_url(service).rpartition("/")[2]
        requests = [("PUT", f"{token}/{number:x}?prevExist=false", "value=x") for number in range(200)]
        assert at_once(service, requests) == {201: 100, 403: 100}
        assert len(V2(service.endpoint)("GET", token).json["node"]["nodes"]) == 100


def test_discovery_makes_no_more_tokens_than_its_limit() -> None:
    with Server((*SERVICE, "--enable-v2", "--unsafe-no-fsync")) as service:
        ask = V2(service.endpoint)
        for number in range(990):
            assert ask.put(f"/_etcd/registry/{number}").status == 201
        assert at_once(service, [("GET", "/new", None)] * 30) == {200: 10, 503: 20}
