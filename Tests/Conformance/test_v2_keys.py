"""test_v2_keys.py: /v2/keys on one member: what a client of etcd 2 reads and changes, and what it is refused.

Belongs here: one promise of etcd's guide to API v2 a test. Never here: random sequences (test_v2_random.py), watches
(test_v2_watch.py), members and statistics (test_v2_cluster.py).
"""

from __future__ import annotations

import time

import pytest

from cluster import wait_until
from server import Server, is_etcd
from v2 import FORM, V2


@pytest.fixture(scope="module")
def member():
    with Server(["--enable-v2"]) as server:
        yield server


def test_set_and_get(v2, k):
    made = v2.put(k + "/a", "1")
    assert made.status == 201
    assert made.json == {"action": "set", "node": {
        "key": k + "/a", "value": "1", "modifiedIndex": made.index, "createdIndex": made.index}}
    again = v2.put(k + "/a", "2")
    assert (again.status, again.index) == (200, made.index + 1)
    assert again.json["prevNode"] == made.json["node"]
    read = v2.get(k + "/a")
    assert (read.status, read.index) == (200, again.index)
    assert read.text == ('{"action":"get","node":{"key":"%s/a","value":"2","modifiedIndex":%d,"createdIndex":%d}}\n'
                         % (k, again.index, again.index))


def test_headers(v2, k):
    headers = v2.put(k, "1").headers
    assert headers["content-type"] == "application/json"
    assert int(headers["x-etcd-cluster-id"], 16) > 0
    assert int(headers["x-raft-index"]) > 0 and int(headers["x-raft-term"]) > 0
    assert headers["access-control-allow-origin"] == "*"
    assert int(v2.get(k).headers["x-raft-index"]) >= int(headers["x-raft-index"])


def test_a_key_that_there_is_not(v2, k):
    reply = v2.get(k + "/x/y")
    assert reply.text == ('{"errorCode":100,"message":"Key not found","cause":"%s","index":%d}\n' % (k, reply.index))
    assert reply.status == 404
    assert v2.delete(k).error == (404, 100, k)


def test_create_and_update(v2, k):
    assert v2.put(k, "1", prevExist="true").error == (404, 100, k)
    assert v2.put(k, "1", prevExist="false").json["action"] == "create"
    assert v2.put(k, "1", prevExist="false").error == (412, 105, k)
    updated = v2.put(k, "2", prevExist="true").json
    assert (updated["action"], updated["prevNode"]["value"]) == ("update", "1")
    assert updated["node"]["createdIndex"] == updated["prevNode"]["createdIndex"]


def test_compare_and_swap(v2, k):
    index = v2.put(k, "1").index
    assert v2.put(k, "2", prevValue="0").error == (412, 101, "[0 != 1]")
    assert v2.put(k, "2", prevIndex=1).error == (412, 101, f"[1 != {index}]")
    assert v2.put(k, "2", prevIndex=1, prevValue="0").error == (412, 101, f"[0 != 1] [1 != {index}]")
    assert v2.put(k, "2", prevValue="1").json["action"] == "compareAndSwap"
    assert v2.put(k, "3", prevIndex=index + 1, prevValue="2").status == 200
    assert v2.put(k + "-none", "3", prevValue="2").error == (404, 100, k + "-none")


def test_compare_and_delete(v2, k):
    index = v2.put(k, "1").index
    assert v2.delete(k, prevValue="2").error == (412, 101, "[2 != 1]")
    assert v2.delete(k, prevIndex=index).json["action"] == "compareAndDelete"
    v2.put(k, dir="true")
    assert v2.delete(k, prevValue="1").error == (403, 102, k)


def test_directories(v2, k):
    assert v2.put(k, dir="true").json["node"]["dir"] is True
    assert v2.put(k, dir="true").error == (403, 102, k)
    assert v2.put(k, "1").error == (403, 102, k)
    assert v2.put(k + "/b/c", "1").status == 201
    v2.put(k + "/a", "1")
    v2.put(k + "/_hidden", "1")
    node = v2.get(k, sorted="true").json["node"]
    assert [child["key"] for child in node["nodes"]] == [k + "/a", k + "/b"]
    assert "nodes" not in node["nodes"][1]
    node = v2.get(k, sorted="true", recursive="true").json["node"]
    assert node["nodes"][1]["nodes"][0]["key"] == k + "/b/c"
    assert v2.get(k + "/_hidden").json["node"]["value"] == "1"
    assert v2.get(k + "/a/x").error == (400, 104, k + "/a")
    assert v2.delete(k).error == (403, 102, k)
    assert v2.delete(k, dir="true").error == (403, 108, k)
    gone = v2.delete(k, recursive="true").json
    assert (gone["action"], gone["node"]["dir"], gone["prevNode"]["dir"]) == ("delete", True, True)
    assert v2.get(k).status == 404


def test_the_root(v2):
    assert v2.get("/").json["node"]["dir"] is True
    assert "key" not in v2.get("").json["node"]
    assert v2.put("/", "1").error == (400, 107, "/")
    assert v2.delete("/", recursive="true").error == (400, 107, "/")


def test_keys_in_order(v2, k):
    made = [v2.keys("POST", k, value=number) for number in range(3)]
    assert [reply.status for reply in made] == [201] * 3
    assert made[0].json["node"]["key"] == f"{k}/{made[0].index:020}"
    nodes = v2.get(k, sorted="true").json["node"]["nodes"]
    assert [node["value"] for node in nodes] == ["0", "1", "2"]


def test_time_to_live(v2, k):
    node = v2.put(k, "1", ttl=100).json["node"]
    assert node["ttl"] == 100
    assert node["expiration"].startswith(time.strftime("%Y-", time.gmtime(time.time() + 100)))
    assert v2.get(k).json["node"]["expiration"] == node["expiration"]
    assert "ttl" not in v2.put(k, "2", prevExist="true", ttl="").json["node"]
    assert v2.put(k, "1", ttl="soon").error == (400, 202, 'invalid value for "ttl"')


@pytest.mark.timed
def test_keys_and_directories_expire(v2, k):
    began = time.monotonic()
    v2.put(k + "/key", "1", ttl=3)
    v2.put(k + "/dir", dir="true", ttl=3)
    v2.put(k + "/dir/inner", "1")
    v2.put(k + "/stays", "1")
    index = v2.put(k + "/kept", "1", ttl=3).index
    v2.put(k + "/kept", ttl=100, refresh="true", prevExist="true")
    wait_until(lambda: len(v2.get(k).json["node"]["nodes"]) == 2, "the end of a key and of a directory")
    assert time.monotonic() - began > 2.9
    event = v2.get(k + "/key", wait="true", waitIndex=index).json
    assert (event["action"], event["prevNode"]["value"]) == ("expire", "1")
    assert v2.get(k + "/dir/inner").status == 404
    assert v2.get(k + "/kept").json["node"]["value"] == "1"


@pytest.mark.martlet
def test_a_directory_gets_another_time_to_live(v2, k):
    # As etcd's guide says; etcd 3.5 answers with an internal error.
    v2.put(k, dir="true", ttl=10)
    assert v2.put(k, dir="true", ttl=1000, prevExist="true").json["node"]["ttl"] == 1000
    assert "ttl" not in v2.put(k, dir="true", prevExist="true").json["node"]


def test_refresh(v2, k):
    v2.put(k, "1", ttl=10)
    node = v2.put(k, ttl=1000, refresh="true").json["node"]
    assert (node["value"], node["ttl"]) == ("1", 1000)
    assert v2.put(k, "2", ttl=10, refresh="true").error == (400, 211, "A value was provided on a refresh")
    assert v2.put(k, refresh="true").error == (400, 212, "No TTL value set")


def test_answers_without_values(v2, k):
    reply = v2.put(k, "1", noValueOnSuccess="true")
    assert (reply.status, reply.text) == (201, '{"action":"set"}\n')


@pytest.mark.parametrize("method, query, error", [
    ("GET", "recursive=x", (400, 209, 'invalid value for "recursive"')),
    ("PUT", "prevIndex=-1", (400, 203, 'invalid value for "prevIndex"')),
    ("GET", "waitIndex=x", (400, 203, 'invalid value for "waitIndex"')),
    ("PUT", "prevValue=", (400, 201, '"prevValue" cannot be empty')),
    ("PUT", "prevExist=maybe", (400, 209, "invalid value for prevExist")),
    ("DELETE", "wait=true", (400, 209, '"wait" can only be used with GET requests')),
    ("GET", "a=%zz", (400, 210, 'invalid URL escape "%zz"')),
    ("GET", "a;b", (400, 210, "invalid semicolon separator in query")),
])
def test_fields_that_are_refused(v2, k, method, query, error):
    reply = v2(method, f"/v2/keys{k}?{query}")
    assert (reply.error, reply.index) == (error, 0)


def test_a_body_counts_before_the_query(v2, k):
    assert v2("PUT", f"/v2/keys{k}?value=query", "value=body", FORM).json["node"]["value"] == "body"
    assert v2("PUT", f"/v2/keys{k}?value=query").json["node"]["value"] == "query"
    assert v2("PUT", f"/v2/keys{k}", "value=1", {"Content-Type": "text/plain"}).json["node"]["value"] == ""


@pytest.mark.parametrize("value", ["ä/€/🎈", '<a href="x">&\\', "\x00\x01\n\t\u2028", "\ufffd"])
def test_any_text(v2, k, value):
    assert v2.put(f"{k}/{value}".replace("\x00", ""), value).json["node"]["value"] == value


def test_bytes_that_are_no_text(v2, k):
    reply = v2("PUT", f"/v2/keys{k}", "value=a%ff%e2%82b", FORM)
    assert '"value":"a\\ufffd\\ufffd\\ufffdb"' in reply.text


def test_other_methods(v2, k):
    reply = v2("PATCH", "/v2/keys" + k)
    assert (reply.status, reply.headers["allow"]) == (405, "HEAD,GET,PUT,POST,DELETE")
    v2.put(k, "1")
    assert (v2.keys("HEAD", k).status, v2.keys("HEAD", k).text) == (200, "")


def test_keys_of_v3_are_others(member, v2, k):
    from client import Client
    client = Client(member.endpoint)
    v2.put(k, "2")
    client.put(k.encode(), b"3")
    assert v2.get(k).json["node"]["value"] == "2"
    assert client.get(k.encode()).value == b"3"
    client.close()


def test_keys_survive_a_crash():
    with Server(["--enable-v2"]) as server:
        v2 = V2(server.endpoint)
        v2.put("/a/b", "1", ttl=1000)
        before = v2.get("/", recursive="true")
        server.restart(9)
        after = V2(server.endpoint).get("/", recursive="true", quorum="true")
        # etcd notes its own start in the same tree.
        assert after.index == before.index or is_etcd()
        assert after.json["node"]["nodes"][0]["nodes"][0]["value"] == "1"
        assert V2(server.endpoint).put("/a/b", "2").index > before.index


@pytest.mark.martlet
def test_without_the_flag_there_is_no_v2():
    with Server() as server:
        assert V2(server.endpoint).get("/").status == 404
