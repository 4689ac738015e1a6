"""test_archive_s3.py: continuous backup into a bucket, through leader kills and outages.

Belongs here: requests, outages, and hashes at random points. The test with a real server needs MinIO's binary in
MINIO, so it is no part of the gate. Never here: credentials (test_backup_credentials.py).
"""

from __future__ import annotations

import os
import subprocess
import time
import urllib.request

import pytest

from archives import CONTINUOUS, HashedLoad, contents, metric, restored, wait_archived, windows
from client import Client
from cluster import Cluster, wait_until
from s3 import Bucket
from server import Server, free_port
from targets import needs

pytestmark = pytest.mark.martlet

KEY, SECRET = "AKIDEXAMPLE", "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"
PLACE = "s3://backups/etcd main/a&b"
FLAGS = (f"--martlet-backup-s3={PLACE}", *CONTINUOUS)


def use(monkeypatch, url):
    for name, value in [("AWS_ENDPOINT_URL_S3", url), ("AWS_ACCESS_KEY_ID", KEY), ("AWS_SECRET_ACCESS_KEY", SECRET)]:
        monkeypatch.setenv(name, value)


@pytest.fixture
def bucket(monkeypatch):
    with Bucket(KEY, SECRET) as opened:
        use(monkeypatch, opened.url)
        yield opened


def test_an_idle_member_makes_no_request_and_a_busy_one_checks_around_each_upload(bucket):
    with Server(FLAGS) as server, Client(server.endpoint) as client:
        wait_archived(PLACE, client.put(b"/a").header.revision)
        wait_until(lambda: metric(server, "lag_seconds") < 0.3, "the end of the first base")
        time.sleep(1)
        bucket.requests.clear()
        client.delete(b"/missing")
        time.sleep(2)
        assert bucket.requests == []
        revision = client.put(b"/b").header.revision
        wait_until(lambda: metric(server, "revision") == revision, "the upload")
        assert [method for method, path in bucket.requests if "/base/" not in path] == ["GET", "GET", "PUT", "GET"]


def test_a_dead_bucket_costs_a_gap_and_no_write(bucket):
    with Server(FLAGS) as server, Client(server.endpoint) as client:
        wait_archived(PLACE, client.put(b"/before").header.revision)
        bucket.is_down = True
        # More than the WAL keeps for the archive.
        for number in range(560):
            revision = client.put(b"large", os.urandom(1_000_000)).header.revision
            if number % 10 == 0:
                client.compact(revision)
        client.compact(client.delete(b"large").header.revision, physical=True)
        last = client.put(b"/after").header.revision
        wait_until(lambda: metric(server, "lag_seconds") > 2 and metric(server, "failure_total"), "the alert")
        bucket.is_down = False
        wait_archived(PLACE, last)
        assert metric(server, "gaps_total") == 1 and len(windows(PLACE)) == 2
    with restored(PLACE) as client:
        assert set(contents(client)) == {b"/before", b"/after"}


def test_an_emptied_bucket_is_noticed(bucket):
    with Server(FLAGS) as server, Client(server.endpoint) as client:
        wait_archived(PLACE, client.put(b"/a").header.revision)
        bucket.objects.clear()
        wait_until(lambda: client.put(b"/b") and windows(PLACE), "a new base")
        assert metric(server, "gaps_total") == 1


def run_with_faults(rounds, points, outage):
    with Cluster(3, flags=FLAGS) as cluster:
        wait_archived(PLACE, 1)
        load = HashedLoad(cluster)
        load.with_faults(rounds, outage)
        load.check_points(PLACE, points)
        print(f"{points} of {len(load.hashes)} points in {windows(PLACE)} have the cluster's hash")


@pytest.mark.cluster
def test_random_points_have_the_clusters_hash(bucket):
    run_with_faults(3, 6, lambda is_down: setattr(bucket, "is_down", is_down))


@pytest.mark.cluster
@pytest.mark.target("recovery")
@needs("MINIO")
def test_a_hundred_points_from_minio_have_the_clusters_hash(monkeypatch, tmp_path):
    address = f"127.0.0.1:{free_port()}"
    (tmp_path / "backups").mkdir()
    use(monkeypatch, f"http://{address}")
    settings = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    running = []

    def is_ready():
        try:
            return urllib.request.urlopen(f"http://{address}/minio/health/cluster").status == 200
        except OSError:
            return False

    def outage(is_down):
        if is_down and running:
            running[0].kill()
            running.pop().wait()
        elif not is_down and not running:
            command = [os.environ["MINIO"], "server", "--quiet", "--address", address, str(tmp_path)]
            running.append(subprocess.Popen(command, env=os.environ | settings, stdout=subprocess.DEVNULL))
            wait_until(is_ready, "MinIO")

    try:
        outage(False)
        run_with_faults(20, 100, outage)
    finally:
        outage(True)
