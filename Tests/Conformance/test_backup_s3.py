"""test_backup_s3.py: scheduled backups are copied to a bucket.

Belongs here: what is there afterwards, failures, restarts. Never here: the backups themselves (test_restore.py).
"""

from __future__ import annotations

from pathlib import Path

import pytest

from client import Client
from cluster import Cluster, wait_until
from migration import martlet, restore_flags
from s3 import Bucket
from s3_backups import KEY, SECRET, copies, flags_for, server_for, variables_for
from server import Server

pytestmark = pytest.mark.martlet


def test_each_backup_is_copied_and_can_be_restored(tmp_path: Path) -> None:
    with Bucket(KEY, SECRET) as bucket, server_for(bucket, tmp_path / "backups", "2s") as server:
        server.start()
        with Client(server.endpoint) as client:
            client.put(b"a", b"1")
            # More than one request takes.
            for number in range(40):
                client.put(b"large%d" % number, number.to_bytes(1, "big") * 1_000_000)
            revision = client.revision()
        wait_until(lambda: any(f"-{revision}-" in name for name in copies(bucket)), "a copy of all that was written")
        assert any("partNumber=3" in path for _, path in bucket.requests) and not bucket.uploads
        newest = max(copies(bucket))
        assert copies(bucket)[newest] == (tmp_path / "backups" / newest).read_bytes()
        assert SECRET not in server.log()
        (tmp_path / "copy.db").write_bytes(copies(bucket)[newest])
    restored = Server(data_dir=tmp_path / "restored", start=False)
    martlet("snapshot", "restore", tmp_path / "copy.db", *restore_flags(restored))
    with restored.start(), Client(restored.endpoint) as client:
        assert client.get(b"a").value == b"1" and client.get(b"large7").value == b"\7" * 1_000_000


def test_a_restart_copies_what_is_missing_and_nothing_twice(tmp_path: Path) -> None:
    with Bucket(KEY, SECRET) as bucket, server_for(bucket, tmp_path / "backups") as server:
        server.start()
        wait_until(lambda: copies(bucket), "the first copy")
        server.stop()
        server.start()
        wait_until(lambda: [method for method, _ in bucket.requests].count("GET") == 2, "a look at the bucket")
        server.stop()
        assert [method for method, _ in bucket.requests] == ["GET", "PUT", "GET"]
        bucket.objects.clear()
        server.start()
        wait_until(lambda: copies(bucket), "the copy that was lost")


@pytest.mark.cluster
def test_a_member_without_a_quorum_uploads_the_backup_with_the_highest_revision(tmp_path: Path) -> None:
    with Bucket(KEY, SECRET) as bucket, Cluster(2, flags=flags_for(tmp_path, "1s"), start=False) as cluster:
        bucket.is_down = True
        for member in cluster.members:
            member.environment = variables_for(bucket)
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        survivor = cluster.members[0]
        revision = cluster.client(survivor).put(b"/a").header.revision
        wait_until(lambda: list(tmp_path.glob(f"*Z-{revision}-*.db")), "a backup of the write")
        for member in cluster.members:
            member.kill()
        best = max(tmp_path.glob("*.db"))
        # A member that lags behind writes a later file with an earlier revision.
        _, cluster_id, _, _, ending = best.name.split("-")
        (tmp_path / f"martlet-{cluster_id}-29990101T000000Z-{revision - 1}-{ending}").write_bytes(b"stale")
        bucket.is_down = False
        survivor.start(wait=False)
        wait_until(lambda: best.name in copies(bucket), "the upload")
        assert copies(bucket)[best.name] == best.read_bytes() and b"stale" not in copies(bucket).values()
        assert "DELETE" not in {method for method, _ in bucket.requests}


def test_a_copy_that_fails_is_told_with_the_reason_of_the_server(tmp_path: Path) -> None:
    with Bucket(KEY, "another secret") as bucket, server_for(bucket, tmp_path / "backups") as server:
        server.start()
        wait_until(lambda: "failed to upload a backup" in server.log(), "the failure")
        assert "returned status 403: SignatureDoesNotMatch: not this time" in server.log()
        assert SECRET not in server.log()
        assert not bucket.objects and len(list((tmp_path / "backups").glob("*.db"))) == 1
        # Clients notice nothing.
        with Client(server.endpoint) as client:
            client.put(b"a", b"1")


def test_without_a_key_the_start_says_so(tmp_path: Path) -> None:
    with Bucket(KEY, SECRET) as bucket:
        server = server_for(bucket, tmp_path / "backups", AWS_SECRET_ACCESS_KEY="")
        server.start(wait=False)
        assert server.process.wait(20) != 0
        assert "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY" in server.log()
