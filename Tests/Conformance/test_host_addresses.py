"""test_host_addresses.py: hosts whose listening, advertised and source addresses differ.

Belongs here: second, floating and public addresses, and clones. Never here: tokens (test_join.py).
"""

import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from launch.processes import wait_until
from managed_hosts import etcdctl, openssl
from migration import martlet

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]


def ip(host, line):
    subprocess.run([*host.site.network.launcher(host.node), "ip", *line.split()], check=True)


def add_floating_source(host):
    subnet = host.address.rpartition(".")[0]
    ip(host, f"address add {subnet}.{100 + host.node}/32 dev eth0")
    ip(host, f"route replace {subnet}.0/24 dev eth0 src {subnet}.{100 + host.node}")


def test_a_second_and_a_floating_address_and_a_cluster_that_is_still_starting(managed):
    first, second, clone = (managed.host() for _ in range(3))
    first.address = managed.network.host(50)
    ip(first, f"address add {first.address}/24 dev eth0")
    add_floating_source(second)
    first.run("cluster", "create", *first.own, f"--address={first.address}", "--san=etcd.example")
    with ThreadPoolExecutor() as pool:
        invitation = pool.submit(first.invite)
        with pytest.raises(TimeoutError):
            invitation.result(1)
        first.member.start()
        second.join(invitation.result())
    assert f"https://{second.address}:2380" in etcdctl(first, "member", "list")
    assert "DNS:etcd.example" in openssl("x509", "-in", second.pki / "member.pem", "-text")

    shutil.copytree(second.pki, clone.pki)
    clone.settings.write_text(second.settings.read_text().replace(str(second.folder), str(clone.folder)))
    clone.refused(*first.invite(), f"--dir={clone.folder}", saying="If it is a clone")


def test_a_running_clone_of_a_member_that_listens_on_all_addresses_does_not_join(managed):
    [member], clone = managed.cluster(1), managed.host()
    member.member.stop()
    member.settings.write_text(re.sub(rf"(?m)^(ETCD_LISTEN.*//){member.address}", r"\g<1>0.0.0.0",
                                      member.settings.read_text()))
    shutil.copytree(member.folder, clone.folder)
    clone.settings.write_text(member.settings.read_text().replace(str(member.folder), str(clone.folder)))
    member.start()
    words = member.invite()
    clone.member.start()
    wait_until(lambda: clone.member.says("ready to serve"), "the clone serves")
    clone.refused(*words, f"--dir={clone.folder}", saying="If it is a clone")
    assert "admitted already" in member.run(*words, f"--dir={member.folder}").stdout


def test_a_member_serves_its_own_commands_where_its_public_address_does_not_lead_back(managed):
    host = managed.host()
    assert "A NAT must forward" in host.run("cluster", "create", *host.own, "--address=198.19.0.7").stdout
    host.member.start()
    assert host.invite()[1] == "198.19.0.7"

    # The address was mistyped.
    host.member.stop()
    host.settings.write_text(host.settings.read_text().replace("198.19.0.7", host.address))
    host.start()
    wait_until(lambda: host.invite()[1] == host.address, "the new address", interval=0.5)
    managed.host().join(host.invite())


def test_a_member_with_its_own_certificate_can_connect_from_its_advertised_address(managed):
    hosts, out = [managed.host() for _ in range(2)], managed.folder / "cluster"
    martlet("init", f"--members={','.join(f'{host.name}={host.address}' for host in hosts)}", "--out", out)
    add_floating_source(hosts[1])
    for host in hosts:
        shutil.copytree(out / host.name, host.folder)
        host.settings.write_text(host.settings.read_text().replace("/var/lib/martlet", str(host.folder)))
        host.member.start()
    wait_until(lambda: hosts[0].member.says("where it connects from"), "the floating address is refused")
    hosts[1].member.kill()
    hosts[1].settings.write_text(hosts[1].settings.read_text() + "ETCD_FEATURE_GATES=SetMemberLocalAddr=true\n")
    hosts[1].member.start()
    hosts[0].run("bootstrap")
    wait_until(lambda: etcdctl(hosts[1], "member", "list").count("started") == 2, "both members",
               ignoring=(subprocess.CalledProcessError,))
