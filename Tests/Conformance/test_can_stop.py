"""test_can_stop.py: `martlet status --can-stop`, and the findings and the metric of the restart checks.

Belongs here: single cases and their messages. Never here: random combinations (test_can_stop_seeded.py).
"""

from __future__ import annotations

import json
import shutil
import subprocess
import urllib.request

import pytest

from cluster import Cluster, wait_until
from latent_faults import LATENT
from migration import martlet
from server import HOST, binary, free_port
from status import finding, flags_of, healthy

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]


def test_the_gate_waits_for_the_member_that_was_stopped(hosts):
    first, second, _ = hosts.all
    assert hosts.can_stop(first, "--wait").stdout.startswith("yes: ")
    first.stop()
    refusal = hosts.can_stop(second, "-f", "json")
    assert (refusal.returncode, json.loads(refusal.stdout)["can_stop"]) == (2, "no")
    assert "n0 does not respond." in json.loads(refusal.stdout)["reasons"]
    assert hosts.can_stop(first).returncode == 2
    words = [binary(), "status", "--can-stop", second.name, "--wait", "60s", *hosts.flags]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as gate:
        assert gate.stderr.readline().startswith("waiting: ")
        first.start()
        assert gate.wait() == 0
    for name in "", "n9":
        assert "exactly one of n0" in martlet("status", f"--can-stop={name}", *hosts.flags, status=3).stderr


@pytest.mark.parametrize(("fault", "kind", "words"), [
    ("firewall drops new connections", "new-connections", "nft list ruleset"),
    ("name is gone", "new-connections", "DNS record of n1.test"),
    ("certificate of another CA", "new-connections", "needs both CAs"),
    ("other data directory", "restart-blocked", "--data-dir is now"),
    ("key is unreadable", "restart-blocked", "run: chown 0 /"),
    ("WAL is deleted", "restart-blocked", ".wal was deleted"),
])
def test_a_latent_fault_is_not_healthy(hosts, fault, kind, words):
    LATENT[fault](*hosts.all[:2])
    assert hosts.can_stop(hosts.all[0]).returncode == 2
    assert finding(kind, *hosts.flags, saying=words)[1]["state"] == "degraded"
    wait_until(lambda: hosts.accepts_write(hosts.all[1]), "the cluster still serves")


def test_the_metric_shows_a_fault_that_nobody_asked_about(hosts):
    def metrics():
        with urllib.request.urlopen(f"http://{hosts.all[0].address}:2381/metrics", timeout=30) as response:
            return response.read().decode()

    assert 'martlet_restart_problems{cause="storage"} 0' in metrics()
    LATENT["database is read-only"](*hosts.all[:2])
    wait_until(lambda: 'martlet_restart_problems{cause="storage"} 1' in metrics(), "a periodic check", 90)


def test_edited_settings_are_judged_without_showing_secrets(hosts):
    host = hosts.all[0]
    original = (host.etc / "martlet.env").read_text()
    (host.etc / "dangling").symlink_to("unmounted")
    for line, expected, words in [
        ("PEER_CERT_ALLOWED_CN=other\nETCD_MARTLET_MEMBERS=", 5, "peer TLS settings have changed"),
        ("TLS_MIN_VERSION=TLS1.3", 5, "client TLS settings have changed"),
        (f"ADVERTISE_CLIENT_URLS=https://{host.address}:2399", 5, "nothing would listen"),
        (f"LISTEN_CLIENT_URLS=https://{host.address}:2379,https://0.0.0.0:2379", 2, "the same port"),
        (f"LISTEN_METRICS_URLS=unix://{host.etc}", 2, "cannot listen"),
        (f"WAL_DIR={host.etc}/ca.pem/disk/wal", 2, "--wal-dir"),
        ("HEARTBEAT_INTERVAL=5000", 2, "--heartbeat-interval"),
        ("QUOTA_BACKEND_BYTES=8", 2, "below the size"),
        ("LOG_LEVEL=info\r", 2, "CR line ends"),
        ("DISCOVERY_PASSWORDhidden", 5, "would misread"),
        (f"MARTLET_AUDIT_LOG={host.etc}/new/", 2, "names a folder"),
        (f"MARTLET_AUDIT_LOG={host.etc}/dangling/logs/audit", 2, "cannot write the log"),
        ("NAME=n1", 2, "another member has"),
        ("KEY_FILE=hidden", 2, "--key-file"),
        ("MARTLET_JOIN_TOKEN_FILE=hidden", 2, "--martlet-join-token-file"),
        ("AUTH_TOKEN=jwt,sign-method=HS256,priv-key=hidden", 2, "--auth-token"),
        ("MAX_TXN_OPS=hidden", 2, "ETCD_MAX_TXN_OPS"),
    ]:
        (host.etc / "martlet.env").write_text(f"{original}ETCD_{line}\n")
        verdict = hosts.can_stop(host, "--wait=0s" if expected == 2 else "--wait=40s")
        assert (verdict.returncode, words in verdict.stdout) == (expected, True), verdict.stdout
        assert "hidden" not in verdict.stdout


def test_a_member_whose_wal_was_replaced_by_a_copy_is_no_part_of_the_quorum(hosts):
    log = hosts.all[0].store / "log"
    copy = shutil.copytree(log, hosts.folder / "copy")
    shutil.rmtree(log)
    log.symlink_to(copy)
    for host in hosts.all[:2]:
        verdict = hosts.can_stop(host)
        assert verdict.returncode == 2
        assert "deleted or replaced" in verdict.stdout


def test_a_copy_of_the_running_wal_is_no_new_wal_directory(hosts):
    host, first, second = hosts.all[0], hosts.folder / "first", hosts.folder / "second"
    host.stop()
    first.mkdir()
    shutil.move(host.store / "log", first / "martlet-log")
    host.set("ETCD_WAL_DIR", first)
    host.start()
    assert hosts.can_stop(host, "--wait=40s").returncode == 0
    host.set("ETCD_WAL_DIR", second)

    def is_refused_while_equal():
        """A member writes to its WAL for some seconds after a change; a copy that differs gets another message."""
        shutil.copytree(first, second, dirs_exist_ok=True)
        verdict = hosts.can_stop(host).stdout
        assert verdict.startswith("no:"), verdict
        return "a copy that lacks the latest writes" in verdict

    wait_until(is_refused_while_equal, "the refusal of an equal copy")
    wait_until(lambda: hosts.accepts_write(host), "a write that the copy lacks")
    with hosts.client(host) as client:
        client.get(b"probe")
    host.stop()
    (host.folder / "alias").symlink_to(host.disk / "data")
    for directory in host.disk / "data", host.folder / "alias":
        host.set("ETCD_DATA_DIR", directory)
        host.start()
        assert host.process.wait(60) != 0
    assert "may lack acknowledged writes" in (host.folder / "log").read_text()
    shutil.rmtree(second)
    shutil.copytree(first, second)
    host.start()
    wait_until(lambda: hosts.accepts_write(host), "it starts on a complete copy")


def test_the_configuration_file_is_read_again(tmp_path):
    file, url = tmp_path / "etcd.yaml", f"http://{HOST}:{free_port()}"
    text = (f"data-dir: {tmp_path}/data\nlisten-client-urls: {url}\nadvertise-client-urls: {url}\n"
            f"listen-peer-urls: http://{HOST}:{free_port()}\n")
    file.write_text(text)
    flags = f"--endpoints={url}", "--ignore=no-backups"
    with subprocess.Popen([binary(), f"--config-file={file}"]) as process:
        try:
            healthy(*flags)
            file.write_text(text + "max-txn-ops: many\n")
            finding("restart-blocked", *flags, saying="max-txn-ops")
            file.write_text(text)
            healthy(*flags)
        finally:
            process.kill()


@pytest.mark.parametrize("size", [1, 2])
def test_one_or_two_voters_lose_their_quorum(size):
    with Cluster(size) as cluster:
        verdict = martlet("status", "--can-stop=n0", "--timeout=20s", *flags_of(cluster), status=2)
        assert f"a quorum is {size}" in verdict.stdout
