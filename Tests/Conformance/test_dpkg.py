"""test_dpkg.py: martlet-etcd in the place of Debian's etcd-server, installed and removed by the real dpkg.

Belongs here: that no installation, removal or purge loses the unit or the data. Never here: whole machines with
systemd and apt (Packaging/try.sh).
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from client import Client
from dpkg_root import Root, Service
from etcdctl import TOOLS
from server import REPOSITORY, binary

pytestmark = [
    pytest.mark.martlet,
    pytest.mark.skipif(int(Path("/proc/self/uid_map").read_text().split()[2]) == 1 or os.geteuid() != 0,
                       reason="packages create users, which needs real root")]
OWN_START = """mkdir -p /etc/systemd/system/etcd.service.d; cd /etc/systemd/system/etcd.service.d
printf '[Service]\\nExecStart=\\nExecStart=/usr/bin/etcd\\n' >own.conf"""
REMOVE = "dpkg --force-depends --remove martlet-etcd"


@pytest.fixture(scope="module")
def debs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Martlet's packages, neither stripped nor compressed, and Debian's."""
    folder = tmp_path_factory.mktemp("debs")
    quickly = {"DEB_BUILD_OPTIONS": "nostrip noautodbgsym", "DPKG_DEB_COMPRESSOR_TYPE": "none"}
    subprocess.run([REPOSITORY / "Packaging/deb.sh", binary(), folder], env=os.environ | quickly, check=True)
    for suite in "bookworm", "trixie":
        server, = (TOOLS / "debs" / suite).glob("etcd-server_*.deb")
        shutil.copy(server, folder / f"{suite}_etcd-server.deb")
    shutil.copy(*(TOOLS / "debs/bookworm").glob("etcd-client_*.deb"), folder)
    return folder


@pytest.fixture
def root(debs: Path, tmp_path: Path) -> Iterator[Root]:
    made = Root(tmp_path / "root", debs)
    yield made
    made.close()


@pytest.fixture
def service(root: Root) -> Iterator[Service]:
    with Service(root) as made:
        yield made


def exchange(service: Service, value: bytes) -> bytes | None:
    """Starts the service, replaces a key's value and stops; returns the value that it had."""
    with Client(service.start().endpoint) as client:
        before = client.get(b"k")
        client.put(b"k", value)
    service.stop()
    return before and before.value


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_the_unit_and_the_data_survive_the_move_a_purge_and_the_rollback(root: Root, service: Service, suite: str):
    root.install("etcd-client", suite)
    assert exchange(service, b"etcd") is None
    root.install("martlet", "martlet-etcd")
    assert "Martlet" in root.run("cat /lib/systemd/system/etcd.service")
    assert exchange(service, b"martlet") == b"etcd"
    root.run("dpkg --purge etcd-server")
    assert exchange(service, b"purged") == b"martlet"

    root.run(REMOVE + "; [ ! -e /lib/systemd/system/etcd.service ]")
    root.install("martlet-etcd")
    assert exchange(service, b"reinstalled") == b"purged"
    assert "migrating the data" not in service.log(), "Martlet's own store is used again"

    root.run(REMOVE)
    root.install(suite)
    assert exchange(service, b"etcd again") == b"reinstalled"
    root.install("martlet-etcd")
    assert exchange(service, b"martlet again") == b"etcd again"


def test_a_purge_keeps_the_data_of_a_unit_with_its_own_command(root: Root, service: Service):
    root.install("etcd-client", "bookworm")
    root.run(OWN_START)
    exchange(service, b"etcd")
    assert "has its own ExecStart=" in root.install("martlet", "martlet-etcd")
    assert exchange(service, b"martlet") == b"etcd"
    root.run("dpkg --purge etcd-server")
    assert exchange(service, b"purged") == b"martlet"
    assert "/var/lib/etcd/default still has Martlet's data" in root.run(REMOVE)


def test_a_removal_leaves_etcd_s_data_alone_if_it_was_put_back(root: Root, service: Service):
    root.install("etcd-client", "bookworm")
    exchange(service, b"etcd")
    root.run("cp -a /var/lib/etcd/default/member /srv")
    root.install("martlet", "martlet-etcd")
    exchange(service, b"martlet")
    root.run("cd /var/lib/etcd/default; rm -r member; mv /srv/member .")
    assert "Martlet's" not in root.run(REMOVE)
    root.install("bookworm")
    assert exchange(service, b"etcd again") == b"etcd"


def test_the_separate_directory_of_an_earlier_release_stays_in_use(root: Root, service: Service):
    root.install("etcd-client", "bookworm")
    exchange(service, b"stale")
    root.install("martlet", "martlet-etcd")
    root.run(OWN_START.replace("/usr/bin/etcd", "env ETCD_DATA_DIR=/var/lib/martlet/etcd /usr/bin/etcd"))
    exchange(service, b"separate")
    root.run("rm -r /etc/systemd/system/etcd.service.d")
    assert exchange(service, b"newer") == b"separate"
    root.run(REMOVE)
    root.install("bookworm")
    assert exchange(service, b"etcd") == b"newer"


def test_purging_martlet_keeps_a_data_directory_that_is_not_the_package_s(root: Root):
    """With --data-dir=/var/lib/martlet, the store is below the name that the package uses for a cluster's member."""
    root.install("martlet")
    root.run("cd /var/lib; mkdir -p martlet/default martlet/member/martlet; dpkg --purge martlet")
    assert root.run("ls /var/lib/martlet; ls /var/lib/martlet/member") == "member\nmartlet\n"
