"""test_bucket_connections.py: persistent connections to a bucket, and files that are fetched ahead.

Belongs here: lost connections, changing CAs, throttling and progress. Never here: what an archive holds
(test_archive.py), the bound on memory (ArchivePrefetchTests.swift).
"""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import ssl
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from archives import CONTINUOUS, archiving, contents, metric, restored
from client import Client
from cluster import wait_until
from forward_proxy import ForwardProxy
from launch.certs import Authority
from migration import martlet, refused
from s3 import Bucket, Request
from s3_backups import KEY, SECRET, variables_for
from server import Server

pytestmark = pytest.mark.martlet

PLACE = "s3://backups"
FLAGS = (f"--martlet-backup-s3={PLACE}/live", *CONTINUOUS)
KEYS = {b"/%02d" % number: b"v" for number in range(24)}


class Connection(Request):
    """Offers each request to the bucket's `intercept`, which returns True if it has dealt with it."""

    served = 0

    def handle_method(self) -> None:
        if not self.server.bucket.intercept(self):
            super().handle_method()
        self.served += 1

    do_GET = do_PUT = handle_method

    def lose(self, how: str) -> bool:
        self.close_connection = True
        if how == "reset":
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.connection.close()
        elif how == "truncated":
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc")
        elif how == "408":
            self.answer(408)
        elif how == "dropped":
            self.rfile.read()
        return True


class SecureBucket(Bucket):
    def __init__(self, folder: Path) -> None:
        super().__init__(KEY, SECRET)
        self.intercept: Callable[[Connection], bool | None] = lambda _: False
        self.ca = Authority(folder)
        self.trusted = Path(shutil.copy(self.ca.cert, folder / "trusted.pem"))
        pair = self.ca.issue("bucket", ["127.0.0.1", "bucket.test"])
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pair.cert, pair.key)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True, do_handshake_on_connect=False)
        self.server.RequestHandlerClass = Connection
        self.url = self.url.replace("http", "https")

    @property
    def log_files(self) -> list[str]:
        return sorted(f"/{name}" for name in self.objects if name.endswith(".log"))

    @property
    def fetched(self) -> set[str]:
        return {path for _, path in self.requests if path.endswith(".log")}


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    """An archive with a log file for each key, because a check makes the member write one at once."""
    folder = tmp_path_factory.mktemp("place")
    with archiving(folder) as server, Client(server.endpoint) as client:
        for key, value in KEYS.items():
            client.put(key, value)
            martlet("backup", "check", f"--endpoints={server.endpoint}")
    return {f"backups/{path.relative_to(folder)}": path.read_bytes()
            for path in folder.glob("archive/**/*") if path.is_file()}


@pytest.fixture
def bucket(archive: dict[str, bytes], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[SecureBucket]:
    for name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with SecureBucket(tmp_path) as opened:
        opened.objects |= archive
        for name, value in (variables_for(opened) | {"SSL_CERT_FILE": opened.trusted, "HOME": tmp_path}).items():
            monkeypatch.setenv(name, str(value))
        yield opened


def verify() -> subprocess.CompletedProcess[str]:
    done = martlet("backup", "verify", PLACE, "--format=json")
    assert json.loads(done.stdout)["timelines"][0]["restorable"][0]["last_revision"] == len(KEYS) + 1
    return done


def put_archived(server: Server, client: Client) -> None:
    revision = client.put(b"/a").header.revision
    wait_until(lambda: metric(server, "revision") == revision, "the upload")


@pytest.mark.parametrize("command", ["restore", "verify", "history"])
def test_later_files_are_fetched_while_one_is_delayed(bucket: SecureBucket, command: str) -> None:
    def delay(request: Connection) -> None:
        if request.path == bucket.log_files[5]:
            wait_until(lambda: bucket.log_files[15] in bucket.fetched, "a later file")

    bucket.intercept = delay
    if command == "restore":
        with restored(PLACE) as client:
            assert contents(client) == KEYS
    elif command == "verify":
        verify()
    else:
        listing = json.loads(martlet("history", "/", f"--source={PLACE}", "--format=json").stdout)
        assert sum(line["created"] for line in listing["changes"]) == len(KEYS)


def test_files_after_the_target_are_not_fetched(bucket: SecureBucket) -> None:
    with restored(PLACE, "--to=6") as client:
        assert len(contents(client)) == 5
    assert max(int(Path(path).name.split("-")[2]) for path in bucket.fetched) == 6


def test_the_first_bad_file_is_reported_although_a_later_one_fails_sooner(bucket: SecureBucket) -> None:
    corrupt, denied = bucket.log_files[5:7]
    bucket.objects[corrupt[1:]] += b"x"
    has_failed = threading.Event()

    def deny(request: Connection) -> bool:
        if request.path == corrupt:
            has_failed.wait(60)
        elif request.path == denied:
            request.refuse(403, "AccessDenied")
            has_failed.set()
        return request.path == denied

    bucket.intercept = deny
    refused("backup", "verify", PLACE, "--format=json", saying=f"{corrupt} is corrupt")


def test_tunnels_and_credentials_are_shared(bucket: SecureBucket, tmp_path: Path,
                                            monkeypatch: pytest.MonkeyPatch) -> None:
    def issue(key: str) -> None:
        (tmp_path / "key").write_text(json.dumps({"Version": 1, "AccessKeyId": key, "SecretAccessKey": SECRET}))
        bucket.key = key

    def rotate(request: Connection) -> None:
        with bucket.lock:
            if request.path.endswith(".log") and bucket.key == "first":
                issue("second")

    issue("first")
    bucket.intercept = rotate
    (tmp_path / "config").write_text(f"[default]\ncredential_process = sh -c 'cd {tmp_path}; echo >>runs; cat key'\n")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    with ForwardProxy(aliases=("bucket.test",)) as proxy:
        monkeypatch.setenv("HTTPS_PROXY", proxy.url)
        monkeypatch.setenv("AWS_ENDPOINT_URL_S3", bucket.url.replace("127.0.0.1", "bucket.test"))
        verify()
    assert 0 < len(proxy.requests) < len(KEYS) < len(bucket.requests)
    assert (tmp_path / "runs").read_text() == "\n\n"


def test_a_lost_connection_fails_no_upload(bucket: SecureBucket) -> None:
    losses = {"GET": ["closed", "reset", "truncated", "408", "dropped"], "PUT": ["closed", "reset", "truncated"]}

    def lose(request: Connection) -> bool:
        return bool(request.served and losses[request.command]) and request.lose(losses[request.command].pop())

    bucket.intercept = lose
    with Server(FLAGS) as server, Client(server.endpoint) as client:
        wait_until(lambda: put_archived(server, client) or not any(losses.values()), "each kind of loss")
        assert metric(server, "failure_total") == 0
    martlet("backup", "verify", f"{PLACE}/live")


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "AWS_CA_BUNDLE"])
def test_a_changed_ca_file_applies_despite_open_connections(bucket: SecureBucket, tmp_path: Path,
                                                            variable: str) -> None:
    trusted, other = shutil.copy(bucket.ca.cert, tmp_path / "changing.pem"), Authority(tmp_path, "other")
    with Server(FLAGS, environment={variable: str(trusted)}) as server, Client(server.endpoint) as client:
        put_archived(server, client)
        other.cert.replace(trusted)
        revision = client.put(b"/b").header.revision
        wait_until(lambda: "the TLS handshake with 127.0.0.1 failed" in server.log(), "the refusal")
        assert metric(server, "revision") < revision
        shutil.copy(bucket.ca.cert, trusted)
        put_archived(server, client)


def test_a_command_backs_off_when_the_bucket_asks_and_shows_its_progress(bucket: SecureBucket) -> None:
    arrivals: list[float] = []

    def throttle(request: Connection) -> bool:
        if request.path != bucket.log_files[-2]:
            return False
        arrivals.append(time.monotonic())
        if is_refused := len(arrivals) <= 3:
            request.answer(503, "<Error><Code>SlowDown</Code></Error>", Retry_After="60")
        return is_refused

    bucket.intercept = throttle
    messages = verify().stderr
    assert 2.6 <= arrivals[3] - arrivals[0] < 60
    assert messages.count("limits the request rate") == 1
    assert re.search(r"(?m)^replaying the log: \d+ % \(file \d+ of \d+\)$", messages) and "\x1b" not in messages


def test_a_command_says_why_it_retries(bucket: SecureBucket) -> None:
    failing = {bucket.log_files[-2]}

    def fail_once(request: Connection) -> bool:
        if request.path not in failing:
            return False
        failing.clear()
        request.answer(500, "<Error><Code>InternalError</Code></Error>")
        return True

    bucket.intercept = fail_once
    assert "retrying after an error: the server returned status 500" in verify().stderr
