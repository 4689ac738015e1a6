"""test_v2_users.py: the users and roles that API v2 has of its own, /v2/auth.

Belongs here: what etcd 3.5 answers about them, and what they may do. Never here: those of v3 (test_v2_auth.py),
etcdctl (test_v2_etcdctl.py). Each test that switches checks on has a server of its own.
"""

from __future__ import annotations

import pytest

from server import Server
from v2 import V2
from v2_accounts import ROOT, Accounts, basic, checked

REFUSED = (401, 110, "Insufficient credentials")


def keys(read: list[str] | None = None, write: list[str] | None = None) -> dict:
    return {"kv": {"read": read, "write": write}}


def message(text: str) -> dict[str, str]:
    return {"message": text}


@pytest.fixture
def member():
    with Server(["--enable-v2"]) as server:
        yield server


@pytest.fixture
def accounts(member):
    return Accounts(member.endpoint)


def test_a_new_member(accounts):
    assert accounts("GET", "/enable") == (200, {"enabled": False})
    assert accounts("GET", "/users") == (200, {"users": None})
    assert accounts("GET", "/roles") == (200, {"roles": [{"role": "root", "permissions": keys(["/*"], ["/*"])}]})
    assert accounts("GET", "/users/ann") == (404, message("auth: User ann does not exist."))
    assert accounts("GET", "/roles/dev") == (404, message("auth: Role dev does not exist."))
    assert accounts("DELETE", "/enable") == (409, message("auth: already disabled"))
    assert accounts("PUT", "/enable") == (409, message("auth: No root user available, please create one"))


def test_users(accounts):
    assert accounts.user("ann") == (400, message("auth: Cannot create user ann with an empty password"))
    assert accounts.user("ann", password="a") == (201, {"user": "ann", "roles": None})
    assert accounts.user("bob", password="b", roles=["dev"]) == (200, {"user": "bob", "roles": ["dev"]})
    assert accounts.user("bob", password="b", roles=["dev"]) == (409, message("auth: User bob already exists."))
    assert accounts("GET", "/users/ann") == (200, {"user": "ann"})
    assert accounts("GET", "/users/bob") == (404, message("auth: Role dev does not exist."))
    assert accounts("GET", "/users") == (200, {"users": [{"user": "ann"}, {"user": "bob"}]})
    assert accounts.user("ann", password="new") == (200, {"user": "ann", "roles": []})
    assert accounts.user("ann") == (400, message(
        "auth: User not updated. Use grant/revoke/password to update the user."))
    assert accounts.user("ann", grant=["y", "x"]) == (200, {"user": "ann", "roles": ["x", "y"]})
    assert accounts.user("ann", grant=["x"]) == (409, message("auth: Granting duplicate role x for user ann"))
    assert accounts.user("ann", revoke=["z"]) == (409, message("auth: Revoking ungranted role z for user ann"))
    assert accounts.user("ann", grant=["z"], revoke=["x"]) == (200, {"user": "ann", "roles": ["y", "z"]})
    assert accounts.user("eve", grant=["x"]) == (404, message("auth: User eve does not exist."))
    assert accounts.user("root", password="r") == (201, {"user": "root", "roles": ["root"]})
    assert accounts("DELETE", "/users/ann") == (200, "")
    assert accounts("DELETE", "/users/ann") == (404, message("auth: User ann does not exist"))


def test_roles(accounts):
    dev = keys(["/a/*"], None)
    assert accounts.role("dev", permissions=dev) == (201, {"role": "dev", "permissions": dev})
    assert accounts.role("dev") == (409, message("auth: Role dev already exists."))
    assert accounts("GET", "/roles/dev") == (200, {"role": "dev", "permissions": dev})
    assert accounts.role("dev", grant=keys(["/b"], ["/b", "/a/*"])) == (
        200, {"role": "dev", "permissions": keys(["/a/*", "/b"], ["/a/*", "/b"])})
    assert accounts.role("dev", grant=keys(["/b"])) == (
        409, message("auth: Granting duplicate read permission /b"))
    assert accounts.role("dev", revoke=keys([], ["/b", "/none"])) == (
        200, {"role": "dev", "permissions": keys(["/a/*", "/b"], ["/a/*"])})
    assert accounts.role("dev", revoke=keys(["/none"])) == (
        400, message("auth: Role not updated. Use grant/revoke to update the role."))
    assert accounts.role("ops", grant=keys(["/b"])) == (404, message("auth: Role ops does not exist."))
    assert accounts.role("root") == (403, message("auth: Cannot modify role root: is root role."))
    assert accounts("DELETE", "/roles/root") == (403, message("auth: Cannot modify role root: is root role."))
    assert [role["role"] for role in accounts("GET", "/roles")[1]["roles"]] == ["dev", "root"]
    assert accounts("DELETE", "/roles/dev") == (200, "")
    assert accounts("DELETE", "/roles/dev") == (404, message("auth: Role dev doesn't exist."))


@pytest.mark.parametrize("method, path, body, expected", [
    ("PUT", "/users/ann", "{", (400, message("Invalid JSON in request body."))),
    ("PUT", "/users/ann", {"user": 1}, (400, message("Invalid JSON in request body."))),
    ("PUT", "/users/ann", {"user": "bob"}, (400, message("User JSON name does not match the name in the URL"))),
    ("PUT", "/users/ann", {"user": "ann", "roles": ["x"], "grant": ["y"]},
     (400, message("User JSON contains both roles and grant/revoke"))),
    ("PUT", "/roles/dev", {"role": "ops"}, (400, message("Role JSON name does not match the name in the URL"))),
    ("PUT", "/roles/dev", {"role": "dev", "permissions": keys(["/a"]), "grant": keys(["/b"])},
     (400, message("Role JSON contains both permissions and grant/revoke"))),
    ("GET", "/users/ann/x", None, (400, message("Invalid path"))),
])
def test_requests_that_are_refused(accounts, method, path, body, expected):
    assert accounts(method, path, body) == expected


def test_methods_and_paths(accounts):
    for path, allowed in (("/users", "GET"), ("/roles/x", "GET,PUT,DELETE"), ("/enable", "GET,PUT,DELETE")):
        reply = accounts.v2("POST", "/v2/auth" + path)
        assert (reply.status, reply.headers["allow"]) == (405, allowed)
    for path in ("", "/", "/enabled", "/enable/x", "/others"):
        assert accounts.v2("GET", "/v2/auth" + path).status == 404


def test_checks_are_switched_on_and_off(accounts):
    root = checked(accounts)
    assert accounts("GET", "/enable") == (200, {"enabled": True})
    assert accounts("GET", "/users") == (401, message("Insufficient credentials"))
    assert accounts("PUT", "/users/ann", "{") == (401, message("Insufficient credentials"))
    assert accounts("DELETE", "/enable") == (401, message("Insufficient credentials"))
    assert root("PUT", "/enable") == (409, message("auth: already enabled"))
    assert root("DELETE", "/users/root") == (403, message("auth: Cannot delete root user while auth is enabled."))
    assert root("GET", "/roles/guest") == (200, {"role": "guest", "permissions": keys(["/*"], ["/*"])})
    assert root("DELETE", "/enable") == (200, "")
    assert accounts("GET", "/users/root")[0] == 200


def test_who_may_do_what(member, accounts):
    root = checked(accounts)
    guest = V2(member.endpoint)
    assert guest.put("/a/b", "1").status == 201
    root.role("guest", revoke=keys(["/*"], ["/*"]))
    root.role("guest", grant=keys(["/open"], []))
    root.role("dev", permissions=keys(["/a/*", "/one"], ["/a/b"]))
    root.user("ann", password="ann-secret", roles=["none", "dev"])
    ann, administrator = V2(member.endpoint, basic("ann", "ann-secret")), V2(member.endpoint, ROOT)
    assert administrator.put("/open", "1").status == 201
    # Whoever says nothing is a guest.
    assert guest.get("/open").status == 200
    for reply in (guest.get("/a/b"), guest.put("/open", "2"), guest.delete("/open"), guest.get("/", wait="true")):
        assert reply.error == REFUSED
    # Patterns are paths, or the beginning of paths.
    assert ann.get("/a/b").status == 200
    assert ann.put("/a/b", "2").status == 200
    assert ann.get("/one").error == (404, 100, "/one")
    for reply in (ann.put("/a/c", "2"), ann.get("/open"), ann.get("/one/x"), ann.get("/one", recursive="true"),
                  ann.delete("/a/b", recursive="true"), ann.get("/a"), ann.keys("POST", "/a", value="1")):
        assert reply.error == REFUSED
    assert ann.get("/a/", recursive="true").status == 200
    # Whoever says something wrong is nobody.
    for headers in (basic("ann", "wrong"), basic("nobody", "x"), {"Authorization": "Basic x"}, {"Authorization": "x"}):
        assert V2(member.endpoint, headers).get("/open").error == REFUSED
    # What is about the cluster: all may read, "root" may change.
    for path in ("/v2/members", "/v2/machines", "/v2/stats/self"):
        assert guest("GET", path).status == 200
    assert ann("DELETE", "/v2/members/1").status == 401
    assert administrator("DELETE", "/v2/members/1").status == 404


def test_changes_count_at_once(member, accounts):
    root = checked(accounts)
    root.role("dev", permissions=keys(["/*"], ["/*"]))
    root.user("ann", password="old", roles=["dev"])
    ann = V2(member.endpoint, basic("ann", "old"))
    assert ann.put("/a", "1").status == 201
    root.user("ann", password="new")
    assert ann.put("/a", "2").error == REFUSED
    ann = V2(member.endpoint, basic("ann", "new"))
    assert ann.put("/a", "2").status == 200
    root.user("ann", revoke=["dev"])
    assert ann.put("/a", "3").error == REFUSED
    root("DELETE", "/users/ann")
    assert ann.get("/a").error == REFUSED


def test_users_are_no_keys(member, accounts):
    accounts.user("ann", password="a")
    v2 = V2(member.endpoint)
    assert "nodes" not in v2.get("/", recursive="true").json["node"]
    assert v2.get("/2").status == 404


def test_users_survive_a_crash(member, accounts):
    root = checked(accounts)
    root.role("guest", revoke=keys([], ["/*"]))
    member.restart(9)
    assert V2(member.endpoint).put("/a", "1").error == REFUSED
    assert V2(member.endpoint, ROOT).put("/a", "1").status == 201


@pytest.mark.martlet
def test_no_password_is_in_the_log(member, accounts):
    checked(accounts)
    accounts.user("ann", password="ann-secret")
    V2(member.endpoint, basic("ann", "typed-wrong")).get("/")
    assert not [word for word in ("root-secret", "ann-secret", "typed-wrong") if word in member.log()]
