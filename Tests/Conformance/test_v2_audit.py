"""test_v2_audit.py: what the audit log and the metrics tell of API v2.

Belongs here: its lines and series. Never here: those of v3 (test_audit.py, test_http.py).
"""

from __future__ import annotations

import urllib.request

import pytest

from audit_log import Audited
from cluster import wait_until
from v2 import V2
from v2_accounts import Accounts, basic, checked

pytestmark = pytest.mark.martlet


@pytest.fixture(scope="module")
def member():
    with Audited("--enable-v2") as server:
        yield server


def records(server: Audited, rpc: str, count: int = 1, event: str = "call") -> list[dict]:
    def found() -> list[dict]:
        return [line for line in server.records() if (line["event"], line.get("rpc")) == (event, rpc)]
    return wait_until(lambda: found() if len(found()) >= count else None, f"{count} records of {rpc}", 10)


def test_requests_are_lines(member, v2):
    v2.put("/a/b", "the-value", ttl=100)
    v2.put("/a/b", "other", prevValue="guess")
    made, refused = records(member, "PUT /v2/keys", 2)
    assert (made["key"], made["value_bytes"], made["ttl"], made["code"]) == ("/a/b", 9, 100, "OK")
    assert made["remote"].startswith("127.0.0.1:") and made["micros"] >= 0
    assert refused["code"] == "FailedPrecondition"
    v2("GET", "/v2/members")
    assert records(member, "GET /v2/members")[0]["response_bytes"] > 0
    text = member.audit.read_text()
    assert "the-value" not in text


def test_waits_are_lines(member, v2):
    waiting = v2.wait("/w")
    assert records(member, "GET /v2/keys", event="watch")[-1]["key"] == "/w"
    v2.put("/w", "1")
    waiting.rest()
    assert records(member, "GET /v2/keys")[-1]["key"] == "/w"


def test_users_are_named_and_passwords_are_not():
    with Audited("--enable-v2") as server:
        checked(Accounts(server.endpoint))
        V2(server.endpoint, basic("root", "root-secret")).put("/a", "1")
        V2(server.endpoint, basic("root", "typed-wrong")).put("/a", "1")
        done, refused = records(server, "PUT /v2/keys", 2)
        assert done["user"] == "root"
        assert refused["code"] == "PermissionDenied" and "user" not in refused
        assert records(server, "PUT /v2/auth/users")[0]["name"] == "root"
        told = server.audit.read_text() + server.log()
        assert "root-secret" not in told and "typed-wrong" not in told
        wait_until(lambda: "a login failed" in server.log(), "the log names the failed login")


def test_metrics(member, v2):
    def figure(name: str) -> float:
        with urllib.request.urlopen(member.url + "/metrics") as answer:
            lines = answer.read().decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name + " "))

    names = ('etcd_http_received_total{method="PUT"}', 'etcd_http_successful_duration_seconds_count{method="PUT"}',
             'etcd_debugging_store_writes_total{action="set"}')
    before = [figure(name) for name in names]
    v2.put("/m", "1")
    assert [figure(name) for name in names] == [value + 1 for value in before]
    v2.get("/none")
    assert figure('etcd_http_failed_total{method="GET",code="404"}') >= 1
