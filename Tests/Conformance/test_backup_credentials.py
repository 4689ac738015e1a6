"""test_backup_credentials.py: credentials as clouds give them, a proxy, and server-side encryption.

Belongs here: mocks of these services. Each is on loopback and named explicitly: no test reaches a metadata address.
Never here: what is stored (test_backup_s3.py, test_archive_s3.py).
"""

from __future__ import annotations

import base64
import json
import os
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import pytest

from archives import CONTINUOUS
from client import Client
from cluster import wait_until
from forward_proxy import ForwardProxy
from launch.certs import Authority
from s3 import Bucket
from server import Server

pytestmark = pytest.mark.martlet

SECRET = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"
FLAGS = ("--martlet-backup-s3=s3://backups/main", *CONTINUOUS)
LIFETIME = 4


class Issuing(BaseHTTPRequestHandler):
    """STS, the container endpoint and IMDSv2 in one; a session token is the time at which it expires."""

    def respond(self):
        form = parse_qs(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode())
        expiry = int(time.time()) + LIFETIME
        key = {"AccessKeyId": "temporary", "SecretAccessKey": SECRET, "Token": str(expiry), "SessionToken": str(expiry),
               "Expiration": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(expiry))}
        has_session = self.headers["X-aws-ec2-metadata-token"] == "session"
        token = self.server.token_file.read_text().strip()
        body = {
            ("POST", "/"): form.get("WebIdentityToken") == [token] and form.get("RoleArn") == ["arn:aws:iam::1:role/a"]
            and "".join(f"<{name}>{value}</{name}>" for name, value in key.items()),
            ("GET", "/v1/credentials"): self.headers["Authorization"] == token and json.dumps(key),
            ("PUT", "/latest/api/token"): "session",
            ("GET", "/latest/meta-data/iam/security-credentials/"): has_session and "role",
            ("GET", "/latest/meta-data/iam/security-credentials/role"): has_session and json.dumps(key),
            ("GET", "/process"): json.dumps(key | {"Version": 1}),
        }.get((self.command, self.path))
        self.send_response(200 if body else 403)
        self.end_headers()
        self.wfile.write((body or "<Error><Code>AccessDenied</Code></Error>").encode())

    do_GET = do_PUT = do_POST = respond

    def log_message(self, *_):
        """Says nothing."""


@pytest.fixture
def sources(tmp_path, monkeypatch):
    """The variables of each source of credentials."""
    for name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    with ThreadingHTTPServer(("127.0.0.1", 0), Issuing) as issuer:
        issuer.token_file = tmp_path / "token"
        issuer.token_file.write_text("first+token\n")
        url, token = f"http://127.0.0.1:{issuer.server_port}", str(issuer.token_file)
        (tmp_path / "config").write_text(f"[default]\r\nregion = x\r\n[profile backup]\r\n"
                                         f"credential_process = curl -s '{url}/process'\r\n")
        threading.Thread(target=issuer.serve_forever, daemon=True).start()
        yield {
            "web": {"AWS_ENDPOINT_URL_STS": url, "AWS_ROLE_ARN": "arn:aws:iam::1:role/a",
                    "AWS_WEB_IDENTITY_TOKEN_FILE": token},
            "container": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{url}/v1/credentials",
                          "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token},
            "instance": {"AWS_EC2_METADATA_SERVICE_ENDPOINT": url},
            "process": {"AWS_CONFIG_FILE": str(tmp_path / "config"), "AWS_PROFILE": "backup"},
        }
        issuer.shutdown()


@pytest.mark.parametrize("source", ["web", "container", "instance", "process"])
def test_a_key_is_replaced_before_it_expires(sources, source, tmp_path):
    with (Bucket("temporary", SECRET) as bucket,
          Server(FLAGS, environment=sources[source] | {"AWS_ENDPOINT_URL_S3": bucket.url}) as server,
          Client(server.endpoint) as client):
        def tokens():
            return {headers["x-amz-security-token"] for headers in list(bucket.headers)}

        wait_until(lambda: "archived a base" in server.log(), "the first base")
        (tmp_path / "rotated").write_text("second+token\n")
        (tmp_path / "rotated").replace(tmp_path / "token")
        wait_until(lambda: client.put(b"/a") and len(tokens()) >= 3, "two more keys")
        for headers in list(bucket.headers):
            expiry = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(int(headers["x-amz-security-token"])))
            assert headers["x-amz-date"] < expiry
        assert SECRET not in server.log() and "+token" not in server.log()


def test_a_refused_identity_is_logged_and_the_member_serves(sources):
    variables = sources["web"] | {"AWS_ROLE_ARN": "arn:aws:iam::1:role/other", "AWS_ENDPOINT_URL_S3": "http://127.0.0.1:1"}
    with Server(FLAGS, environment=variables) as server, Client(server.endpoint) as client:
        wait_until(lambda: "status 403: AccessDenied" in server.log(), "the reason")
        client.put(b"/a")


def test_uploads_go_through_the_proxy_and_ask_for_encryption(sources, tmp_path):
    authority = Authority(tmp_path)
    pair = authority.issue("bucket", ["bucket.test"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.cert, pair.key)
    bucket = Bucket("key", SECRET)
    bucket.server.socket = context.wrap_socket(bucket.server.socket, server_side=True, do_handshake_on_connect=False)
    flags = (*FLAGS, "--martlet-backup-s3-encryption=aws:kms", "--martlet-backup-s3-kms-key=alias/backups")
    with bucket, ForwardProxy(aliases=("bucket.test",)) as proxy:
        variables = {"AWS_ENDPOINT_URL_S3": f"https://bucket.test:{bucket.server.server_port}",
                     "AWS_CA_BUNDLE": str(authority.cert), "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": SECRET,
                     "HTTPS_PROXY": proxy.url.replace("//", "//user:p%40ss@"), "NO_PROXY": ".example.com,10.0.0.0/8"}
        with Server(flags, environment=variables) as server:
            wait_until(lambda: "archived a base" in server.log(), "the first base")
    assert set(proxy.logins) == {f"Basic {base64.b64encode(b'user:p@ss').decode()}"}
    for (method, _), headers in zip(bucket.requests, bucket.headers, strict=True):
        asked = headers["x-amz-server-side-encryption"], headers["x-amz-server-side-encryption-aws-kms-key-id"]
        assert asked == (("aws:kms", "alias/backups") if method == "PUT" else (None, None))
