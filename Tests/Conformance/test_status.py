"""test_status.py: `martlet status` on clusters of real processes, with each of its findings provoked.

Belongs here: the table, the verdict, findings and exit statuses. Never here: the page (test_status_page.py).
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import grpc
import pytest
import requests

from auth import ROOT_PASSWORD, guarded
from client import Client
from cluster import STEADY, Cluster, wait_until
from etcdctl import TOOLS
from launch.certs import DAYS, Authority, ClusterCertificates, make_cluster_certificates
from migration import martlet, refused
from server import HOST, Server, free_port
from status import backed_up, finding, flags_of, healthy, status

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


@pytest.fixture
def certificates(tmp_path: Path) -> ClusterCertificates:
    return make_cluster_certificates(tmp_path / "tls", [HOST])


def conditions(document: dict) -> dict[str, str]:
    return {member["name"]: member["condition"] for member in document["members"]}


def test_a_healthy_cluster_has_no_findings_and_is_found_from_one_endpoint(tmp_path):
    with backed_up(tmp_path, *STEADY) as cluster:
        one = f"--endpoints={cluster.members[cluster.follower()].endpoint}"
        document = healthy(one)
        assert document["verdict"] == "healthy, tolerates 1 failure"
        assert document["leader"] == cluster.members[cluster.leader()].name
        assert "fast failover is off" in document["failure_detection"]
        assert conditions(document) == {"n0": "up", "n1": "up", "n2": "up"}

        def table():
            done = martlet("status", one, "--timeout=20s", status=None)
            return done.returncode == 0 and " s ago" in done.stdout and done.stdout.splitlines()

        lines = wait_until(table, "the first backup, and no finding")
        assert re.split(r"  +", lines[0]) == [
            "NAME", "ROLE", "STATE", "LAG", "RELEASE", "SIZE", "FSYNC", "PEER RTT", "ALARMS", "BACKUP", "CERT EXPIRY"]
        assert re.search(r"leader +up +0 .* kB of 8.6 GB", "\n".join(lines))
        assert "Verdict: healthy, tolerates 1 failure" in lines


def test_leader_changes_have_their_causes(tmp_path):
    def last(former: str) -> dict:
        return wait_until(
            lambda: next((c for c in status(*flags_of(cluster))["leader_changes"][:1] if c["from"] == former), None),
            "the change is listed")

    with backed_up(tmp_path) as cluster:
        first = cluster.members[cluster.leader()]
        second = cluster.members[cluster.follower()]
        cluster.hand_over(second)
        assert last(first.name)["description"] == "leadership transfer (a client requested it)"
        second.pause()
        change = last(second.name)
        assert change["cause"] == "missed-heartbeats" and change["outage_ms"] >= 900
        second.resume()
        for _ in range(2):
            cluster.wait_agreed()
            cluster.hand_over(second)
            second.kill()
            wait_until(lambda: last(second.name)["cause"] == "connection-closed", "the crash is listed")
            second.start()
        finding("leader-changes", *flags_of(cluster), saying="crashed")


def test_a_dead_member_and_then_a_lost_quorum(tmp_path):
    with backed_up(tmp_path) as cluster:
        leader = cluster.members[cluster.leader()]
        first, second = (member for member in cluster.members if member is not leader)
        first.kill()
        text, document = finding("member-down", *flags_of(cluster), saying="connection refused")
        assert f"Start {first.name} with the service" in text and "systemctl" not in text
        assert (document["verdict"], document["exit"]) == ("degraded, tolerates no failure", 1)
        second.kill()
        text, document = finding("quorum-lost", *flags_of(cluster))
        assert f"{leader.name} has the newest data" in text and f'stop {leader.name} and run "martlet recover' in text
        assert (document["state"], document["exit"]) == ("unavailable", 2)
        leader.kill()
        assert (status(*flags_of(cluster))["state"], status(*flags_of(cluster))["exit"]) == ("unknown", 3)


def test_an_earlier_report_is_not_reused(tmp_path):
    with backed_up(tmp_path, *STEADY) as cluster:
        leader = cluster.members[cluster.leader()]
        healthy(f"--endpoints={leader.endpoint}")
        for member in cluster.members:
            if member is not leader:
                member.kill()
        assert requests.get(f"{leader.url}/status.json", timeout=30).json()["state"] == "unavailable"


def test_a_member_that_keeps_restarting(tmp_path):
    with backed_up(tmp_path, *STEADY) as cluster:
        member = cluster.members[cluster.follower()]
        for _ in range(4):
            healthy(*flags_of(cluster))
            member.restart(signal.SIGKILL)
        finding("flapping", *flags_of(cluster), saying=f"{member.name} keeps restarting")


def test_a_clone_and_swapped_data_directories(tmp_path):
    with backed_up(tmp_path, *STEADY) as cluster:
        one, other = (cluster.members[cluster.follower(nth)] for nth in (0, 1))
        one.stop()
        shutil.copytree(one.data_dir, tmp_path / "copy")
        one.start()
        with Server(data_dir=tmp_path / "copy", start=False) as clone:
            clone.start(wait=False)
            finding("clone", *flags_of(cluster), saying=f"claimed to be {one.name}")
        for member in one, other:
            member.stop()
        one.data_dir, other.data_dir = other.data_dir, one.data_dir
        for member in one, other:
            member.start(wait=False)
        wait_until(lambda: "whether data directories were swapped" in str(status(*flags_of(cluster))), "the advice")


def test_a_learner_that_should_vote(tmp_path):
    with Cluster(2) as cluster:
        _, number = cluster.add(learner=True)
        finding("learner", *flags_of(cluster), saying=f"etcdctl member promote {number:x}")


def test_a_stale_member_is_not_advised_to_replace_the_recovered_one(tmp_path):
    with backed_up(tmp_path) as cluster:
        for member in cluster.members:
            member.stop()
        martlet("recover", "--yes", f"--data-dir={cluster.members[0].data_dir}")
        cluster.members[0].start()
        cluster.members[1].start(wait=False)
        finding("quorum-lost", f"--endpoints={cluster.members[1].endpoint}", saying='do not run "martlet recover" here')


@pytest.mark.timed
def test_it_finishes_within_two_seconds_although_members_hang(tmp_path):
    with backed_up(tmp_path) as cluster:
        for member in cluster.members[:2]:
            member.pause()
        began = time.monotonic()
        document = status(*flags_of(cluster))
        assert time.monotonic() - began < 2
        assert [conditions(document)[name] for name in ("n0", "n1")] == ["no response"] * 2
        assert document["state"] == "unavailable"


@pytest.mark.netns
def test_partitions(tmp_path):
    with backed_up(tmp_path, network=True) as cluster:
        flags = flags_of(cluster)
        one, other = cluster.follower(), cluster.follower(1)
        cluster.network.cut(one, other)
        finding("partition", *flags, saying=f"One-way partition: packets from n{one} do not reach n{other}")
        cluster.network.isolate(one)
        leader = f"n{cluster.wait_agreed([m for m in cluster.members if m.number != one])}"
        _, document = finding("partition", *flags, saying="are running, but cannot reach each other")
        assert document["leader"] == leader
        cluster.network.heal()
        healthy(*flags, "--ignore=slow-network,leader-changes,flapping")


def test_a_member_that_only_connects_outward(tmp_path):
    with backed_up(tmp_path) as cluster:
        member = cluster.members[cluster.follower()]
        member.stop()
        member.flags.append(f"--listen-peer-urls=http://{HOST}:{free_port()}")
        member.start(wait=False)
        text, _ = finding("partition", *flags_of(cluster), saying=f"although {member.name} can connect to")
        assert "--listen-peer-urls" in text


def test_a_slow_disk(tmp_path, shim):
    with backed_up(tmp_path, *STEADY, shim=shim) as cluster:
        member, client = cluster.members[cluster.follower()], cluster.client(cluster.leader())
        member.slow_disk(200)
        # The mean includes the fast calls of the start, so it takes several slow ones.
        wait_until(lambda: client.put(b"k", b"v") and "slow-disk" in str(status(*flags_of(cluster))), "the finding")
        finding("slow-disk", *flags_of(cluster), saying=f"The disk of {member.name} is slow")


@pytest.mark.netns
def test_a_member_that_lags(tmp_path):
    with backed_up(tmp_path, *STEADY, network=True) as cluster:
        member, leader = cluster.members[cluster.follower()], cluster.leader()
        member.kill()
        for number in range(30):
            cluster.client(leader).put(b"k%d" % number, os.urandom(1 << 20))
        cluster.network.slow(leader, 4)
        member.start(wait=False)
        _, document = finding("lagging", *flags_of(cluster), "--timeout=10s", saying="behind the leader")
        assert conditions(document)[member.name] == "lagging"


def test_certificates(tmp_path, certificates):
    with backed_up(tmp_path, *STEADY, certificates=certificates) as cluster:
        flags = flags_of(cluster)
        healthy(*flags)
        member = cluster.members[cluster.follower()]
        metrics = requests.get(f"{member.url}/metrics", verify=certificates.ca, timeout=30,
                               cert=(certificates.client.cert, certificates.client.key)).text
        expiry = re.search(r'^martlet_certificate_expiry_timestamp_seconds{certificate="peer"} (\d+)$', metrics, re.M)
        assert abs(int(expiry[1]) - time.time() - DAYS * 86400) < 3600

        member.stop()
        member.server_pair = certificates.elsewhere.copy_to(tmp_path / "own")
        member.start()
        assert f"is for elsewhere.example, not for {member.url}" in member.log()
        finding("certificate-address", *flags, saying=f"is for elsewhere.example, not for {member.url}")
        member.server_pair.replace_by(certificates.expired)
        assert finding("certificate-expiry", *flags, saying="expired on 2020")[1]["exit"] == 2
        member.server_pair.cert.write_text("")
        finding("certificate-file", *flags, saying="it is empty")
        member.server_pair.replace_by(certificates.server)
        wait_until(lambda: {f["id"] for f in status(*flags)["findings"]} <= {"logged-error"}, "repaired")

        member.stop()
        member.peer_pair = certificates.stranger
        member.start(wait=False)
        finding("peer-rejected", *flags, saying="certificate rejected")


def test_certificates_that_expire_soon(tmp_path):
    martlet("init", f"--members=n1={HOST}", "--days=13", "--out", tmp_path / "out")
    files = tmp_path / "out/n1"
    secure = f"https://{HOST}:{free_port()}"
    with Server([f"--cert-file={files}/member.pem", f"--key-file={files}/member.key"], start=False) as server:
        server.flags.append(f"--listen-client-urls={server.url},{secure}")
        server.start()
        text, document = finding("certificate-expiry", f"--endpoints={server.url}", saying="expires in 13 days")
        assert "martlet cert renew" in text and (document["state"], document["exit"]) == ("healthy", 1)


def test_what_is_wrong_with_an_endpoint_is_named(tmp_path, certificates):
    with Cluster(1, certificates=certificates) as cluster, Server() as plain:
        member, ca = cluster.members[0], f"--cacert={certificates.ca}"
        stranger = Authority(tmp_path / "other").issue("client", [])
        endpoints, *files, key = flags_of(cluster)
        for flags, words in [
            ([f"--endpoints=http://{member.endpoint}"], "speaks TLS"),
            ([f"--endpoints=https://{plain.endpoint}"], "does not speak TLS"),
            ([f"--endpoints={member.url}", ca], "needs a client certificate"),
            ([f"--endpoints={member.url}", ca, f"--cert={stranger.cert}", f"--key={stranger.key}"],
             "rejects the client"),
            ([endpoints, *files, f"--key={tmp_path}/missing"], "Run this command as root"),
            ([f"--endpoints=https://localhost:{member.port}", *files, key], "is for 127.0.0.1, not for"),
            ([f"--endpoints={HOST}:{plain.peer_port}"], "usually port 2379"),
        ]:
            assert finding("unreachable", *flags, saying=words)[1]["exit"] == 3
    refused("status", "--ignore=nothing", saying="is not a finding", status=3)


def test_the_quota_names_its_prefix():
    with Server(["--quota-backend-bytes=20000000"]) as server, Client(server.endpoint) as client:
        flag = f"--endpoints={server.endpoint}"
        client.put(b"/registry/pods/a", b"small")
        for number in range(17):
            client.put(b"/registry/events/%d" % number, os.urandom(1_000_000))
        text, document = finding("quota", flag, "--timeout=20s", saying="The prefix /registry/events/ has 17 keys")
        assert "etcdctl compaction 19" in text and document["exit"] == 1
        with pytest.raises(grpc.RpcError, match="space exceeded"):
            for number in range(10):
                client.put(b"/more/%d" % number, os.urandom(1_000_000))
        document = finding("quota", flag, saying="NOSPACE")[1]
        assert (document["state"], document["exit"]) == ("read-only", 2)


def test_a_busy_client_and_the_history_that_it_leaves(tmp_path):
    body = tmp_path / "put.json"
    body.write_text('{"key":"aw==","value":"dg=="}')
    with Server() as server, Client(server.endpoint) as client:
        flag = f"--endpoints={server.endpoint}"
        assert [each["id"] for each in status(flag, "--timeout=20s")["findings"]] == ["no-backups"]
        subprocess.run(["h2load", "-n", "100100", "-c", "2", "-m", "100", "-d", body, f"{server.url}/v3/kv/put"],
                       check=True, capture_output=True, timeout=300)
        finding("busy-client", flag, "--timeout=20s", saying="It connects from 127.0.0.1.")
        finding("no-compaction", flag, saying="config set auto-compaction-retention")
        client.compact(client.revision(), physical=True)
        assert "no-compaction" not in [each["id"] for each in status(flag)["findings"]]


def test_a_single_node_that_cannot_store_its_corrupt_alarm_is_not_healthy():
    with Server() as server, Client(server.endpoint) as client:
        client.put(b"k", b"MARKER")
        server.stop()
        database = server.data_dir / "member/martlet/db"
        database.write_bytes(database.read_bytes().replace(b"MARKER", b"MARKET"))
        with Client(server.start().endpoint) as reader, pytest.raises(grpc.RpcError, match="corrupt cluster"):
            reader.get(b"k")
        wait_until(lambda: "corrupt" in requests.get(f"{server.url}/health", timeout=30).text.lower(), "the verdict")


def test_backups(tmp_path):
    with Server() as server:
        flag = f"--endpoints={server.endpoint}"
        assert finding("no-backups", flag, saying="--martlet-backup-dir")[1]["exit"] == 1
        assert status(flag, "--ignore=no-backups", "--timeout=20s")["exit"] == 0
        martlet("snapshot", "save", tmp_path / "snapshot", flag)
        assert healthy(flag)["verdict"] == "healthy, tolerates no failure"
    with Server([f"--martlet-backup-dir={tmp_path / 'backups'}", "--martlet-backup-interval=1s"]) as server:
        healthy(f"--endpoints={server.endpoint}")
        (tmp_path / "backups").rename(tmp_path / "moved")
        (tmp_path / "backups").write_text("")
        finding("no-backups", f"--endpoints={server.endpoint}", saying="Backups are failing")


def test_failing_backups_of_a_follower_that_makes_its_own(tmp_path):
    with Cluster(3, flags=(*STEADY, "--martlet-backup-from=member", "--martlet-backup-interval=1s"),
                 start=False) as cluster:
        for member in cluster.members:
            member.flags.append(f"--martlet-backup-dir={tmp_path / member.name}")
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        follower = cluster.members[cluster.follower()]
        wait_until(lambda: list((tmp_path / follower.name).glob("*.db")), "a backup")
        (tmp_path / follower.name).rename(tmp_path / "moved")
        (tmp_path / follower.name).write_text("")
        finding("no-backups", f"--endpoints={cluster.endpoints}", saying=f"The last backup of {follower.name} failed")


def test_settings_urls_and_members_that_do_not_fit(tmp_path):
    with backed_up(tmp_path, *STEADY) as cluster, Server() as other:
        flags = flags_of(cluster)
        member = cluster.members[cluster.follower()]
        member.stop()
        member.flags += ["--quota-backend-bytes=1000000000", "--unsafe-no-fsync"]
        member.start()
        finding("mixed-settings", *flags, saying=f"quota of {member.name}: 1000000000 bytes")
        finding("no-fsync", *flags, saying=member.name)
        finding("different-clusters", f"--endpoints={cluster.endpoints},{other.url}", saying="different clusters")
        member.stop()
        member.flags.append(f"--advertise-client-urls=http://{HOST}:{free_port()}")
        member.start()
        leader = cluster.members[cluster.leader()]
        finding("client-url", f"--endpoints={leader.url}", saying=f"{member.name} is running")
        member.stop()
        member.flags.append(f"--advertise-client-urls={leader.url}")
        member.start()
        finding("client-url", *flags, saying="advertise the same client URL")
        cluster.change(lambda client: client.member_add(f"http://{HOST}:{free_port()}"))
        document = finding("member-down", *flags, saying="never started")[1]
        assert document["tolerated_failures"] == 1


def test_a_cluster_that_was_bootstrapped_twice(tmp_path):
    with backed_up(tmp_path) as cluster:
        cluster.client(0).put(b"old", b"data")
        cluster.check_same()
        for member in cluster.members:
            member.kill()
        for member in cluster.members[:2]:
            shutil.rmtree(member.data_dir)
            member.start(wait=False)
        cluster.wait_agreed(cluster.members[:2])
        cluster.members[2].start(wait=False)
        assert finding("different-clusters", *flags_of(cluster), saying="Split brain")[1]["exit"] == 2


def test_it_needs_no_login_unless_the_page_is_off():
    with guarded() as (_, server):
        assert status(f"--endpoints={server.endpoint}")["state"] == "healthy"
    with guarded("--martlet-status-page=false") as (_, server):
        finding("unreachable", f"--endpoints={server.endpoint}", saying="Pass --user")
        assert status(f"--endpoints={server.endpoint}", f"--user=root:{ROOT_PASSWORD}")["state"] == "healthy"


def test_etcd_of_mixed_releases():
    with Cluster(3, start=False) as cluster:
        for member, release in zip(cluster.members, ["3.4", "3.5", "3.5"], strict=True):
            member.executable = TOOLS / f"bin/etcd-{release}"
            member.start(wait=False)
        cluster.wait_agreed()
        one = f"--endpoints={cluster.members[1].endpoint}"
        finding("mixed-releases", one, saying="n0 runs etcd 3.4")
        document = healthy(one, "--ignore=mixed-releases,slow-network")
        assert document["verdict"] == "healthy, tolerates 1 failure"
        assert all(member["quota_bytes"] and member["fsync_ms"] for member in document["members"])
        cluster.members[0].kill()
        finding("member-down", one, saying="n0 is down")
        cluster.members[2].kill()
        finding("quorum-lost", one, saying="n1 has the newest data")
