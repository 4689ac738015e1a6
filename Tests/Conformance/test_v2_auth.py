"""test_v2_auth.py: API v2 is no way around the users of v3: while they are on, it serves root alone.

Belongs here: who is let in, by what. Never here: users of v3 by themselves (test_auth.py).
"""

from __future__ import annotations

import pytest

from auth import READWRITE, ROOT_PASSWORD, Auth, guarded
from v2 import V2
from v2_accounts import basic

# etcd's API v2 has users of its own, and does not know those of v3.
pytestmark = pytest.mark.martlet
REFUSED = (401, 110, "Insufficient credentials")


@pytest.fixture(scope="module")
def running():
    with guarded("--enable-v2") as (users, server):
        users.make("ann", (READWRITE, b"\0", b"\0"))
        yield users, server


@pytest.mark.parametrize("headers", [
    {}, basic("ann", "ann-secret"), basic("root", "wrong"), basic("nobody", "x"), {"Authorization": "x.1"}])
def test_others_are_refused(running, headers):
    v2 = V2(running[1].endpoint, headers)
    assert v2.get("/").error == REFUSED
    assert v2.put("/a", "1").error == REFUSED
    assert v2.wait("/a").rest().error == REFUSED
    for path in ("/v2/members", "/v2/machines", "/v2/stats/self"):
        reply = v2("GET", path)
        assert (reply.status, reply.json) == (401, {"message": "Insufficient credentials"})


def test_root_is_let_in(running):
    users, server = running
    with_password = V2(server.endpoint, basic("root", ROOT_PASSWORD))
    assert with_password.put("/a", "1").status == 201
    assert with_password("GET", "/v2/members").status == 200
    token = Auth(users.nobody).authenticate("root", ROOT_PASSWORD)
    assert V2(server.endpoint, {"Authorization": token}).get("/a").json["node"]["value"] == "1"


def test_another_password_counts_at_once(running):
    users, server = running
    users.auth.make("rob", "old")
    users.auth.grant_role("rob", "root")
    rob = V2(server.endpoint, basic("rob", "old"))
    assert rob.get("/").status == 200
    users.auth.change_password("rob", "new")
    assert rob.get("/").error == REFUSED
    assert V2(server.endpoint, basic("rob", "new")).get("/").status == 200
