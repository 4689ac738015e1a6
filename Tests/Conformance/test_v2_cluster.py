"""test_v2_cluster.py: API v2 on three members: any of them answers, and leaders may go.

Belongs here: members, machines and statistics, and what a change of leaders must leave alone. Never here: what a
single request means (test_v2_keys.py).
"""

from __future__ import annotations

import time

import pytest

from cluster import STEADY, Cluster, wait_until
from etcdctl import Etcdctl2
from v2 import V2

JSON = {"Content-Type": "application/json"}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, flags=("--enable-v2", *STEADY)) as cluster:
        yield cluster


@pytest.fixture
def v2s(cluster):
    """A client of each member."""
    clients = [V2(member.endpoint) for member in cluster.members]
    yield clients
    for client in clients:
        client.close()


def test_any_member_takes_any_request(v2s):
    for number, writer in enumerate(v2s):
        made = writer.put(f"/any/{number}", number)
        for reader in v2s:
            assert reader.get(f"/any/{number}", quorum="true").json["node"] == made.json["node"]
    watches = [client.wait("/any", recursive="true") for client in v2s]
    made = v2s[0].delete("/any/0")
    assert [watch.rest().json for watch in watches] == [made.json] * 3


def test_members(cluster, v2s):
    wait_until(lambda: all(client("GET", "/v2/machines").text.count("http") == 3 for client in v2s), "all are listed")
    for client in v2s:
        reply = client("GET", "/v2/members")
        members = reply.json["members"]
        assert {member["peerURLs"][0] for member in members} == {member.peer_url for member in cluster.members}
        assert members == sorted(members, key=lambda member: int(member["id"], 16))
        assert {member["name"] for member in members} == {member.name for member in cluster.members}
        leader = client("GET", "/v2/members/leader").json
        assert leader in members
        assert leader["name"] == cluster.members[cluster.leader()].name
        machines = client("GET", "/v2/machines").text.split(", ")
        assert machines == sorted(member.url for member in cluster.members)


def test_a_member_is_added_and_removed(cluster, v2s):
    url = "http://127.0.0.1:9"
    first = v2s[0]
    assert first("POST", "/v2/members", '{"peerURLs":["nonsense"]}', JSON).status == 400
    assert first("POST", "/v2/members", "{}").status == 415
    taken = f'{{"peerURLs":["{cluster.members[0].peer_url}"]}}'
    # Until all have been connected for a while no member is added.
    wait_until(lambda: first("POST", "/v2/members", taken, JSON).status == 409, "its URL is taken")
    added = first("POST", "/v2/members", f'{{"peerURLs":["{url}"]}}', JSON).json
    assert (added["name"], added["peerURLs"], added["clientURLs"]) == ("", [url], [])
    place = f"/v2/members/{added['id']}"
    assert first("PUT", place, '{"peerURLs":["http://127.0.0.1:10"]}', JSON).status == 204
    removed = Etcdctl2("3.4", cluster.members[0]).ok("member", "remove", added["id"])
    assert removed == f"Removed member {added['id']} from cluster\n"
    assert first("DELETE", place).status == 410
    assert first("DELETE", "/v2/members/1").json == {"message": "No such member: 1"}
    assert first("DELETE", "/v2/members/x").status == 404


def test_statistics(cluster, v2s):
    leader = cluster.leader()
    followers = v2s[leader]("GET", "/v2/stats/leader").json["followers"]
    assert len(followers) >= 2
    for follower in followers.values():
        assert set(follower["latency"]) == {"current", "average", "standardDeviation", "minimum", "maximum"}
        assert set(follower["counts"]) == {"fail", "success"}
    own = v2s[leader]("GET", "/v2/stats/self").json
    assert (own["name"], own["state"]) == (cluster.members[leader].name, "StateLeader")
    assert own["leaderInfo"]["leader"] == own["id"]
    other = v2s[leader - 1]
    assert other("GET", "/v2/stats/leader").status == 403
    assert other("GET", "/v2/stats/self").json["state"] == "StateFollower"
    before = other("GET", "/v2/stats/store").json
    other.get("/")
    other.get("/none")
    after = other("GET", "/v2/stats/store").json
    # etcd reads the same tree for itself, too.
    assert after["getsSuccess"] > before["getsSuccess"]
    assert after["getsFail"] > before["getsFail"]


def test_the_leader_dies(cluster, v2s):
    old = cluster.leader()
    v2s[old].put("/kept", "1", ttl=1000)
    v2s[old].put("/short", "1", ttl=2)
    began = time.monotonic()
    cluster.members[old].kill()
    rest = [client for place, client in enumerate(v2s) if place != old]
    wait_until(lambda: rest[0].put("/after", "1").status in (200, 201), "another leader")
    assert rest[1].get("/kept", quorum="true").json["node"]["value"] == "1"
    wait_until(lambda: rest[1].get("/short").status == 404, "the end of a key under the new leader")
    assert time.monotonic() - began > 1.9
    cluster.members[old].start()
    back = V2(cluster.members[old].endpoint)
    wait_until(lambda: back.get("/", recursive="true").json == rest[0].get("/", recursive="true").json,
               "the member that died has the same")
    back.close()
