"""test_service_checks.py: martlet.service on a host with etcd, and the agreement of `check`, `status` and the gate.

Belongs here: what needs no systemd. Never here: units and drop-ins (Packaging/try-cluster.sh).
"""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from etcdctl import TOOLS
from migration import martlet
from server import REPOSITORY, Server, binary
from status import finding

pytestmark = pytest.mark.martlet

UNIT = (REPOSITORY / "Packaging/debian/martlet.service").read_text()


def start_as_service(folder: Path, setup: str, *flags: str) -> tuple[int | None, str]:
    """Starts a member on a host of its own; returns its exit status, or None once it has begun to start."""
    files = re.search(r"^Environment=(MARTLET_ENVIRONMENT_FILES=.*)$", UNIT, re.M)[1]
    script = f'ip link set lo up; mount -t tmpfs none /var/lib; {setup}; export {files}; exec "$@"'
    words = ["unshare", "--map-root-user", "--net", "--mount", "sh", "-euc", script, "sh", binary(),
             f"--data-dir={folder}/data", *flags]
    awaited = '"starting"' if flags else "ready to serve"
    said = ""
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as process:
        for line in process.stderr:
            said += line
            if awaited in line:
                process.kill()
                return None, said
        return process.wait(), said


@pytest.mark.netns
def test_the_service_starts_no_empty_store_on_a_host_with_etcd(tmp_path):
    etcd = "mkdir -p /var/lib/etcd/default/member"
    status, said = start_as_service(tmp_path, etcd)
    assert f"\nRestartPreventExitStatus={status}\n" in UNIT, said
    assert "refuses to start an empty store" in said
    assert not (tmp_path / "data").exists()
    # These members get their data from others.
    for number, flag in enumerate(["--initial-cluster-state=existing", "--martlet-standby-of=http://127.0.0.1:1"]):
        assert start_as_service(tmp_path / str(number), etcd, flag)[0] is None
    assert start_as_service(tmp_path, f"{etcd}; export MARTLET_BESIDE_ETCD=true")[0] is None
    assert start_as_service(tmp_path, etcd)[0] is None, "it has a store now"


@pytest.mark.parametrize(("flags", "words"), [
    (["--martlet-audit-log={}/file/audit.log"], "cannot write the log"),
    (["--log-outputs={}/missing/martlet.log"], "cannot write the log"),
    (["--listen-metrics-urls=http://0.0.0.0:2379"], "has the same port"),
    (["--listen-metrics-urls=unix://{}/file"], "is not a socket"),
    (["--data-dir={}/etcd"], "etcd/member"),
])
def test_check_finds_what_would_fail_a_start(tmp_path, flags, words):
    (tmp_path / "file").touch()
    (tmp_path / "etcd/member/wal").mkdir(parents=True)
    (tmp_path / "etcd/member/wal/0000000000000001-0000000000000009.wal").write_text("etcd's database is missing")
    assert words in martlet("check", *(flag.format(tmp_path) for flag in flags), status=1).stdout


def test_check_accepts_the_data_of_a_running_etcd():
    with Server(executable=TOOLS / "bin/etcd-3.5") as etcd:
        assert "is valid" in martlet("check", f"--data-dir={etcd.data_dir}").stdout


@pytest.mark.cluster
@pytest.mark.netns
def test_status_warns_if_the_gate_says_unknown(hosts):
    host = hosts.all[0]
    host.set("ETCD_TLS_MIN_VERSION", "TLS1.3")
    assert hosts.can_stop(host, "--wait=40s").returncode == 5
    _, document = finding("restart-unchecked", *hosts.flags, saying="client TLS settings have changed")
    assert document["exit"] == 1
