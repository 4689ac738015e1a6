"""test_rights.py: every RPC and HTTP route of a managed cluster, with every kind of identity, against one table.

Belongs here: what a certificate allows. Never here: what a user allows (test_auth.py), which keys connect at all
(test_admission.py).
"""

import re
from pathlib import Path

import grpc
import pytest
import requests

from forgery import files, forge
from launch.certs import Authority
from launch.processes import wait_until
from managed_hosts import credentials, etcdctl

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

SOURCES = Path(__file__).parents[2] / "Sources"
APPLICATION, SNAPSHOTS, OPERATOR, ADMINISTRATOR = range(4)
REFUSALS = {SNAPSHOTS: "--grant=snapshots", OPERATOR: "--grant=operator",
            ADMINISTRATOR: "this needs the administrator's certificate"}

# What each request needs. A method is sent an empty message, which changes nothing or is invalid.
METHODS = {
    APPLICATION: """KV/Range KV/RangeStream KV/Put KV/DeleteRange KV/Txn KV/Compact Watch/Watch History/Changes
        Lease/LeaseGrant Lease/LeaseRevoke Lease/LeaseKeepAlive Lease/LeaseTimeToLive Lease/LeaseLeases
        Lock/Lock Lock/Unlock Election/Campaign Election/Proclaim Election/Leader Election/Observe Election/Resign
        Cluster/MemberList Maintenance/Status Status/Report Health/Check Health/Watch Health/List
        Auth/Authenticate Auth/AuthStatus Auth/UserGet Auth/RoleGet Maintenance/Alarm Storage/Quota Cluster/Standby""",
    SNAPSHOTS: """Maintenance/Snapshot Maintenance/Hash Maintenance/HashKV Maintenance/Defragment SQL/Query
        Auth/UserList Auth/RoleList""",
    OPERATOR: """Maintenance/MoveLeader Maintenance/Downgrade Storage/Format History/Archive Status/Bundle
        Auth/AuthEnable Auth/AuthDisable Auth/UserAdd Auth/UserDelete Auth/UserChangePassword Auth/UserGrantRole
        Auth/UserRevokeRole Auth/RoleAdd Auth/RoleDelete Auth/RoleGrantPermission Auth/RoleRevokePermission""",
    ADMINISTRATOR: """Cluster/MemberAdd Cluster/MemberRemove Cluster/MemberUpdate Cluster/MemberPromote Cluster/Scale
        Cluster/CA Cluster/Config""",
}
NEEDS = {name: level for level, names in METHODS.items() for name in names.split()}
# The empty message of these only reads. Here they disarm no alarm, remove no rule and cancel no demotion.
CHANGES = {"Maintenance/Alarm": b"\x08\x02", "Storage/Quota": b"\x10\x02", "Cluster/Standby": b"\x10\x07"}
# These would wait or act, so they get a message that cannot be decoded.
BLOCKING = ["Lock/Lock", "Election/Campaign", "Election/Observe", "Cluster/Scale"]
ROUTES = {
    APPLICATION: """GET:/health GET:/livez GET:/readyz GET:/version GET:/metrics GET:/debug/vars GET:/ GET:/status.json
        GET:/v2 GET:/v2/keys/k PUT:/v2/keys/k DELETE:/v2/keys/k GET:/v2/members GET:/v2/machines GET:/v2/stats/store
        GET:/v2/stats/self GET:/v2/stats/leader GET:/v2/auth/enable GET:/new""",
    SNAPSHOTS: "GET:/v2/auth/users GET:/v2/auth/users/u GET:/v2/auth/roles GET:/v2/auth/roles/r GET:/v2/auth/%75sers",
    OPERATOR: """PUT:/v2/auth/enable DELETE:/v2/auth/enable PUT:/v2/auth/users/u DELETE:/v2/auth/users/u
        PUT:/v2/auth/roles/r DELETE:/v2/auth/roles/r""",
    ADMINISTRATOR: "POST:/v2/members PUT:/v2/members/1 DELETE:/v2/members/1",
}


def rpc_paths():
    paths = re.findall(r'case \.\w+: "(/[\w.]+/\w+)"', (SOURCES / "Etcd/Method.swift").read_text())
    return {path.rpartition(".")[2]: path for path in paths}


def gateway_routes():
    source = (SOURCES / "Etcd/Wire/JSON/GatewayRoutes.swift").read_text()
    lines = re.findall(r"(?m)^ +([a-z/]+) ([\w.]+/\w+) \w+ \w+$", source)
    return {f"/v3/{path}": method.rpartition(".")[2] for path, method in lines}


def test_the_table_has_a_row_for_every_method_and_route():
    assert sorted(rpc_paths()) == sorted(NEEDS)
    assert len(gateway_routes()) > 40
    routers = [*(SOURCES / "Server/HTTP").glob("*Endpoints.swift"), SOURCES / "Server/Status/Page/StatusPage.swift"]
    served = {path for file in routers for path in re.findall(r'"(/[a-z][\w/.]*)"', file.read_text())}
    listed = [route.partition(":")[2] for routes in ROUTES.values() for route in routes.split()]
    assert len(served) > 12
    assert {path for path in served if not any(each.startswith(path) for each in listed)} == set()


def by_grpc(channel, path, message):
    """Returns the text of the call's error; a stream that stays open has none."""
    call = channel.stream_stream(path)(iter([message]), timeout=20)
    try:
        if path.endswith("/Watch"):
            next(call)
            call.cancel()
        else:
            list(call)
    except grpc.RpcError as error:
        assert error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED), (path, error)
        return error.details()
    return ""


def requests_of(host, pair):
    """Yields the name of each request, the level that it needs, and its error or the start of its response."""
    with host.client(credentials(host.pki / "ca.pem", *pair)) as client:
        messages = {"Watch/Watch": b"\x0a\x03\x0a\x01k"} | dict.fromkeys(BLOCKING, b"\xff")
        for name, path in rpc_paths().items():
            yield name, NEEDS[name], by_grpc(client.channel, path, messages.get(name, b""))
        for name, message in CHANGES.items():
            yield f"{name} as a change", OPERATOR, by_grpc(client.channel, rpc_paths()[name], message)

    def http(verb, path, body=None):
        with requests.request(verb, f"https://{host.address}:2379{path}", json=body, timeout=20, stream=True,
                              cert=tuple(map(str, pair)), verify=host.pki / "ca.pem") as response:
            return next(response.iter_content(400), b"").decode(errors="replace")

    bodies = {"Watch/Watch": {"create_request": {"key": "aw=="}}} | dict.fromkeys(BLOCKING, [])
    for path, name in gateway_routes().items():
        yield path, NEEDS[name], http("POST", path, bodies.get(name, {}))
    yield "disarming through the gateway", OPERATOR, http("POST", "/v3/maintenance/alarm", {"action": "DEACTIVATE"})
    for level, routes in ROUTES.items():
        for route in routes.split():
            yield route, level, http(*route.split(":"))


def check(host, kind, pair, level):
    wrong = []
    for name, needed, said in requests_of(host, pair):
        refusal = next((each for each, text in REFUSALS.items() if text in said), None)
        if refusal != (needed if needed > level else None):
            wrong.append((name, said))
    assert not wrong, kind


def test_each_identity_gets_its_row_and_no_more(managed):
    host = managed.host()
    host.run("cluster", "create", *host.own)
    with host.settings.open("a") as settings:
        settings.write("ETCD_ENABLE_V2=true\n")
    other = Authority(managed.folder / "other")
    with (host.pki / "ca.pem").open("a") as trusted:
        trusted.write(other.cert.read_text())
    host.start()
    for name, flags in ("shop", []), ("job", ["--grant=snapshots"]), ("tool", ["--grant=operator"]):
        said = host.run("ca", "issue", name, f"--out={managed.folder / name}", *flags).stdout
        assert ("cannot administer" in said) == (not flags)
        host.run("ca", "renew", managed.folder / name)
    rights = {each["name"]: each["rights"] for each in host.document("ca", "status")["certificates"]}
    assert rights == {"n1": "administrator", "shop": "application", "job": "snapshots", "tool": "operator"}
    added = other.issue("added", [])
    for kind, pair, level in [
            ("an application", files(managed.folder / "shop"), APPLICATION),
            ("a snapshot job", files(managed.folder / "job"), SNAPSHOTS),
            ("an operator's tool", files(managed.folder / "tool"), OPERATOR),
            ("a member", files(host.pki, "member"), OPERATOR),
            ("a client of a CA that was added by hand", (added.cert, added.key), OPERATOR),
            ("the administrator", files(host.pki, "admin"), ADMINISTRATOR)]:
        check(host, kind, pair, level)

    host.member.stop()
    host.run("recover", f"--data-dir={host.folder}/member", "--yes")
    host.start()
    wait_until(lambda: "ca-keys" in host.findings(), "the list is unconfirmed")
    check(host, "an unknown key with the administrator's name", forge(host.pki, "root"), SNAPSHOTS)


def test_the_role_root_adds_nothing_to_a_certificate(managed):
    [host] = managed.cluster(1)
    host.run("ca", "issue", "apiserver", f"--out={managed.folder}/apiserver")
    for name in "root", "apiserver":
        etcdctl(host, "user", "add", name, "--no-password")
        etcdctl(host, "user", "grant-role", name, "root")
    etcdctl(host, "auth", "enable")
    with host.client(credentials(host.pki / "ca.pem", *files(managed.folder / "apiserver"))) as client:
        client.compact(client.put(b"/registry/key").header.revision)
        for name in "Auth/AuthDisable", "Maintenance/Snapshot", "Cluster/CA":
            assert REFUSALS[NEEDS[name]] in by_grpc(client.channel, rpc_paths()[name], b"")
