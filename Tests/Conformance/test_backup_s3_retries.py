"""test_backup_s3_retries.py: which requests of a multipart upload are repeated.

Belongs here: transient errors and interim responses. Never here: what is copied and when (test_backup_s3.py).
"""

from __future__ import annotations

from collections import Counter

import pytest

from client import Client
from cluster import wait_until
from s3 import Bucket
from s3_backups import KEY, SECRET, copies, server_for
from server import Server

pytestmark = pytest.mark.martlet


def error(code: str) -> str:
    return f'<?xml version="1.0"?>\n  <Error><Code>{code}</Code><Message>not this time</Message></Error>'


def start_with_large_store(server: Server) -> None:
    """The first backup of the server then needs two parts."""
    with Server(data_dir=server.data_dir) as writer, Client(writer.endpoint) as client:
        for number in range(20):
            client.put(b"large%d" % number, bytes([number]) * 1_000_000)
        writer.stop()
    server.port, server.peer_port = writer.port, writer.peer_port
    server.start()


def test_only_the_request_that_failed_is_repeated(tmp_path):
    with Bucket(KEY, SECRET) as bucket, server_for(bucket, tmp_path) as server:
        bucket.interim = b"HTTP/1.1 100 Continue\r\n\r\n"
        bucket.faults = {
            "begin": [(200, error("InternalError"))],
            "part 2": [(400, error("RequestTimeout")), (200, error("InternalError"))],
            "complete": [(200, error("InternalError")), (200, "  ")],
        }
        start_with_large_store(server)
        wait_until(lambda: copies(bucket), "the copy")
        assert Counter(bucket.steps) == {"GET": 1, "begin": 2, "part 1": 1, "part 2": 3, "complete": 3}
        (name, data), = copies(bucket).items()
        assert data == (tmp_path / name).read_bytes()
        assert "failed to upload" not in server.log()


def test_a_permanent_error_with_status_200_fails_the_upload_at_once(tmp_path):
    with Bucket(KEY, SECRET) as bucket, server_for(bucket, tmp_path) as server:
        bucket.faults = {"complete": [(200, error("InvalidPart"))]}
        start_with_large_store(server)
        wait_until(lambda: "returned status 200: InvalidPart" in server.log(), "the failure")
        assert bucket.steps == ["GET", "begin", "part 1", "part 2", "complete", "DELETE"]
        assert not bucket.objects and not bucket.uploads
