"""test_packages.py: what people install beside the binary: the Debian package, the alerts, the dashboard.

Belongs here: that they fit the server of these sources, in a few seconds. Never here: installing them
(test_dpkg.py, and Packaging/try.sh on whole machines); what the metrics count (test_metrics.py).
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import grpc
import pytest
import requests

from client import Client
from cluster import OPTIONS, wait_until
from etcdctl import TOOLS
from launch.certs import Authority
from launch.network import Network
from server import REPOSITORY, Server, binary

pytestmark = pytest.mark.martlet
MONITORING = REPOSITORY / "Deploy/monitoring"
DEBIAN = REPOSITORY / "Packaging/debian"


def run(*command: str | Path, **options) -> str:
    """What it prints, with errors; fails with that if it fails."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
    assert done.returncode == 0, done.stdout
    return done.stdout


@pytest.mark.netns
def test_the_package_has_a_server_that_serves(tmp_path: Path):
    """Neither stripped nor compressed, which takes a minute."""
    quickly = {"DEB_BUILD_OPTIONS": "nostrip noautodbgsym", "DPKG_DEB_COMPRESSOR_TYPE": "none"}
    run(REPOSITORY / "Packaging/deb.sh", binary(), tmp_path, env=os.environ | quickly)
    for package in tmp_path.glob("*.deb"):
        run("dpkg-deb", "-x", package, tmp_path / "root")
    with Server(executable=tmp_path / "root/usr/bin/etcd") as server, Client(server.endpoint) as client:
        client.put(b"k", b"v")
        assert client.get(b"k").value == b"v"
    example = tmp_path / "root/usr/share/doc/martlet/examples/watcher.py"
    assert (example.parent / "pytest/martlet_testbed/py.typed").exists()
    assert "passed" in run(tmp_path / "root/usr/bin/martlet-testbed", "run", "--scenario=compaction", "--stop", "--",
                           "python3", example, "--fixed").lower()
    # Outside a clone and without MARTLET, the lab finds the package's driver and server. Its own mount hides /run,
    # where tmp_path may be.
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        usr = shutil.copytree(tmp_path / "root/usr", Path(folder) / "usr", symlinks=True)
        assert "latency@west" in run(usr / "bin/martlet-lab", usr / "share/martlet/lab/experiments/sites-real.txt",
                                     "--only", "case=martlet", "--trials", "1", cwd=folder,
                                     env={"PATH": os.environ["PATH"]})


def test_the_settings_of_the_units_are_settings_of_the_server():
    flags = set(re.findall(r"^  --(\S+)", run(binary(), "--help"), re.M))
    for name in "martlet.service", "etcd.service", "martlet.default":
        used = re.findall(r"\bETCD_[A-Z_]+(?==)", (DEBIAN / name).read_text())
        assert used, name
        assert [v for v in used if v.removeprefix("ETCD_").lower().replace("_", "-") not in flags] == []


@pytest.mark.cluster
@pytest.mark.netns
def test_three_machines_with_the_example_of_the_settings_are_a_cluster(tmp_path: Path):
    """Each begins in a folder with its certificates, as the unit does."""
    example = "\n".join(re.findall(r"^#(ETCD_.*)$", (DEBIAN / "martlet.default").read_text(), re.M))
    network, authority, processes = Network(), Authority(tmp_path), []
    hosts = [network.host(network.add()) for _ in range(3)]

    def on(number: int, *words: str, **options) -> subprocess.Popen:
        """With the settings of that machine, as a shell reads them."""
        text = re.sub(r"(?<=//)10\.0\.0\.1|(?<==n)1", lambda own: own[0][:-1] + str(number + 1), example)
        (tmp_path / f"settings{number}").write_text(named(text) + f"\nETCD_DATA_DIR={tmp_path}/data{number}\n")
        script = f'set -a; . ./settings{number}; exec "$@"'
        return subprocess.Popen(["setpriv", "--pdeathsig=KILL", *network.launcher(number), "sh", "-euc", script, "sh",
                                 binary(), *words], cwd=tmp_path, text=True, **options)

    def named(text: str) -> str:
        return re.sub(r"10\.0\.0\.(\d)", lambda one: hosts[int(one[1]) - 1], text)

    try:
        for number, host in enumerate(hosts):
            authority.issue(f"n{number + 1}", [host])
            processes.append(on(number))
        command = re.search(r"martlet (bootstrap .*)$", (DEBIAN / "martlet.default").read_text(), re.M)[1]
        founding = on(0, *named(command).split(), stdout=subprocess.PIPE)
        said, _ = founding.communicate(timeout=120)
        assert re.fullmatch(r"bootstrapped cluster [0-9a-f]+ with n1, n2, n3\n", said)
        shown = grpc.ssl_channel_credentials(*((tmp_path / name).read_bytes() for name in (
            "ca.pem", "n1.key", "n1.pem")))
        with Client(f"{hosts[2]}:2379", credentials=shown, options=OPTIONS) as client:
            def names() -> set[str]:
                try:
                    return {member.name for member in client.members().members}
                except grpc.RpcError:
                    return set()
            wait_until(lambda: names() == {"n1", "n2", "n3"}, "three members serve")
    finally:
        for process in processes:
            process.kill()
            process.wait()
        network.close()


def test_the_alerts_do_what_their_own_test_says():
    run(TOOLS / "bin/promtool", "test", "rules", "martlet.rules.test.yml", cwd=MONITORING)


def test_alerts_and_dashboard_ask_for_metrics_that_there_are(tmp_path: Path):
    panels = json.loads((MONITORING / "martlet.dashboard.json").read_text())["panels"]
    asked = [target["expr"] for panel in panels for target in panel["targets"]]
    # promtool reads no dashboards, but rules of the same language.
    rules = [{"record": "a", "expr": text.replace("$__rate_interval", "5m")} for text in asked]
    (tmp_path / "rules.yml").write_text(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
    run(TOOLS / "bin/promtool", "check", "rules", "--lint=none", tmp_path / "rules.yml")

    text = " ".join(asked) + (MONITORING / "martlet.rules.yml").read_text()
    names = set(re.findall(r"\b(?:etcd|grpc_server|martlet|process)_[a-z_]+(?=[{\[) ])", text))
    with Server([f"--martlet-backup-dir={tmp_path / 'backups'}", "--martlet-backup-continuous"]) as server:
        there = set(re.findall(r"^# TYPE (\S+)", requests.get(server.url + "/metrics", timeout=20).text, re.M))
    assert len(names) > 20
    assert {name.removesuffix("_bucket") for name in names} - there == set()
