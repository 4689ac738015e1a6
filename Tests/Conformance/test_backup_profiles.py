"""test_backup_profiles.py: an AWS profile is used whole, as the AWS tools use it, or refused.

Belongs here: which server is asked, who signs, and keys that are rotated. Every endpoint is a mock on loopback, the
metadata service is disabled, and the proxy for anything else is a closed port. Never here: Amazon's host names
(AWSEndpointTests.swift), keys that expire (test_backup_credentials.py).
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from string import Template
from urllib.parse import parse_qsl

import pytest

from archives import CONTINUOUS
from client import Client
from cluster import wait_until
from forward_proxy import ForwardProxy
from launch.certs import Authority
from migration import martlet
from s3 import Bucket, signature
from server import Server

pytestmark = pytest.mark.martlet

SECRET = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"
CLOSED = "http://127.0.0.1:1"
FLAGS = ("--martlet-backup-s3=s3://backups/main", *CONTINUOUS)
CONTAINER_PATH = "/2016-11-01/credentialprovider/?id=1"
ROLE = "role_arn = arn:aws:iam::123456789012:role/"


def key(name):
    return f"aws_access_key_id = {name}\naws_secret_access_key = {SECRET}\n"


def signer(headers):
    return re.search("Credential=([^/]*)", headers["Authorization"])[1]


class Issuing(BaseHTTPRequestHandler):
    """STS, the container endpoint and IMDSv2. A key's ID tells how it was obtained, such as "base+role"."""

    def identity(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command != "POST":
            names = {CONTAINER_PATH: "container", "/latest/meta-data/iam/security-credentials/x": "instance"}
            return names.get(self.path)
        form = dict(parse_qsl(body.decode()))
        self.server.forms.append(form)
        role = form["RoleArn"].rpartition("/")[2]
        if form["Action"] == "AssumeRoleWithWebIdentity":
            return f"{form['WebIdentityToken']}+{role}"
        fields = dict(part.strip().split("=", 1)
                      for part in self.headers["Authorization"].removeprefix("AWS4-HMAC-SHA256 ").split(","))
        caller = signer(self.headers)
        is_valid = (fields["Credential"].endswith("/sts/aws4_request") and role != "forbidden"
                    and fields["Signature"] == signature(SECRET, self, fields, hashlib.sha256(body).hexdigest())
                    and ("+" not in caller or self.headers["x-amz-security-token"] == "session"))
        return is_valid and f"{caller}+{role}"

    def respond(self):
        name = self.identity()
        fields = {"AccessKeyId": name, "SecretAccessKey": SECRET, "Token": "session", "SessionToken": "session",
                  "Expiration": "2099-01-01T00:00:00Z"}
        if not name:
            status, body = (200, "x") if self.path.startswith("/latest/") else (403, "<Code>AccessDenied</Code>")
        elif self.command == "POST":
            result = f"{self.server.forms[-1]['Action']}Result"
            elements = "".join(f"<{field}>{value}</{field}>" for field, value in fields.items())
            status, body = 200, f"<Response><{result}><Credentials>{elements}</Credentials></{result}></Response>"
        else:
            status, body = 200, json.dumps(fields)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())

    do_GET = do_PUT = do_POST = respond

    def log_message(self, *_):
        """Says nothing."""


class Machine:
    """A container with a role of its own. In files and variables, $s3, $sts and $home stand for its mocks."""

    def __init__(self, home, monkeypatch, bucket, issuer):
        self.home, self.monkeypatch, self.bucket, self.issuer = home, monkeypatch, bucket, issuer
        self.names = {"s3": bucket.url, "sts": f"http://127.0.0.1:{issuer.server_port}", "home": home}
        (home / ".aws").mkdir()
        (home / "token").write_text("token")
        for name, version in [("process", 1), ("future", 2)]:
            (home / name).write_text(json.dumps({"Version": version, "AccessKeyId": name, "SecretAccessKey": SECRET}))
        for name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
            monkeypatch.delenv(name)
        self.set(HOME="$home", HTTPS_PROXY=CLOSED, NO_PROXY="127.0.0.1", AWS_EC2_METADATA_DISABLED="true",
                 AWS_EC2_METADATA_SERVICE_ENDPOINT="$sts", AWS_ENDPOINT_URL_S3="$s3", AWS_ENDPOINT_URL_STS="$sts",
                 AWS_CONTAINER_CREDENTIALS_FULL_URI=f"$sts{CONTAINER_PATH}")

    def set(self, **variables):
        for name, value in variables.items():
            if value is None:
                self.monkeypatch.delenv(name)
            else:
                self.monkeypatch.setenv(name, Template(value).safe_substitute(self.names))

    def write(self, **files):
        for name, text in files.items():
            (self.home / "new").write_bytes(Template(text).substitute(self.names).encode())
            (self.home / "new").replace(self.home / ".aws" / name)

    def list(self):
        """The output of a command that lists the bucket, which is empty."""
        done = martlet("backup", "list", "s3://backups/main", status=None)
        assert done.returncode != 0 or self.bucket.steps
        assert SECRET not in done.stdout + done.stderr
        return done.stdout + done.stderr


@pytest.fixture
def machine(tmp_path, monkeypatch):
    bucket = Bucket("key", SECRET)
    with bucket.server, ThreadingHTTPServer(("127.0.0.1", 0), Issuing) as issuer:
        issuer.forms = []
        for server in (bucket.server, issuer):
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield Machine(tmp_path, monkeypatch, bucket, issuer)
        for server in (bucket.server, issuer):
            server.shutdown()


KEY_VARIABLES = {"AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": SECRET}
WEB_VARIABLES = {"AWS_WEB_IDENTITY_TOKEN_FILE": "$home/token", "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/pod"}
NO_ENDPOINTS = {"AWS_ENDPOINT_URL_S3": None, "AWS_ENDPOINT_URL_STS": None}
BASE = f"[base]\n{key('base')}"
PROCESS = "credential_process = cat $home/process\n"
SERVICES = "[services own]\ns3 =\n  endpoint_url = $s3\nsts =\n\tendpoint_url = $sts\n"

# The config file, the credentials file, the variables, and who signs.
USED = {
    "no profile": ("", "", {}, "container"),
    "profile without credentials": ("[profile p]\noutput = json\n", "", {"AWS_PROFILE": "p"}, "container"),
    "variables before profile": (f"[profile p]\n{key('p')}", "", {"AWS_PROFILE": "p"} | KEY_VARIABLES, "variable"),
    "default profile variable": (f"[default]\n{key('d')}", BASE, {"AWS_DEFAULT_PROFILE": "base"}, "base"),
    "credentials before process": (f"[default]\n{PROCESS}", f"[default]\n{key('file')}", {}, "file"),
    "process before config": (f"[default]\n{key('config')}{PROCESS}", "", {}, "process"),
    "process opens its output": ("[default]\ncredential_process = dd if=$home/process of=/dev/stdout\n", "", {},
                                 "process"),
    "continued line": ("[default]\ncredential_process = cat\n  $home/process\n", "", {}, "process"),
    "continued argument": ("[default]\ncredential_process = env\n  role=backup cat $home/process\n", "", {}, "process"),
    "web identity before key": ("", f"[default]\n{key('file')}", WEB_VARIABLES, "token+pod"),
    "role before web identity": (f"[default]\n{ROLE}a\nsource_profile = base\n", BASE, WEB_VARIABLES, "base+a"),
    "role chain": (f"[default]\n{ROLE}b\nsource_profile = a\n[profile a]\n{ROLE}a\nsource_profile = base\n", BASE, {},
                   "base+a+b"),
    "own source": (f"[default]\n{ROLE}a\nsource_profile = default\n", f"[default]\n{key('own')}", {}, "own+a"),
    "source key before its role": (f"[default]\n{ROLE}a\nsource_profile = base\n[profile base]\n{ROLE}x\n", BASE, {},
                                   "base+a"),
    "source process": (f"[default]\n{ROLE}a\nsource_profile = p\n[profile p]\n{PROCESS}", "", {}, "process+a"),
    "profile web identity": (f"[default]\n{ROLE}a\nweb_identity_token_file = $home/token\n", "", {}, "token+a"),
    "source web identity": (f"[default]\n{ROLE}b\nsource_profile = p\n[profile p]\n{ROLE}a\n"
                            "web_identity_token_file = $home/token\n", "", WEB_VARIABLES, "token+a+b"),
    "container source": (f"[default]\n{ROLE}a\ncredential_source = EcsContainer\n", "", {}, "container+a"),
    "instance source": (f"[default]\n{ROLE}a\ncredential_source = Ec2InstanceMetadata\n", "",
                        {"AWS_EC2_METADATA_DISABLED": None}, "instance+a"),
    "unused MFA and SSO": (f"[default]\n{key('k')}mfa_serial = x\n[profile other]\nsso_account_id = 1\n", "", {}, "k"),
    "syntax": (f"# note\r\n[profile 'a b'] ; note\r\n; note\r\nAWS_ACCESS_KEY_ID: k\r\n\r\n"
               f"aws_secret_access_key={SECRET}\r\ns3 =\r\n  aws_access_key_id = nested\r\n", "",
               {"AWS_PROFILE": "a b"}, "k"),
    "inherited": ("[DEFAULT]\nendpoint_url = $s3\n[profile base]\n", BASE, {"AWS_PROFILE": "base"} | NO_ENDPOINTS,
                  "base"),
    "expanded paths": (f"[profile p]\n{ROLE}a\nsource_profile = base\n", BASE,
                       {"AWS_PROFILE": "p", "AWS_CONFIG_FILE": "~/.aws/config",
                        "AWS_SHARED_CREDENTIALS_FILE": "${HOME}/.aws/credentials"}, "base+a"),
    "endpoint": (f"[default]\n{key('k')}endpoint_url = $s3\n", "", NO_ENDPOINTS, "k"),
    "endpoint in credentials": (f"[default]\nendpoint_url = {CLOSED}\n", f"[default]\n{key('k')}endpoint_url = $s3\n",
                                NO_ENDPOINTS, "k"),
    "services before endpoint": (f"[default]\n{ROLE}a\nsource_profile = base\nendpoint_url = {CLOSED}\nservices = own\n"
                                 + SERVICES, BASE, NO_ENDPOINTS, "base+a"),
    "variable before services": (f"[default]\n{key('k')}services = own\n{SERVICES.replace('$s3', CLOSED)}", "",
                                 NO_ENDPOINTS | {"AWS_ENDPOINT_URL": "$s3"}, "k"),
    "service variable first": (f"[default]\n{key('k')}", "", {"AWS_ENDPOINT_URL": CLOSED}, "k"),
    "address is never virtual": (f"[default]\n{key('k')}s3 =\n  addressing_style = virtual\n", "", {}, "k"),
}

# The config file, the variables, and what the message names.
REFUSED = {
    "missing profile": ("[default]\n", {"AWS_PROFILE": "misspelled"}, 'AWS_PROFILE names the profile "misspelled"'),
    "missing profile with a key": ("", {"AWS_PROFILE": "misspelled"} | KEY_VARIABLES, "misspelled"),
    "two profiles": ("", {"AWS_PROFILE": "base", "AWS_DEFAULT_PROFILE": "other"}, "AWS_DEFAULT_PROFILE"),
    "SSO": (f"[default]\nsso_session = s\nsso_account_id = 1\n{key('k')}", {}, "sso_account_id"),
    "SSO source": (f"[default]\n{ROLE}a\nsource_profile = p\n[profile p]\nsso_role_name = r\n", {}, "sso_role_name"),
    "login": ("[default]\nlogin_session = s\n", {}, "login_session"),
    "MFA": (f"[default]\n{ROLE}a\nsource_profile = base\nmfa_serial = m\n", {}, "mfa_serial"),
    "role alone": (f"[default]\n{ROLE}a\n", {}, "role_arn needs"),
    "two sources": (f"[default]\n{ROLE}a\nsource_profile = base\ncredential_source = EcsContainer\n", {},
                    "exactly one"),
    "missing source": (f"[default]\n{ROLE}a\nsource_profile = gone\n", {}, 'source_profile .* "gone"'),
    "empty source": (f"[default]\n{ROLE}a\nsource_profile = p\n[profile p]\n", {}, "has no credentials"),
    "cycle": (f"[default]\n{ROLE}a\nsource_profile = p\n[profile p]\n{ROLE}b\nsource_profile = default\n", {}, "cycle"),
    "unknown source": (f"[default]\n{ROLE}a\ncredential_source = Other\n", {}, "credential_source must be"),
    "unavailable source": (f"[default]\n{ROLE}a\ncredential_source = Environment\n", {}, "AWS_ACCESS_KEY_ID"),
    "forbidden role": (f"[default]\n{ROLE}forbidden\nsource_profile = base\n", {}, "role/forbidden.*AccessDenied"),
    "no secret": ("[default]\naws_access_key_id = k\n", {}, "aws_secret_access_key"),
    "no ID": (f"[default]\naws_secret_access_key = {SECRET}\n", {}, "aws_secret_access_key"),
    "token without role": ("[default]\nweb_identity_token_file = $home/token\n", {}, "role_arn"),
    "process version": ("[default]\ncredential_process = cat $home/future\n", {}, "Version"),
    "invalid line": (f"[default]\r\n\r\naws_secret_access_key {SECRET}\r\n", {}, "config: line 3"),
    "no section": (key("k"), {}, "config: line 1"),
    "region": ("[default]\nregion = eu-west-1 # note\n", {}, "region of AWS profile"),
    "style": ("[default]\ns3 =\n  addressing_style = host\n", {}, "addressing_style"),
    "endpoint": (f"[default]\nendpoint_url = http://u:{SECRET}@127.0.0.1:1\n", NO_ENDPOINTS, "endpoint_url of AWS"),
    "misplaced endpoint": ("[default]\ns3 =\n  endpoint_url = $s3\n", NO_ENDPOINTS, "endpoint_url is misplaced"),
    "missing services": ("[default]\nendpoint_url = $s3\nservices = gone\n", NO_ENDPOINTS, r"\[services gone\]"),
}


@pytest.mark.parametrize("case", USED)
def test_the_settings_choose_the_server_and_the_signer(machine, case):
    config, credentials, variables, machine.bucket.key = USED[case]
    machine.write(config=config, credentials=credentials)
    machine.set(**variables)
    said = machine.list()
    assert {signer(headers) for headers in machine.bucket.headers} == {machine.bucket.key}, said
    assert machine.bucket.steps, "the signature is wrong"


@pytest.mark.parametrize("case", REFUSED)
def test_a_profile_that_cannot_be_used_whole_is_refused(machine, case):
    config, variables, saying = REFUSED[case]
    machine.write(config=config, credentials=BASE)
    machine.set(**variables)
    assert re.search(saying, machine.list())
    assert not machine.bucket.requests


def test_a_role_is_requested_with_its_settings(machine):
    machine.write(credentials=BASE, config=f"[default]\n{ROLE}a\nsource_profile = base\nexternal_id = x+y=\n"
                                           "role_session_name = etcd\nduration_seconds = 900\nregion = eu-north-1\n")
    machine.bucket.key = "base+a"
    machine.list()
    assert machine.issuer.forms[0] == {
        "Action": "AssumeRole", "Version": "2011-06-15", "RoleArn": "arn:aws:iam::123456789012:role/a",
        "ExternalId": "x+y=", "RoleSessionName": "etcd", "DurationSeconds": "900"}
    assert "/eu-north-1/s3/" in machine.bucket.headers[0]["Authorization"]


def test_variables_that_override_a_named_profile_cause_a_warning(machine):
    machine.write(credentials=BASE)
    machine.set(AWS_PROFILE="base", **WEB_VARIABLES)
    assert "AWS_WEB_IDENTITY_TOKEN_FILE takes precedence" in machine.list()


@pytest.mark.parametrize("variable", ["AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"])
def test_a_named_file_that_is_missing_causes_a_warning(machine, variable):
    machine.set(**{variable: "$home/unmounted"})
    assert f"{variable} is ignored: {machine.home}/unmounted does not exist" in machine.list()


def test_a_session_token_stays_with_the_key_of_its_file(machine):
    machine.write(config=f"[default]\n{key('old')}aws_session_token = old\n", credentials=f"[default]\n{key('key')}")
    machine.list()
    assert machine.bucket.steps and "x-amz-security-token" not in machine.bucket.headers[0]


def test_a_virtual_hosted_store_with_its_own_ca(machine, tmp_path):
    authority = Authority(tmp_path)
    pair = authority.issue("store", ["backups.store.test"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.cert, pair.key)
    bucket = machine.bucket = Bucket("key", SECRET)
    bucket.server.socket = context.wrap_socket(bucket.server.socket, server_side=True, do_handshake_on_connect=False)
    host = f"store.test:{bucket.server.server_port}"
    machine.write(config=f"[default]\n{key('key')}endpoint_url = https://{host}\nca_bundle = {authority.cert}\n"
                         "s3 =\n  max_concurrent_requests = 4\n  addressing_style = virtual\n")
    with bucket, ForwardProxy(aliases=("backups.store.test",)) as proxy:
        machine.set(HTTPS_PROXY=proxy.url, **NO_ENDPOINTS)
        machine.list()
    assert bucket.steps and bucket.requests[0][1].startswith("/?")
    assert {headers["Host"] for headers in bucket.headers} == {f"backups.{host}"}


def wait_for_signer(bucket, client, name):
    bucket.headers.clear()
    wait_until(lambda: client.put(b"/a") and name in map(signer, list(bucket.headers)), f"a request by {name}")


def test_a_rotated_key_is_used_and_no_other_change_is(machine):
    bucket = machine.bucket
    machine.write(credentials=f"[default]\n{key('key')}")
    with Server(FLAGS) as server, Client(server.endpoint) as client:
        wait_until(lambda: "archived a base" in server.log(), "the first base")
        # While an agent rewrites the file, the container's role is no substitute.
        machine.write(credentials="")
        wait_for_signer(bucket, client, "key")
        assert set(map(signer, list(bucket.headers))) == {"key"}
        # The old key is still valid.
        machine.write(credentials=f"[default]\n{key('second')}")
        wait_for_signer(bucket, client, "second")
        machine.write(credentials=f"[default]\n{key('third')}region = eu-west-1\n")
        wait_until(lambda: client.put(b"/a") and "needs a restart" in server.log(), "the reason")
        assert "third" not in map(signer, list(bucket.headers)) and SECRET not in server.log()


def test_the_key_of_the_config_file_is_no_substitute_for_that_of_the_credentials_file(machine):
    machine.write(config=f"[default]\n{key('other')}", credentials=f"[default]\n{key('key')}")
    with Server(FLAGS) as server, Client(server.endpoint) as client:
        wait_until(lambda: "archived a base" in server.log(), "the first base")
        machine.write(credentials="")
        for _ in range(2):
            wait_for_signer(machine.bucket, client, "key")
        assert set(map(signer, list(machine.bucket.headers))) == {"key"}


def test_a_revoked_role_key_is_replaced_with_the_rotated_source_key(machine):
    machine.write(config=f"[default]\n{ROLE}a\nsource_profile = base\n", credentials=BASE)
    machine.bucket.key = "base+a"
    with Server(FLAGS) as server, Client(server.endpoint) as client:
        wait_until(lambda: "archived a base" in server.log(), "the first base")
        machine.write(credentials=f"[base]\n{key('second')}")
        machine.bucket.key = "second+a"
        wait_for_signer(machine.bucket, client, "second+a")
        assert "SignatureDoesNotMatch" not in server.log()
