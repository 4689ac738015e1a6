"""test_chart_standby.py: what the chart renders from its standby values, which it refuses, and the static pod.

Belongs here: what the manifests show. Never here: running them (Tests/Kubernetes/standby.py).
"""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from manifests import DEPLOY, KUBERNETES, helm, objects, rendered, the

pytestmark = pytest.mark.martlet
BASE = "image=REGISTRY/martlet:VERSION,tls.secret=martlet-tls"
SOURCE = "standby.endpoints={https://a:2379,https://[fd00::1]:2379}"
PREFIX = "ETCD_MARTLET_STANDBY_"


def pod(*values: str) -> dict:
    return the("StatefulSet", objects(rendered(BASE, *values)))["spec"]["template"]["spec"]


def standby_variables(spec: dict) -> dict[str, str | dict]:
    return {each["name"].removeprefix(PREFIX): each.get("value") or each["valueFrom"]
            for each in spec["containers"][0]["env"] if each["name"].startswith(PREFIX)}


def secret_files(spec: dict) -> dict[str, tuple[str, str]]:
    """The Secret and the key of each file that is mounted by its name."""
    folders = {each["name"]: each["mountPath"] for each in spec["containers"][0]["volumeMounts"]}
    return {f"{folders[volume['name']]}/{item['path']}": (volume["secret"]["secretName"], item["key"])
            for volume in spec["volumes"] for item in volume.get("secret", {}).get("items", ())}


def test_endpoints_alone_add_only_the_source():
    spec = pod(SOURCE)
    assert standby_variables(spec) == {"OF": "https://a:2379,https://[fd00::1]:2379"}
    assert spec["volumes"] == pod()["volumes"]


def test_members_are_discovered_on_request():
    assert standby_variables(pod(SOURCE, "standby.discoverMembers=true"))["DISCOVER_MEMBERS"] == "true"


@pytest.mark.parametrize(("values", "expected"), [
    ("standby.caSecret=ca", {"CACERT": ("ca", "ca.crt")}),
    ("standby.certSecret=client", {"CERT": ("client", "tls.crt"), "KEY": ("client", "tls.key")}),
    ("standby.caSecret=both,standby.certSecret=both",
     {"CACERT": ("both", "ca.crt"), "CERT": ("both", "tls.crt"), "KEY": ("both", "tls.key")}),
])
def test_exactly_the_files_that_the_variables_name_are_mounted(values: str, expected: dict[str, tuple[str, str]]):
    spec = pod(SOURCE, values)
    variables = standby_variables(spec)
    assert variables.keys() == {"OF", *expected}
    assert secret_files(spec) == {variables[name]: origin for name, origin in expected.items()}


def test_the_user_and_the_password_stay_in_their_secret():
    variables = standby_variables(pod(SOURCE, "standby.userSecret=login"))
    assert variables["USER"] == {"secretKeyRef": {"name": "login", "key": "username"}}
    assert variables["PASSWORD"] == {"secretKeyRef": {"name": "login", "key": "password"}}


def test_only_the_members_get_the_credentials():
    def others(*values: str) -> list[dict]:
        return [each for each in objects(rendered(BASE, *values)) if each["kind"] != "StatefulSet"]

    assert others(SOURCE, "standby.caSecret=a,standby.certSecret=b,standby.userSecret=c") == others()


@pytest.mark.parametrize(("values", "message"), [
    ("standby.caSecret=s", "standby.caSecret needs standby.endpoints"),
    ("standby.certSecret=s", "standby.certSecret needs standby.endpoints"),
    ("standby.userSecret=s", "standby.userSecret needs standby.endpoints"),
    ("standby.discoverMembers=true", "standby.discoverMembers needs standby.endpoints"),
    ("standby.endpoints=https://a:2379", "got string, want array"),
    ("standby.endpoints={a:2379}", "does not match pattern"),
    ("standby.endpoints={https://root:secret@a:2379}", "does not match pattern"),
    ("standby.endpoints={https://a:2379,http://b:2379},standby.caSecret=s", "https:// endpoints, not http://b:2379"),
    ("standby.endpoints={http://a:2379},standby.certSecret=s", "need https:// endpoints"),
    (f"{SOURCE},standby.password=secret", "additional properties 'password' not allowed"),
    (f"{SOURCE},settings.{PREFIX}PASSWORD=secret", f"remove settings.{PREFIX}PASSWORD, and use standby.userSecret"),
    (f"{SOURCE},settings.{PREFIX}OF=http://b:2379", "use standby.endpoints"),
    (f"{SOURCE},restore.from=s3://b/p", "a standby starts empty"),
])
def test_values_are_refused(values: str, message: str):
    done = helm("template", "martlet", DEPLOY / "chart", "--set", f"{BASE},{values}")
    assert done.returncode != 0 and message in done.stderr


def test_a_restored_release_can_get_a_source_later():
    done = helm("template", "martlet", DEPLOY / "chart", "--is-upgrade", "--set",
                f"{BASE},{SOURCE},restore.from=s3://b/p")
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(("values", "is_standby", "lacks_backups"), [
    ("members=3", False, False), (SOURCE, True, True), (f"{SOURCE},backup.s3=s3://b/p", True, False)])
def test_the_notes_say_what_to_expect(values: str, is_standby: bool, lacks_backups: bool):
    done = helm("install", "martlet", DEPLOY / "chart", "--dry-run=client", "--set", f"{BASE},{values}")
    assert done.returncode == 0, done.stderr
    notes = done.stdout.partition("\nNOTES:\n")[2]
    assert ("read-only standby of https://a:2379" in notes, "Without backups" in notes) == (is_standby, lacks_backups)


def test_the_defaults_of_an_older_chart_render_the_same(tmp_path: Path):
    """`helm upgrade --reuse-values` uses the previous chart's defaults."""
    chart = shutil.copytree(DEPLOY / "chart", tmp_path / "chart")
    values, removed = re.subn(r"(?m)^standby:\n(  .*\n)+", "", (chart / "values.yaml").read_text())
    assert removed == 1
    (chart / "values.yaml").write_text(values)
    for given in BASE, f"{BASE},{SOURCE}":
        assert helm("template", "martlet", chart, "--set", given).stdout == rendered(given)


def test_the_static_pod_listens_on_loopback_and_shares_only_certificates_with_etcd():
    spec = objects((KUBERNETES / "standby.yaml").read_text())[0]["spec"]
    variables = {each["name"]: each["value"] for each in spec["containers"][0]["env"]}
    assert sorted(value for name, value in variables.items() if name.startswith("ETCD_LISTEN_")) == [
        "http://127.0.0.1:12381", "https://127.0.0.1:12379", "https://127.0.0.1:12380"]
    files = "ca.crt", "server.crt", "server.key", "healthcheck-client.crt", "healthcheck-client.key"
    assert {each["hostPath"]["path"] for each in spec["volumes"] if "hostPath" in each} == {
        "/var/lib/martlet-standby", "/var/backups/martlet-standby",
        *(f"/etc/kubernetes/pki/etcd/{name}" for name in files)}
