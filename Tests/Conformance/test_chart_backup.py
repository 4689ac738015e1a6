"""test_chart_backup.py: what the chart renders from its values for backup and restore, and which it refuses.

Belongs here: what `helm template` can show. Never here: running a restore (Tests/Kubernetes/chart.py).
"""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from manifests import DEPLOY, helm, objects, rendered, the

pytestmark = pytest.mark.martlet
BASE = "image=REGISTRY/martlet:VERSION,tls.secret=martlet-tls"


@pytest.fixture
def chart(tmp_path: Path) -> Path:
    return shutil.copytree(DEPLOY / "chart", tmp_path / "chart")


def installed(chart: Path, values: str) -> list[dict]:
    """Renders the chart as `helm install` does in an empty namespace."""
    parts = chart / "templates/_parts.tpl"
    parts.write_text(parts.read_text().replace('lookup "batch/v1" "Job" $namespace ""', 'dict "items" list'))
    done = helm("template", "martlet", chart, "--set", f"{BASE},{values}")
    assert done.returncode == 0, done.stderr
    return objects(done.stdout)


def container(workload: dict) -> dict:
    only, = workload["spec"]["template"]["spec"]["containers"]
    return only


def test_backup_values_override_the_same_settings():
    text = rendered(BASE, "backup.s3=s3://b/p,backup.secret=aws,settings.ETCD_MARTLET_BACKUP_S3=s3://old")
    member = container(the("StatefulSet", objects(text)))
    assert [(each["name"], each["value"]) for each in member["env"] if "BACKUP" in each["name"]] == [
        ("ETCD_MARTLET_BACKUP_CONTINUOUS", "true"), ("ETCD_MARTLET_BACKUP_S3", "s3://b/p")]
    assert member["envFrom"] == [{"secretRef": {"name": "aws"}}]


def test_the_key_secret_reaches_the_members_and_the_restore(chart: Path):
    manifest = installed(chart, "backup.keySecret=key,restore.from=s3://b/p")
    members = the("StatefulSet", manifest)
    volume, = (each for each in members["spec"]["template"]["spec"]["volumes"] if each["name"] == "backup-key")
    mount, = (each for each in container(members)["volumeMounts"] if each["name"] == "backup-key")
    path = f"{mount['mountPath']}/{volume['secret']['items'][0]['path']}"
    assert volume["secret"]["secretName"] == "key"
    assert {"name": "ETCD_MARTLET_BACKUP_KEY_FILE", "value": path} in container(members)["env"]
    assert {"name": "MARTLET_RECOVERY_KEY", "valueFrom": {"secretKeyRef": {"name": "key", "key": "backup.key"}}} in (
        container(the("Job", manifest, "martlet-restore"))["env"])


@pytest.mark.parametrize(("values", "arguments"), [
    ("restore.from=s3://b/p,restore.to=3000000000", "snapshot restore s3://b/p --to=3000000000"),
    ("restore.from=s3://b/p,restore.flags={--timeline=7}", "snapshot restore s3://b/p --timeline=7"),
    ("restore.claim=c,restore.from=backup.db", "snapshot restore /source/backup.db"),
    ("restore.claim=c,restore.from=/,restore.import=true", "import /source"),
])
def test_only_a_hook_of_the_installation_restores(chart: Path, values: str, arguments: str):
    manifest = installed(chart, values)
    job = the("Job", manifest, "martlet-restore")
    assert container(job)["args"] == arguments.split()
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "pre-install"
    assert the("ConfigMap", manifest, "martlet-found")["data"]["restored"] == "true"
    assert the("StatefulSet", manifest) == the("StatefulSet", installed(chart, "members=3"))


@pytest.mark.parametrize(("values", "message"), [
    ("restore.from=s3://b/p", "a restore needs `helm install`"),
    ("restore.to=7", "restore.to needs restore.from"),
    ("restore.from=backup.db", "or a path on restore.claim"),
    ("restore.from=s3://b/p,restore.claim=c", "or a path on restore.claim"),
    ("restore.from=s3://b/p,restore.import=true", "restore.import needs restore.claim"),
    ("backup.s3=bucket", "does not match pattern"),
])
def test_values_are_refused(values: str, message: str):
    done = helm("template", "martlet", DEPLOY / "chart", "--set", f"{BASE},{values}")
    assert done.returncode != 0 and message in done.stderr


def test_the_defaults_of_an_older_chart_render_the_same(chart: Path):
    """`helm upgrade --reuse-values` uses the previous chart's defaults."""
    values, removed = re.subn(r"(?m)^(backup|restore):\n(  .*\n)+", "", (chart / "values.yaml").read_text())
    assert removed == 2
    (chart / "values.yaml").write_text(values)
    assert helm("template", "martlet", chart, "--set", BASE).stdout == rendered(BASE)
