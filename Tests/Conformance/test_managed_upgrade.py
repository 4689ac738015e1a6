"""test_managed_upgrade.py: a rolling upgrade of a cluster with a managed CA, under connected applications.

Belongs here: when rights begin to count, and the downgrade before and after that. It needs the older release in
MARTLET_OLD, so it is no part of the gate. Never here: the data (test_rolling_upgrade.py).
"""

import grpc
import pytest

from auth import Auth
from forgery import files, forge, reads
from launch.processes import Process, wait_until
from managed_hosts import application
from releases import older_release, version_of
from server import binary
from traffic import Traffic

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns, pytest.mark.target("upgrade")]


@pytest.fixture
def old():
    release = older_release()
    if version_of(release) != (0, 12, 0):
        pytest.skip("the older release is not 0.12.0")
    return release


def install(host, release):
    host.member.stop()
    host.release = release
    host.member = Process(host.line(), host.member.log, environment=host.environment)


def may_add_role(client, name):
    try:
        Auth(client).add_role(name)
    except grpc.RpcError as error:
        assert "--grant=operator" in error.details()
        return False
    return True


def test_rights_begin_with_the_last_member_and_no_release_then_takes_them_back(managed, old):
    managed.release = old
    first, second, third = hosts = managed.cluster(3)
    for name in "shop", "gone":
        first.run("ca", "issue", name, f"--out={managed.folder / name}")
    first.run("ca", "withdraw", "gone")
    shop, unknown = application(managed.folder / "shop"), forge(first.pki, "unknown")
    with first.client(shop) as client:
        install(first, binary())
        first.start()
        with Traffic([client]) as traffic:
            for release in binary(), old, binary():
                install(second, release)
                second.start()
                traffic.progress()
            assert "n3 is down, or runs a release before" in first.findings()["ca-keys"]
            assert may_add_role(client, "before")
            first.refused("ca", "withdraw", "shop", "--overlap=1h", saying="needs release 0.13.0")
            first.refused("config", "set", "audit-log=on", saying="0.13.0")
            assert "can also administer" in first.run("ca", "issue", "till", f"--out={managed.folder}/till").stdout
            install(third, binary())
            third.start()
            wait_until(lambda: "ca confirm" in first.findings()["ca-keys"], "the list counts", 20)
            traffic.progress()
            # The connection has stayed open.
            assert not may_add_role(client, "after")
            assert all(reads(host, unknown) and reads(host, files(second.pki, "admin")) for host in hosts)
            first.refused("ca", "confirm", saying="unknown at")
            first.run("ca", "confirm", "--yes")
            traffic.progress()
        traffic.verify(client)
    assert not reads(third, unknown)
    rights = {each["name"]: each["rights"] for each in first.document("ca", "status")["certificates"]}
    assert rights["shop"] == rights["till"] == "snapshots"
    assert reads(first, files(managed.folder / "gone"))
    first.run(*first.findings()["ca-withdrawn"].split('"')[1].split()[1:])
    assert not reads(first, files(managed.folder / "gone"))

    newcomer = managed.host()
    newcomer.refused(*first.invite(), *newcomer.own, saying="upgrade this host")
    install(third, old)
    third.member.start()
    wait_until(lambda: third.member.status, "the older release refuses to start")
    assert third.member.says("identity")
    install(third, binary())
    third.start()
