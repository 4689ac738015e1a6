"""test_new_addresses.py: members that return at other addresses with their data.

Belongs here: a sole member, and the runbook for a whole cluster. Never here: one of several (test_status_advice.py).
"""

import re
import shlex
import shutil
import subprocess

import pytest

from launch.processes import wait_until

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]


def move(hosts):
    for host in hosts:
        host.member.stop()
    changes = {host.address: re.sub(r"\d+$", r"10\g<0>", host.address) for host in hosts}
    for host in hosts:
        address = [*host.site.network.launcher(host.node), "ip", "address"]
        subprocess.run([*address, "del", f"{host.address}/24", "dev", "eth0"], check=True)
        subprocess.run([*address, "add", f"{changes[host.address]}/24", "dev", "eth0"], check=True)
        text = re.sub(r"\d+(\.\d+){3}", lambda old: changes.get(old[0], old[0]), host.settings.read_text())
        host.settings.write_text(re.sub("(?<=ETCD_MARTLET_MEMBERS=).*", ",".join(changes.values()), text))
        host.address = changes[host.address]


def test_a_sole_member_corrects_its_peer_url(managed):
    [member] = managed.cluster(1)
    move([member])
    member.start()
    words = member.invite()
    assert words[1] == member.address
    managed.host().join(words)


def test_the_runbook_brings_back_a_cluster_whose_hosts_have_all_moved(managed):
    hosts = managed.cluster(3)
    with hosts[2].client() as client:
        revision = client.put(b"last", b"write").header.revision
    move(hosts)
    for host in hosts:
        host.member.start()

    def advice():
        findings = hosts[0].document("status")["findings"]
        return re.search(r'"martlet (recover .*?)" on (\w+)', " ".join(each["fix"] for each in findings))

    words, name = wait_until(advice, "status names the move", interval=0.5).groups()
    for host in hosts:
        host.member.stop()
    survivor, *others = sorted(hosts, key=lambda host: host.name != name)
    survivor.run(*shlex.split(words), "--yes")
    survivor.start()
    for host in others:
        (host.folder / "member").rename(host.folder / "member.old")
        host.start()
        with host.client() as client:
            assert client.get(b"last").mod_revision == revision
    wait_until(lambda: "tolerates 1" in survivor.run("status", status=None).stdout, "three voters")


def test_a_clone_at_another_address_does_not_join(managed):
    original, other = managed.cluster(2)
    clone = managed.host()
    shutil.copytree(other.pki, clone.pki)
    clone.settings.write_text(other.settings.read_text().replace(other.address, clone.address)
                              .replace(str(other.folder), str(clone.folder)))
    clone.member.start()
    wait_until(lambda: clone.member.says("is a clone"), "the clone is refused", alive=[clone.member])
    assert len(original.document("status")["members"]) == 2
