"""test_client_expiry.py: `martlet status` and a metric name the clients whose certificates expire.

Belongs here: which names appear, and when they go. Never here: the table's bound (ClientCertificatesTests.swift).
"""

import grpc
import pytest
import requests

from launch.processes import wait_until
from managed_hosts import DAY, application, credentials, openssl

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]


def test_only_names_that_the_ca_has_signed_are_shown(managed):
    [member] = managed.cluster(1)
    folder = managed.folder

    def series():
        lines = requests.get(f"http://{member.address}:2381/metrics", timeout=20).text.splitlines()
        return [line[line.index("{"):line.index(" ")] for line in lines if line.startswith("martlet_client_cert")]

    def put(identity):
        with member.client(identity, seconds=3) as client:
            client.put(b"key")

    for name, days in ("shop", 100), ("till", 100), ("bank", 365):
        member.run("ca", "issue", name, f"--out={folder / name}", f"--ttl={days}d")
    # This CA has the name of the real one.
    subject = openssl("x509", "-in", member.pki / "ca.pem", "-noout", "-subject", "-nameopt", "compat")
    new = ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    openssl(*new, "-subj", subject.strip().removeprefix("subject="), "-days", 1000, "-keyout", folder / "ca.key",
            "-out", folder / "ca.pem")
    openssl(*new, "-subj", "/CN=forged", "-days", 1, "-CA", folder / "ca.pem", "-CAkey", folder / "ca.key",
            "-addext", "authorityKeyIdentifier=none", "-keyout", folder / "forged.key", "-out", folder / "forged.pem")

    member.shift_clock(95 * DAY)
    for name in "shop", "till", "bank":
        put(application(folder / name))
    assert sorted(series()) == ['{name="shop",refused="false"}', '{name="till",refused="false"}']
    assert "The client shop connects" in member.findings()["client-certificate"]
    member.run("ca", "renew", folder / "till")
    put(application(folder / "till"))

    member.shift_clock(101 * DAY)
    for identity in (application(folder / "shop"),
                     credentials(member.pki / "ca.pem", folder / "forged.pem", folder / "forged.key")):
        with pytest.raises(grpc.RpcError):
            put(identity)
    assert series() == ['{name="shop",refused="true"}']
    text = wait_until(lambda: "is refused" in (text := member.findings()["client-certificate"]) and text, "a refusal")
    assert "shop" in text and "forged" not in text and "till" not in text
