"""test_administrator.py: the support bundle, scaling from the administrator's machine, and JSON for scripts.

Belongs here: these commands and who may use them. Never here: findings (test_status*.py).
"""

from __future__ import annotations

import json
import subprocess

import pytest

from auth import ROOT_PASSWORD, guarded
from hosts import running_hosts
from migration import martlet
from server import binary, free_port
from status import finding

pytestmark = pytest.mark.martlet


def test_a_bundle_needs_root_and_has_no_keys_values_or_secrets(tmp_path):
    with guarded("--initial-cluster-token=private-token", "--warning-unary-request-duration=1ns") as (guard, server):
        guard.make("private-user")
        guard.root.put(b"/private-key", b"private-value")
        flags = f"--endpoints={server.endpoint}", "--timeout=20s"
        martlet("status", "--bundle", tmp_path / "anonymous", *flags, status=1)
        assert "settings" not in json.loads((tmp_path / "anonymous").read_text())["members"][0]
        martlet("status", "--bundle", tmp_path / "root", f"--user=root:{ROOT_PASSWORD}", *flags)
        text = (tmp_path / "root").read_text()
        assert "private-key" in server.log()
        assert "private" not in text
        member, = json.loads(text)["members"]
        assert "--initial-cluster-token=[redacted]" in member["settings"]
        assert "etcd_server_has_leader 1" in member["metrics"]
        assert any("ready to serve" in line for line in member["events"])
        assert "exists" in martlet("status", "--bundle", tmp_path / "root", *flags, status=3).stderr
        assert "user name is empty" in martlet("scale", "1", flags[0], status=1).stderr
        assert "--martlet-members" in martlet("scale", "1", flags[0], f"--user=root:{ROOT_PASSWORD}", status=1).stderr


@pytest.mark.cluster
@pytest.mark.netns
def test_the_administrators_environment_scales_and_a_bundle_names_what_it_lacks(tmp_path):
    with running_hosts(tmp_path) as hosts:
        hosts.all[0].stop()
        finding("member-down", *hosts.flags)
        partial = martlet("status", "--bundle", tmp_path / "bundle", "--timeout=20s", *hosts.flags, status=1)
        assert "lacks the details of n0" in partial.stderr
        assert "2 of 3 members" in partial.stdout
        # The variables of another cluster's member must not redirect the command.
        script = f". {hosts.out}/admin/env; ETCD_MARTLET_MEMBERS=127.0.0.1:{free_port()} {binary()} scale 2"
        output = subprocess.check_output(["sh", "-c", script], text=True)
        assert output == "3 members, desired size 2; to leave: n0 (down)\n"
        with hosts.client(hosts.all[1]) as client:
            client.get(b"catch up")
            assert sorted(member.name for member in client.members().members) == ["n1", "n2"]


def test_check_and_cert_list_print_json_also_when_they_fail(tmp_path):
    assert json.loads(martlet("check", "-f", "json", "--name=a").stdout)["valid"] is True
    invalid = json.loads(martlet("check", "-f", "json", "--max-txn-ops=many", status=2).stdout)
    assert invalid["valid"] is False
    assert "--max-txn-ops" in invalid["errors"][0]
    martlet("init", "--members=n1=10.0.0.1", "--out", tmp_path / "out")
    (tmp_path / "out/admin/client.pem").unlink()
    listed = json.loads(martlet("cert", "list", "-f", "json", "--dir", tmp_path / "out", status=1).stdout)
    assert [(each["name"], each["hosts"], each["needs_renewal"]) for each in listed["certificates"]] == [
        ("ca", [], False), ("n1", ["10.0.0.1"], False), ("admin", [], True)]
