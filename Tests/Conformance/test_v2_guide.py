"""test_v2_guide.py: the curl commands of etcd's guide to API v2, answered as by etcd 3.5.

Belongs here: the guide's examples, in its order and as people type them, and a request for each of its error codes.
Never here: every rule (test_v2_keys.py), members of a cluster (test_v2_cluster.py). Source: the pages of etcd 2.3 on
its API, members, authentication and error codes. The update of a directory's time is left out: etcd 3.5 fails on it.
"""

from __future__ import annotations

import re
import shlex
import socket
import subprocess

import pytest

from server import HOST, Server
from v2 import V2, Reply, comparable

pytestmark = pytest.mark.martlet

KEYS = """
/v2/keys/message -XPUT -d value="Hello world"
/v2/keys/message
/v2/keys/message -XPUT -d value="Hello etcd"
/v2/keys/message -XDELETE
/v2/keys/foo -XPUT -d value=bar -d ttl=500
/v2/keys/foo
/v2/keys/foo -XPUT -d value=bar -d ttl= -d prevExist=true
/v2/keys/foo -XPUT -d value=bar -d ttl=500
/v2/keys/foo -XPUT -d ttl=500 -d refresh=true -d prevExist=true
/v2/keys/foo?wait=true&waitIndex=7
/v2/keys/queue -XPOST -d value=Job1
/v2/keys/queue -XPOST -d value=Job2
/v2/keys/queue?recursive=true&sorted=true
/v2/keys/dir -XPUT -d ttl=300 -d dir=true
/v2/keys/foo -XPUT -d value=one
/v2/keys/foo?noValueOnSuccess=true -XPUT -d value=one
/v2/keys/foo?prevExist=false -XPUT -d value=three
/v2/keys/foo?prevValue=two -XPUT -d value=three
/v2/keys/foo?prevValue=one -XPUT -d value=two
/v2/keys/foo -XPUT -d value=one
/v2/keys/foo?prevValue=two -XDELETE
/v2/keys/foo?prevIndex=1 -XDELETE
/v2/keys/foo?prevValue=one -XDELETE
/v2/keys/dir2 -XPUT -d dir=true
/v2/keys/foo_dir/foo -XPUT -d value=bar
/v2/keys/
/v2/keys/?recursive=true
/v2/keys/foo_dir?dir=true -XDELETE
/v2/keys/dir2?dir=true -XDELETE
/v2/keys/foo_dir?recursive=true -XDELETE
/v2/keys/_message -XPUT -d value="Hello hidden world"
/v2/keys/message -XPUT -d value="Hello world"
/v2/keys/
/v2/keys/afile -XPUT --data-urlencode value@afile
/v2/keys/afile?quorum=true
"""
# By number; 300, 301 and 400 come of faults.
ERRORS = """
/v2/keys/none
/v2/keys/message?prevValue=x -XDELETE
/v2/keys/queue -XPUT -d value=1
/v2/keys/message/below -XPUT -d value=1
/v2/keys/message?prevExist=false -XPUT -d value=1
/v2/keys/ -XPUT -d value=1
/v2/keys/queue?dir=true -XDELETE
/v2/keys/message?prevValue= -XPUT -d value=1
/v2/keys/message -XPUT -d value=1 -d ttl=x
/v2/keys/message -XPUT -d value=1 -d prevIndex=x
/v2/keys/message?recursive=x
/v2/keys/message -XPUT -d value=%zz
"""
ACCOUNTS = """
/v2/auth/enable
/v2/auth/users/root -XPUT -d '{"user":"root","password":"betterRootPW!"}'
/v2/auth/enable -XPUT
/v2/auth/enable
ROOT /v2/auth/roles/guest -XPUT -d '{"role":"guest","revoke":{"kv":{"write":["/*"]}}}'
ROOT /v2/auth/roles/rkt -XPUT -d '{"role":"rkt","permissions":{"kv":{"read":["/rkt/*"],"write":["/rkt/*"]}}}'
ROOT /v2/auth/roles/fleet -XPUT -d '{"role":"fleet"}'
ROOT /v2/auth/roles/fleet -XPUT -d '{"role":"fleet","grant":{"kv":{"read":["/rkt/fleet","/fleet/*"]}}}'
ROOT /v2/auth/users/rktuser -XPUT -d '{"user":"rktuser","password":"rktpw","roles":["rkt"]}'
ROOT /v2/auth/users/fleetuser -XPUT -d '{"user":"fleetuser","password":"fleetpw"}'
ROOT /v2/auth/users/fleetuser -XPUT -d '{"user":"fleetuser","grant":["fleet"]}'
/v2/keys/rkt/RktData -XPUT -d value=launch -u rktuser:rktpw
/v2/keys/rkt/RktData -XPUT -d value=launch -u fleetuser:fleetpw
/v2/keys/rkt/RktData -XPUT -d value=launch
ROOT /v2/auth/users
ROOT /v2/auth/users/fleetuser
ROOT /v2/auth/roles
ROOT /v2/auth/roles/fleet
ROOT /v2/auth/users/fleetuser -XDELETE
ROOT /v2/auth/roles/fleet -XDELETE
ROOT /v2/auth/roles/fleet
ROOT /v2/auth/enable -XDELETE
"""
JSON = '-H "Content-Type: application/json"'
MEMBERS = f"""
/health
/v2/members
/v2/members/<id> -XPUT {JSON} -d '{{"peerURLs":["http://<peer>"]}}'
/v2/members/272e204152 -XPUT {JSON} -d '{{"peerURLs":["http://10.0.0.10:2380"]}}'
/v2/members/272e204152 -XDELETE
/v2/members -XPOST {JSON} -d '{{"peerURLs":["http://10.0.0.10:2380"]}}'
"""


class Curl:
    """curl as the guide uses it, for one server."""

    def __init__(self, server: Server) -> None:
        self.server = server
        (server.folder / "afile").write_text("Hello\nWorld & all\n")
        member = V2(server.endpoint)("GET", "/v2/members").json["members"][0]
        self.names = {"endpoint": server.endpoint, "peer": f"{HOST}:{server.peer_port}", "id": member["id"]}

    def start(self, line: str, **options: object) -> subprocess.Popen[bytes]:
        line = re.sub(r"^ROOT (\S+)", r"\1 -u root:betterRootPW!", line)
        for name, value in self.names.items():
            line = line.replace(f"<{name}>", value)
        path, *rest = shlex.split(line)
        return subprocess.Popen(["curl", "-sSiL", "--http1.1", "--max-time", "30", self.server.url + path, *rest],
                                cwd=self.server.folder, stdout=subprocess.PIPE, **options)

    def finish(self, process: subprocess.Popen[bytes]) -> Reply:
        """The answer, without what differs from server to server."""
        return self.read(process.communicate()[0])

    def read(self, text: bytes) -> Reply:
        for name, value in self.names.items():
            text = text.replace(value.encode(), f"<{name}>".encode())
        head, _, body = text.partition(b"\r\n\r\n")
        status, *fields = head.decode().split("\r\n")
        headers = {name.lower(): value.strip() for name, _, value in (field.partition(":") for field in fields)}
        return Reply(int(status.split()[1]), headers, re.sub(r'"id":"[0-9a-f]+"', '"id":"<id>"', body.decode()))

    def run(self, line: str) -> Reply:
        return self.finish(self.start(line))


@pytest.fixture(scope="module")
def curls(pair):
    return [Curl(server) for server in pair]


def comparable_text(reply: Reply):
    """Of an answer that need not be JSON."""
    return comparable(reply) if reply.text.startswith("{") else (reply.status, reply.text)


def same(curls: list[Curl], line: str) -> Reply:
    """The answer of both."""
    processes = [curl.start(line) for curl in curls]
    of_etcd, found = [curl.finish(process) for curl, process in zip(curls, processes, strict=True)]
    assert comparable_text(found) == comparable_text(of_etcd), line
    assert {"x-raft-index", "x-raft-term"} & set(of_etcd.headers) <= set(found.headers)
    return found


def waiting(curls: list[Curl], line: str, change: str) -> Reply:
    """What both answer to a request that waits, once something was changed."""
    processes = [curl.start(f"{line} -v", stderr=subprocess.PIPE) for curl in curls]
    for process in processes:
        # The headers are there as soon as the watch has begun.
        assert any(told.startswith(b"< HTTP/1.1 200") for told in process.stderr)
    same(curls, change)
    of_etcd, found = [curl.finish(process) for curl, process in zip(curls, processes, strict=True)]
    assert comparable(found) == comparable(of_etcd), line
    return found


def overwrite(server: Server, times: int) -> None:
    """Sets /other so often, by requests that don't wait for each other."""
    request = b"PUT /v2/keys/other?value=bar HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: 0\r\n\r\n"
    with socket.create_connection((server.host, server.port), 30) as connection:
        connection.sendall(request % b"" * (times - 1) + request % b"Connection: close\r\n")
        answers = b"".join(iter(lambda: connection.recv(1 << 20), b""))
    assert answers.count(b"HTTP/1.1 20") == times


def test_statistics(curls):
    """Runs first: once the guide has added a member, etcd can fail to encode its rates, or lose its leader."""
    for what in ("leader", "self", "store"):
        of_etcd, found = [curl.run(f"/v2/stats/{what}").json for curl in curls]
        assert {name: type(value) for name, value in found.items()} == {
            name: type(value) for name, value in of_etcd.items()}
    of_etcd, found = [curl.run("/version").json for curl in curls]
    assert set(of_etcd) <= set(found)


def test_the_guide(curls):
    for line in (KEYS + ERRORS).split("\n"):
        if line:
            same(curls, line)
    assert waiting(curls, "/v2/keys/foo?wait=true", "/v2/keys/foo -XPUT -d value=bar").json["node"]["value"] == "bar"
    made = same(curls, "/v2/keys/short -XPUT -d ttl=1 -d dir=true")
    assert same(curls, f"/v2/keys/short?wait=true&waitIndex={made.index + 1}").json["action"] == "expire"
    for curl in curls:
        overwrite(curl.server, 1100)
    assert same(curls, "/v2/keys/foo?wait=true&waitIndex=8").json["errorCode"] == 401
    for line in (ACCOUNTS + MEMBERS).split("\n"):
        if line:
            same(curls, line)
