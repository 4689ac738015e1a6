"""test_rollback_manual.py: both ways of Rollback.md, with its printed commands, to three members of etcd.

Belongs here: the page, with TLS and users, and at full size under an API server. Never here: faults (test_rollback.py).
"""

import hashlib
import itertools
import os
import random
import re
import signal
import ssl
import subprocess
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
import urllib3

from auth import Auth
from availability.go_clients import api_server_command
from client import Client, op_put
from cluster import Cluster, wait_until
from launch.certs import make_cluster_certificates
from launch.processes import Process
from migration import everything, leases, tool
from server import REPOSITORY, binary, free_port
from targets import needs
from traffic import Traffic

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]
HOSTS = [f"127.0.0.{number}" for number in (1, 2, 3)]


class Operator:
    """Has a cluster with users, and runs the page's commands with its own addresses and certificates."""

    def __init__(self, stack, folder):
        self.stack, self.folder = stack, folder
        self.pairs = pairs = make_cluster_certificates(folder / "tls", HOSTS)
        self.cluster = stack.enter_context(Cluster(3, certificates=pairs))
        ports = {"2379": free_port(), "2380": free_port(), "12379": self.cluster.members[0].port}
        self.endpoints = [f"{host}:{ports['2379']}" for host in HOSTS]
        page = (REPOSITORY / "Documentation/migrate/Rollback.md").read_text()
        page = page.replace("10.0.0.", "127.0.0.").replace("http://", "https://")
        self.blocks = re.sub(r"\b(1?2379|2380)\b", lambda port: str(ports[port[0]]), page).split("```")[1::2]
        files = {"cacert": pairs.ca, "cert": pairs.client.cert, "key": pairs.client.key}
        self.environment = {f"ETCDCTL_{name.upper()}": path for name, path in files.items()}
        self.environment["ETCD"] = ",".join(f"https://{endpoint}" for endpoint in self.endpoints)
        for name in ("etcd", "etcdctl", "etcdutl"):
            (folder / name).symlink_to(tool(f"{name}-3.5"))
        (folder / "martlet").symlink_to(binary())
        self.cluster.wait_agreed()
        auth = Auth(self.cluster.client(0))
        # The members present the certificate of their client port to etcd.
        for user in ("root", "client", "server"):
            auth.add_user(user, "secret")
            auth.grant_role(user, "root")
        auth.enable()

    def commands(self, words):
        block = next(block for block in self.blocks if words in block)
        return "\n".join(re.findall(r"(?m)^ *\$ (.*)", block)) or block

    def start(self, script, folder=None, environment=None, **options):
        environment = (environment or self.environment) | {"PATH": f"{self.folder}:/usr/bin:/bin"}
        shell = subprocess.Popen(["sh", "-ec", script], cwd=folder or self.folder, env=environment, process_group=0,
                                 text=True, **options)
        self.stack.callback(shell.wait)
        self.stack.callback(lambda: shell.poll() is None and os.killpg(shell.pid, signal.SIGKILL))
        return shell

    def run(self, words, flag="", check=True):
        shell = self.start(f"{self.commands(words).strip()} {flag}", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        output = shell.communicate("yes\n", timeout=600)[0]
        assert not check or shell.returncode == 0, output
        return output

    def start_etcd(self, printed=(), snapshots=("back.db",) * 3):
        """`printed` has the dry run's restore commands, which then replace that of the page."""
        tls = {"CERT_FILE": self.pairs.server.cert, "KEY_FILE": self.pairs.server.key,
               "TRUSTED_CA_FILE": self.pairs.ca, "CLIENT_CERT_AUTH": "true"}
        for number, host in enumerate(HOSTS):
            (folder := self.folder / host).mkdir()
            (folder / "back.db").symlink_to(self.folder / snapshots[number])
            script = self.commands("NAME=e1").replace("e1 HOST=127.0.0.1", f"e{number + 1} HOST={host}")
            if printed:
                script = re.sub(r"etcdutl (.*\\\n)+.*", printed[number], script)
            self.start(f"exec >log 2>&1{script}wait", folder,
                       {f"ETCD_{side}{name}": value for name, value in tls.items() for side in ("", "PEER_")})

    def etcd(self, number):
        return self.stack.enter_context(Client(self.endpoints[number], credentials=self.cluster.credentials()))


@pytest.fixture
def operator(tmp_path):
    with ExitStack() as stack:
        yield Operator(stack, tmp_path)


def start_api_server(operator, traffic):
    port, pairs = free_port(), operator.pairs
    command = api_server_command(Path(os.environ["KUBE_BIN"]), pairs, operator.cluster.endpoints, port, "192.0.2.1")
    process = Process([*command, "--etcd-compaction-interval=10s"], operator.folder / "kube-apiserver.log",
                      environment={"PATH": "/usr/bin:/bin"}, has_session=False).start()
    operator.stack.callback(process.kill)
    tls = ssl.create_default_context(cafile=pairs.ca)
    tls.load_cert_chain(pairs.client.cert, pairs.client.key)
    pool = urllib3.HTTPSConnectionPool("127.0.0.1", port, ssl_context=tls, retries=False, timeout=10)
    numbers = itertools.count()

    def create():
        response = pool.request("POST", "/api/v1/namespaces/default/configmaps",
                                json={"metadata": {"name": f"c{next(numbers)}"}})
        assert response.status == 201, response.data
        return True

    def serves():
        with suppress(urllib3.exceptions.HTTPError, AssertionError):
            return create()
    wait_until(serves, "the API server", 180)
    traffic.repeat(create)
    return process


@pytest.mark.parametrize("megabytes", [
    1, pytest.param(1000, marks=[pytest.mark.target("forwarding"), needs("KUBE_BIN")])])
def test_the_command_fails_no_request_and_ends_with_equal_stores(operator, megabytes):
    cluster, is_full_size = operator.cluster, megabytes > 1
    ours = cluster.client(0)
    for part in range(4 * megabytes):
        ours.txn(success=[op_put(b"/data/%d/%d" % (part, n), random.randbytes(2500)) for n in range(100)])
    with Traffic([cluster.client(member) for member in cluster.members]) as traffic:
        api_server = start_api_server(operator, traffic) if is_full_size else None
        members = re.search(r"--initial-cluster=\S+", operator.commands("NAME=e1"))[0]
        printed = re.findall("etcdutl .*", operator.run("--dry-run", members))
        began = time.monotonic()
        rollback = operator.start(operator.commands("rollback --yes"), stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert any("Waiting for etcd" in line for line in iter(rollback.stdout.readline, ""))
        operator.start_etcd(printed)
        output = rollback.communicate(timeout=900 if is_full_size else 120)[0]
        ended = time.monotonic()
        assert rollback.returncode == 0, output
        traffic.progress()
    slowest = traffic.slowest(since=ended - 3)
    print(f"{output}It took {ended - began:.0f} s. Of {len(traffic.calls)} requests, the slowest took "
          f"{traffic.slowest(began):.2f} s, and around the switch {slowest:.2f} s.")
    if api_server:
        api_server.kill()
        assert max(slowest, int(re.search(r"for (\d+) ms", output)[1]) / 1000) < 2
    theirs = operator.etcd(0)
    traffic.verify(theirs)
    revision, sides = ours.revision(), [ours, *map(operator.etcd, range(3))]
    assert len({hashlib.sha256(b"".join(everything(side, revision))).digest() for side in sides}) == 1
    # A standby that does not forward lists its own leases.
    assert operator.start(f"martlet forward off --endpoints={cluster.endpoints}").wait() == 0
    wait_until(lambda: leases(ours) == leases(theirs), "equal leases")


def test_members_of_etcd_from_different_snapshots_are_refused(operator):
    command = operator.commands("rollback --yes").strip()
    for name in "older.db", "back.db":
        rollback = operator.start(f"{command} --output={name}", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert any("Waiting for etcd" in line for line in iter(rollback.stdout.readline, ""))
        operator.cluster.client(0).put(name.encode())
    operator.start_etcd(snapshots=["back.db", "back.db", "older.db"])
    output = rollback.communicate(timeout=120)[0]
    assert rollback.returncode == 1 and "from one snapshot" in output, output


def test_the_steps_by_hand_make_one_cluster(operator):
    operator.cluster.client(0).put(b"/before")
    setting = f"martlet config set standby-of=$ETCD --endpoints={operator.cluster.endpoints}"
    assert operator.start(setting).wait() == 0
    operator.run("martlet demote")
    operator.start_etcd()
    wait_until(lambda: operator.run("member list", check=False).count(" started") == 3, "three members of one etcd")
    operator.run("forward on")
    for member in operator.cluster.members:
        operator.cluster.client(member).put(b"/" + member.name.encode())
    assert [operator.etcd(number).prefix(b"/").count for number in range(3)] == [4] * 3
